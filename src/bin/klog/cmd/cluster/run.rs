//! `klog cluster run`: a command with a throw-away cluster around it.

use std::collections::BTreeMap;
use std::ffi::OsString;

use clap::ArgMatches;
use klog::cluster::{self, Died, End, Ended, NODES_DEFAULT, Plan, ThrowAway};

use super::{count, failure, interruptible_by, program, runtime, settings};
use crate::exit::{FAILED, Failure, Silent};
use crate::output::Talk;
use crate::process::signals;

/// Runs the command and returns its exit code.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let nodes = count(matches)?.unwrap_or(NODES_DEFAULT);
    let words: Vec<OsString> = matches.get_many("command").unwrap_or_default().cloned().collect();
    if words.is_empty() {
        return Err(Failure::usage("no command was given").hint("use 'klog cluster run -- COMMAND…'").into());
    }
    let away = ThrowAway::new().map_err(failure)?;
    let plan = away.plan(program()?, nodes, settings(matches, BTreeMap::new())?);
    super::tell_overruled(&plan, talk);
    let ended = runtime()?.block_on(run_command(&plan, &words, talk))?;
    drop(away);
    if ended.code != End::Interrupt.code() {
        // The command has dealt with any ^C.
        signals::take_key();
    }
    match ended.code {
        // The command may not have noticed, but what it tested was not whole.
        0 if !ended.died.is_empty() => Err(Silent(FAILED).into()),
        0 => Ok(()),
        code => Err(Silent(code).into()),
    }
}

async fn run_command(plan: &Plan, words: &[OsString], talk: Talk) -> anyhow::Result<Ended> {
    let mut ends = signals::ends()?;
    let up = interruptible_by(&mut ends, talk, "starting the nodes", plan.up()).await?;
    let state = up.cluster.state().clone();
    // The command has the cluster now, and may change it.
    drop(up);
    talk.explain(format!("{} in {}", state.brokers(), plan.home.folder().display()));
    let died = |died: &Died| talk.warn(format!("node {} died while the command was running{}{}", died.id, how(died), last_words(died)));
    let ended = cluster::run(&plan.home, &state, &plan.program, words, &mut ends, died).await;
    ended.map_err(|error| {
        let name = words.first().map(|word| word.to_string_lossy()).unwrap_or_default();
        Failure::failed("command", format!("cannot run {name}: {error}")).into()
    })
}

/// How it ended, ready to follow a sentence.
pub fn how(died: &Died) -> String {
    died.how.as_ref().map(|how| format!(" ({how})")).unwrap_or_default()
}

/// What it said last, ready to follow a sentence.
pub fn last_words(died: &Died) -> String {
    if died.last_words.is_empty() { String::new() } else { format!("; last log lines:\n{}", died.last_words) }
}
