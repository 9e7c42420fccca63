//! What `klog apply` and `klog topic apply` share: their input, `--prune` and the prompt.

use std::io::{self, Read as _};
use std::path::Path;

use anyhow::Context as _;
use klog::client::Topics;
use klog::internal::config::text;
use klog::internal::tools::admin::hidden_topics::hidden_topics;
use klog::internal::tools::apply::{Change, Plan, Selection};
use klog::types::TopicName;

use crate::args::{self, ConfirmArgs};
use crate::error::{Code, Failure};
use crate::output::report::{Row, list_of};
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

/// Returns the topics that the user may not describe, and whose names pass `is_selected`.
pub fn find_hidden(
    session: &Session,
    is_selected: &dyn Fn(&str) -> bool,
) -> anyhow::Result<Vec<TopicName>> {
    let cluster = session.block_on(session.client.metadata(Topics::All))?;
    let mut hidden = session.block_on(hidden_topics(&session.client, &cluster))?;
    // Brokers and registries name their own topics like this.
    hidden.retain(|name| !name.as_str().starts_with('_') && is_selected(name.as_str()));
    Ok(hidden)
}

/// Returns a failure if `--prune` matches topics that the user may not describe. A preview would
/// miss what another user's run deletes. A real run only leaves them, so it gets a warning instead.
pub fn check_pruned_visible(
    session: &Session,
    pruned: Option<&Selection>,
    is_preview: bool,
) -> anyhow::Result<Option<Failure>> {
    let Some(selection) = pruned else { return Ok(None) };
    let hidden = find_hidden(session, &|name| selection.would_select(name))?;
    if hidden.is_empty() {
        return Ok(None);
    }
    let message = format!("--prune misses topics that you may not describe: {}", list_of(&hidden));
    if !is_preview {
        session.out.warn(message);
        return Ok(None);
    }
    let hint = "narrow the pattern, or let this user describe them";
    Ok(Some(Failure::failed(Code::TopicHidden, message).hint(hint)))
}

/// Warns if the selected subjects may include those of hidden topics. A registry that applies the
/// ACLs does not list them.
pub fn warn_hidden_subjects(session: &Session, selection: &Selection) -> anyhow::Result<()> {
    let has_subject = |topic: &str| {
        ["key", "value"].iter().any(|part| selection.would_select(&format!("{topic}-{part}")))
    };
    let hidden = find_hidden(session, &has_subject)?;
    if !hidden.is_empty() {
        session.out.warn(format!(
            "the registry may hide the subjects of topics that you may not describe: {}",
            list_of(&hidden)
        ));
    }
    Ok(())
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
