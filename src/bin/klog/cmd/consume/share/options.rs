//! Validates the flags of `klog consume --share`.

use std::time::Duration;

use klog::toolkit::format::offset_expr::OffsetExpr;
use klog::toolkit::format::terminal::Rendering;

use crate::args::ConnectionArgs;
use crate::cmd::consume::args::ConsumeArgs;
use crate::cmd::consume::options::{Layout, Options, parse_offset};
use crate::error::Failure;
use crate::error::hints::shell_quote;

/// Each running command needs two file descriptors, and the usual limit is 1024.
const JOBS_MAX: usize = 256;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The values of `--share`, `--exec`, `-j` and `--retry-delay`.
pub struct ShareOptions {
    pub group: String,
    pub command: Option<String>,
    pub jobs: usize,
    pub retry_delay: Duration,
}

impl ShareOptions {
    /// Returns `None` without `--share`.
    pub fn new(
        args: &ConsumeArgs,
        connection: &ConnectionArgs,
    ) -> Result<Option<ShareOptions>, Failure> {
        let missing = [
            ("--jobs requires --exec", args.jobs.is_some() && args.exec.is_none()),
            ("--retry-delay requires --exec", args.retry_delay.is_some() && args.exec.is_none()),
            ("--exec requires --share", args.exec.is_some() && args.share.is_none()),
        ];
        if let Some((message, _)) = missing.into_iter().find(|(_, is_missing)| *is_missing) {
            return Err(Failure::usage(message).hint("use --share GROUP --exec COMMAND [-j N]"));
        }

        let Some(group) = &args.share else { return Ok(None) };
        let conflicts = [
            ("group", args.group.is_some(), "a group is either a consumer group or a share group"),
            ("protocol", args.protocol.is_some(), "it applies only to consumer groups"),
            ("instance-id", args.instance_id.is_some(), "share groups have no static members"),
            ("partitions", args.partitions.is_some(), "the group assigns the partitions"),
            ("regex", args.regex, "share groups do not support topic patterns"),
            ("tail", args.tail.is_some(), "the broker selects the records"),
            ("order", args.order.is_some(), "the broker selects the records"),
            ("control", args.control, "share groups do not deliver transaction markers"),
            (
                "grep",
                !args.grep.is_empty(),
                "records that do not match would be lost to the whole group",
            ),
        ];
        if let Some((flag, _, reason)) = conflicts.into_iter().find(|(_, is_given, _)| *is_given) {
            return Err(Failure::usage(format!("cannot use --{flag} with --share: {reason}")));
        }

        if args.isolation.is_some() || connection.property("isolation.level").is_some() {
            return Err(Failure::usage(
                "cannot set the isolation level with --share: it is a config of the group",
            )
            .hint(format!(
                "run: klog group config set {} share.isolation.level=read_committed",
                shell_quote(group)
            )));
        }

        if connection.property("enable.auto.commit").is_some() {
            return Err(Failure::usage(
                "cannot use enable.auto.commit with --share: every record is acknowledged",
            )
            .hint("to read records without removing them from the queue, omit --share"));
        }

        let is_unsupported = |text: &&String| {
            text.starts_with("e@")
                || parse_offset(text)
                    .is_ok_and(|range| range.to.is_some() || range.from == Some(OffsetExpr::Stored))
        };
        if let Some(text) = args.offset.iter().find(is_unsupported) {
            return Err(Failure::usage(format!(
                "cannot use -o {text} with --share: -o only sets where a new group starts"
            ))
            .hint("use start, end, N, +N, -N or @TIME, and -e or -c to stop"));
        }

        if args.exec.as_ref().is_some_and(|command| command.trim().is_empty()) {
            return Err(Failure::usage(
                "the command of --exec is empty, so it would accept every record",
            ));
        }

        let jobs = args.jobs.unwrap_or(1);
        if !(1..=JOBS_MAX).contains(&jobs) {
            return Err(Failure::usage(format!("-j must be between 1 and {JOBS_MAX}")));
        }
        Ok(Some(ShareOptions {
            group: group.clone(),
            command: args.exec.clone(),
            jobs,
            retry_delay: args.retry_delay.unwrap_or(RETRY_DELAY),
        }))
    }

    /// Adapts the printer's options. It must not skip records before `-o N`, and a command gets the
    /// exact bytes.
    pub fn adapt(&self, args: &ConsumeArgs, options: &mut Options) {
        options.range.to = None;
        // Automatic decoding on a terminal tolerates errors, and would make a command's input
        // depend on klog's stdout.
        if args.deserializer.is_empty() {
            options.decoding = None;
        }
        if self.command.is_none() {
            return;
        }
        options.rendering = Rendering::Raw;
        options.layout = match std::mem::replace(&mut options.layout, Layout::Json) {
            Layout::Plain { key, null, .. } if args.delimiter.is_none() && options.jq.is_none() => {
                Layout::Plain { key, end: Vec::new(), null }
            }
            Layout::Format(format) => {
                Layout::Format(Box::new(format.with_rendering(Rendering::Raw)))
            }
            layout @ (Layout::Plain { .. } | Layout::Json | Layout::Csv) => layout,
        };
    }
}
