//! Validates the flags of `klog consume --share`.

use klog::internal::records::offset_expr::{OffsetExpr, parse_offsets};
use klog::internal::records::time::now_ms;

use crate::args::ConnectionArgs;
use crate::cmd::consume::args::ConsumeArgs;
use crate::cmd::consume::options::Options;
use crate::error::Failure;
use crate::error::hints::shell_quote;

/// The value of `--share`, and the flags that depend on it.
pub struct ShareOptions {
    pub group: String,
    pub discards_failed: bool,
    pub keeps_configs: bool,
}

impl ShareOptions {
    /// Returns `None` without `--share`.
    pub fn new(
        args: &ConsumeArgs,
        connection: &ConnectionArgs,
    ) -> Result<Option<ShareOptions>, Failure> {
        if args.discard_failed && args.share.is_none() {
            return Err(Failure::usage("--discard-failed requires --share"));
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
        ];
        if let Some((flag, _, reason)) = conflicts.into_iter().find(|(_, is_given, _)| *is_given) {
            return Err(Failure::usage(format!("cannot use --{flag} with --share: {reason}")));
        }

        if let Some((flag, _)) = args.pipeline.filters().first() {
            return Err(Failure::usage(format!(
                "cannot use {flag} with --share: records that do not match would be lost to the \
                 whole group"
            )));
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

        let is_unsupported = |text: &&String| {
            parse_offsets(std::slice::from_ref(*text), now_ms())
                .is_ok_and(|range| range.to.is_some() || range.from == Some(OffsetExpr::Stored))
        };
        if let Some(text) = args.offset.iter().find(is_unsupported) {
            return Err(Failure::usage(format!(
                "cannot use -o {text} with --share: -o only sets where a new group starts"
            ))
            .hint("use start, end, N, +N, -N or @TIME, and -e or -c to stop"));
        }

        Ok(Some(ShareOptions {
            group: group.clone(),
            discards_failed: args.discard_failed,
            keeps_configs: args.keep_group_configs,
        }))
    }

    /// Adapts the printer's options. It must not skip records before `-o N`.
    pub fn adapt(options: &mut Options) {
        options.range.to = None;
    }
}
