//! Validates the flags of `klog consume --share`.

use std::time::Duration;

use clap::ArgMatches;
use clap::parser::ValueSource;
use klog::toolkit::format::offset_expr::{OffsetExpr, parse_range};
use klog::toolkit::format::terminal::Rendering;
use klog::toolkit::format::time::now_ms;

use crate::cmd::consume::options::{Look, Options};
use crate::exit::Failure;
use crate::exit::advice::word;
use crate::flags::{duration, number, property, text, texts};

/// Each running command needs two file descriptors, and the usual limit is 1024.
const JOBS_MAX: usize = 256;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The flags that cannot be combined with `--share`, and why.
const CONFLICTS: &[(&str, &str)] = &[
    ("group", "a group is either a consumer group or a share group"),
    ("protocol", "it applies only to consumer groups"),
    ("instance-id", "share groups have no static members"),
    ("partitions", "the group assigns the partitions"),
    ("regex", "share groups do not support topic patterns"),
    ("tail", "the broker selects the records"),
    ("order", "the broker selects the records"),
    ("control", "share groups do not deliver transaction markers"),
    ("grep", "records that do not match would be lost to the whole group"),
];

/// The values of `--share`, `--exec`, `-j` and `--retry-delay`.
pub struct ShareOptions {
    pub group: String,
    pub command: Option<String>,
    pub jobs: usize,
    pub retry_delay: Duration,
}

impl ShareOptions {
    /// Returns `None` without `--share`.
    pub fn read(matches: &ArgMatches) -> Result<Option<ShareOptions>, Failure> {
        let is_given = |flag| matches.value_source(flag) == Some(ValueSource::CommandLine);
        for (flag, required) in [("jobs", "exec"), ("retry-delay", "exec"), ("exec", "share")] {
            if is_given(flag) && !is_given(required) {
                return Err(Failure::usage(format!("--{flag} requires --{required}")).hint("use --share GROUP --exec COMMAND [-j N]"));
            }
        }
        let Some(group) = text(matches, "share") else { return Ok(None) };
        if let Some((flag, reason)) = CONFLICTS.iter().find(|(flag, _)| is_given(flag)) {
            return Err(Failure::usage(format!("cannot use --{flag} with --share: {reason}")));
        }
        if is_given("isolation") || property(matches, "isolation.level").is_some() {
            return Err(Failure::usage("cannot set the isolation level with --share: it is a config of the group")
                .hint(format!("run: klog group config set {} share.isolation.level=read_committed", word(group))));
        }
        if property(matches, "enable.auto.commit").is_some() {
            return Err(Failure::usage("cannot use enable.auto.commit with --share: every record is acknowledged")
                .hint("to read records without removing them from the queue, omit --share"));
        }
        let is_unsupported = |text: &&str| {
            text.starts_with("e@")
                || parse_range(text.strip_prefix('s').filter(|rest| rest.starts_with('@')).unwrap_or(text), now_ms())
                    .is_ok_and(|range| range.to.is_some() || range.from == Some(OffsetExpr::Stored))
        };
        if let Some(text) = texts(matches, "offset").into_iter().find(is_unsupported) {
            return Err(Failure::usage(format!("cannot use -o {text} with --share: -o only sets where a new group starts"))
                .hint("use start, end, N, +N, -N or @TIME, and -e or -c to stop"));
        }
        let command = text(matches, "exec");
        if command.is_some_and(|command| command.trim().is_empty()) {
            return Err(Failure::usage("the command of --exec is empty, so it would accept every record"));
        }
        let jobs = number(matches, "jobs")?.unwrap_or(1);
        if !(1..=JOBS_MAX).contains(&jobs) {
            return Err(Failure::usage(format!("-j must be between 1 and {JOBS_MAX}")));
        }
        let retry_delay = duration(matches, "retry-delay")?.unwrap_or(RETRY_DELAY);
        Ok(Some(ShareOptions { group: group.to_owned(), command: command.map(str::to_owned), jobs, retry_delay }))
    }

    /// Adapts the printer's options. It must not skip records before `-o N`, and a command gets the exact bytes.
    pub(super) fn adapt(&self, matches: &ArgMatches, options: &mut Options) {
        options.range.to = None;
        // Automatic decoding on a terminal tolerates errors, and would make a command's input depend on klog's stdout.
        options.decoding.take_if(|_| !matches.contains_id("deserializer"));
        if self.command.is_none() {
            return;
        }
        options.rendering = Rendering::Raw;
        options.look = match std::mem::replace(&mut options.look, Look::Json) {
            Look::Plain { key, null, .. } if !matches.contains_id("delimiter") && options.jq.is_none() => {
                Look::Plain { key, end: Vec::new(), null }
            }
            Look::Format(format) => Look::Format(Box::new(format.with_rendering(Rendering::Raw))),
            look @ (Look::Plain { .. } | Look::Json | Look::Csv) => look,
        };
    }
}
