//! What `klog apply` and `klog topic apply` share: their input, `--prune` and the prompt.

use std::io::{self, Read as _};
use std::path::Path;

use anyhow::Context as _;
use klog::internal::config::text;
use klog::internal::tools::apply::{Change, Plan, Selection};

use crate::args::{self, ConfirmArgs};
use crate::error::Failure;
use crate::output::report::Row;
use crate::session::Session;

/// Reads a file, or stdin for `-`.
pub fn read_text(path: &Path) -> anyhow::Result<String> {
    let mut bytes = Vec::new();
    let text = if path == "-" {
        io::stdin().read_to_end(&mut bytes).and_then(|_| text::decode(&bytes))
    } else {
        text::read(path)
    };
    text.with_context(|| path.display().to_string())
}

/// Parses the values of `--prune`.
pub fn parse_prune(patterns: &[String]) -> Result<Selection, Failure> {
    if patterns.iter().any(String::is_empty) {
        let failure = Failure::usage("the pattern of --prune is empty");
        return Err(failure.hint("to prune among all names, give --prune without a value"));
    }
    let is_file = |text: &&String| [".yaml", ".yml", "/"].iter().any(|end| text.ends_with(end));
    if let Some(file) = patterns.iter().find(is_file) {
        let failure = Failure::usage(format!("--prune takes a pattern, not '{file}'"));
        return Err(failure.hint("give the file with -f"));
    }
    Ok(Selection::new(args::patterns(patterns)?))
}

/// Asks the plan's questions, if there are any, below a table with a `row` for each change.
pub fn confirm_plan<R: Row>(
    session: &Session,
    plan: &Plan<'_>,
    confirm: ConfirmArgs,
    row: impl Fn(&Change) -> R,
) -> anyhow::Result<()> {
    let out = session.out;
    if plan.questions.is_empty() {
        return Ok(());
    }
    if !confirm.yes && !out.json && !out.dry_run {
        out.print_rows(plan.changes().map(row))?;
    }
    let topics = plan.topics.iter().map(String::as_str).collect();
    Ok(session.confirm_or_preview(&plan.questions.join(" "), confirm, &topics)?)
}
