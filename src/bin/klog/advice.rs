//! Commands that hints, notes and warnings suggest, made to reach the local cluster that the command at hand is about. Without that,
//! who follows one would start, change or delete something in another. It must never know what is suggested, nor why.

use std::sync::OnceLock;

use klog::cluster::{DEFAULT_NAME, Home, VARIABLE};
use regex::{Captures, Regex};

use crate::session;

/// A static, because advice is given far from where the cluster is chosen, and by errors that know nothing of it.
static ABOUT: OnceLock<About> = OnceLock::new();

struct About {
    home: Home,
    /// `None` where every verb means it without being told.
    name: Option<String>,
}

/// From here on advice is about the cluster in `home`. `typed` is what a person called it, if anything: a name or a path.
pub fn is_about(home: &Home, typed: Option<&str>) {
    let name = match (typed, std::env::var_os(VARIABLE).is_some_and(|value| !value.is_empty())) {
        (typed, true) => typed.map(str::to_owned),
        (typed, false) => Some(typed.map_or_else(|| home.name(), str::to_owned)).filter(|name| name != DEFAULT_NAME),
    };
    ABOUT.get_or_init(|| About { home: home.clone(), name });
}

/// `text` with `--name` or `-b` in each command that would go elsewhere without.
pub fn aimed(text: &str) -> String {
    let Some(about) = ABOUT.get().filter(|_| text.contains("klog ")) else { return text.to_owned() };
    let brokers = about.home.read().ok().flatten().map(|state| state.brokers());
    let brokers = brokers.filter(|brokers| session::usual_brokers().as_ref() != Some(brokers));
    with_flags(text, about.name.as_deref(), brokers.as_deref())
}

fn with_flags(text: &str, name: Option<&str>, brokers: Option<&str>) -> String {
    let commands = Regex::new("klog (cluster|topic) ([a-z]+)( --name)?").expect("a valid pattern");
    let aim = |command: &Captures<'_>| {
        let flag = match (&command[1], &command[2]) {
            ("topic", _) | (_, "elect" | "info" | "quorum") => brokers.map(|brokers| format!(" -b {brokers}")),
            (_, "list" | "run") => None,
            _ => name.filter(|_| command.get(3).is_none()).map(|name| format!(" --name {name}")),
        };
        format!("{}{}", &command[0], flag.unwrap_or_default())
    };
    commands.replace_all(text, aim).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli;

    #[test]
    fn every_verb_gets_a_flag_that_it_has() {
        let root = cli::command();
        for verb in ["cluster", "topic"].into_iter().filter_map(|verb| root.find_subcommand(verb)) {
            for inner in verb.get_subcommands() {
                let aimed = with_flags(&format!("klog {} {}", verb.get_name(), inner.get_name()), Some("big"), Some("h:1"));
                assert_eq!(aimed.ends_with(" --name big"), inner.get_arguments().any(|flag| flag.get_id() == "name"), "{aimed}");
            }
        }
    }

    #[test]
    fn what_names_its_cluster_stays() {
        let text = "klog cluster up --name other starts it, klog topic delete t or klog cluster start 2";
        let aimed = "klog cluster up --name other starts it, klog topic delete -b h:1 t or klog cluster start --name big 2";
        assert_eq!(with_flags(text, Some("big"), Some("h:1")), aimed);
        assert_eq!(with_flags(text, None, None), text);
    }
}
