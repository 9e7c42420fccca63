//! Warns about a name pattern such as `^shop-`, which matches a prefix in kcat but not in klog.

use clap::{Arg, ArgMatches};

use crate::command::{Names, Subcommand, value_name};
use crate::output::Output;

/// These search text, and match anywhere in it.
const TEXT_PATTERNS: [&str; 2] = ["grep", "multiline"];

/// Warns before anything is matched, because an exclusion or a subscription that selects too little
/// does not fail.
pub fn warn_about_prefixes(subcommand: &Subcommand, matches: &ArgMatches, out: Output) {
    let names_are_patterns = matches!(matches.try_get_one("regex"), Ok(Some(true)));
    let is_name_pattern = |arg: &&Arg| {
        if value_name(arg) == Some("REGEX") {
            return !TEXT_PATTERNS.contains(&arg.get_id().as_str());
        }
        let is_name = matches!(subcommand.names_for(arg), Names::Topics | Names::Groups);
        names_are_patterns && (is_name || arg.is_positional())
    };
    let args = subcommand.args.iter().filter(is_name_pattern);
    let values = args.filter_map(|arg| matches.get_raw(arg.get_id().as_str())).flatten();
    for text in values.filter_map(|value| value.to_str()) {
        if let Some(fixed) = as_prefix(text) {
            out.warn_once(format!(
                "'{text}' must match a whole name, unlike in kcat; to match a prefix, use '{fixed}'"
            ));
        }
    }
}

/// Returns the equivalent whole-name pattern if `text` is anchored only at its start.
fn as_prefix(text: &str) -> Option<String> {
    if !text.starts_with('^') || text.contains(['$', '*', '+', '{']) {
        return None;
    }
    Some(if text.contains('|') { format!("({text}).*") } else { format!("{text}.*") })
}
