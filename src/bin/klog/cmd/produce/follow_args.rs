//! The flags `--follow` and `--multiline`.

use klog::internal::os::sys::host_name;
use klog::internal::records::input::Framing;
use klog::internal::tools::follow::FilePattern;
use klog::types::TopicName;
use regex::bytes::Regex;
use siphasher::sip::SipHasher;

use crate::error::Failure;

#[derive(clap::Args)]
pub struct FollowArgs {
    /// Ship the lines of growing files exactly once
    ///
    /// Quote PATTERN, which can contain *, ?, [a-z] and **. Repeatable. klog follows rotations and
    /// new files, and commits their positions in the same transactions as the records. The header
    /// 'file' names the file. The positions belong to a transactional id, which is derived from the
    /// host name, the topic and the patterns. If those may change, set one with --txn.
    #[arg(long, value_name = "PATTERN", value_parser = parse_pattern)]
    #[arg(conflicts_with_all = ["lines", "whole", "txn_every"])]
    pub follow: Vec<FilePattern>,
    /// With --follow, store the positions in TOPIC
    ///
    /// The default is a topic whose name starts with __klog-progress-. TOPIC is created as a
    /// compacted topic if it is missing. Give every run the same one.
    #[arg(long, value_name = "TOPIC", requires = "follow", hide_short_help = true)]
    #[arg(value_parser = TopicName::new)]
    pub progress_topic: Option<TopicName>,
    /// Start a record only at a line that matches REGEX
    ///
    /// Other lines join the record before them, as in a stack trace. A record also ends after 500
    /// ms without input, and before it exceeds 512 KiB.
    #[arg(long, value_name = "REGEX", value_parser = Regex::new, hide_short_help = true)]
    pub multiline: Option<Regex>,
}

impl FollowArgs {
    pub fn check(&self, framing: &Framing, topic: Option<&TopicName>) -> Result<(), Failure> {
        let flag = match (&self.follow[..], &self.multiline) {
            ([], None) => return Ok(()),
            ([], Some(_)) => "--multiline",
            _ => "--follow",
        };
        if !matches!(framing, Framing::Lines { .. } | Framing::Json(_) | Framing::JsonLines) {
            return Err(Failure::usage(format!("{flag} reads only lines of text or JSON"))
                .hint("it works with -K, -J and --input json"));
        }
        if !self.follow.is_empty() && topic.is_none() {
            return Err(Failure::usage("--follow needs a topic")
                .hint("usage: klog produce TOPIC --follow 'PATTERN'"));
        }
        Ok(())
    }

    /// Returns the default id of `--follow`. Stored positions depend on the result.
    pub fn transactional_id(&self, topic: &TopicName) -> Option<String> {
        if self.follow.is_empty() {
            return None;
        }
        let mut patterns: Vec<String> = self.follow.iter().map(FilePattern::text).collect();
        patterns.sort();
        patterns.dedup();
        let hash = SipHasher::new().hash(patterns.join("\0").as_bytes());
        Some(format!("klog-follow-{}-{topic}-{hash:016x}", host_name()))
    }
}

fn parse_pattern(text: &str) -> Result<FilePattern, Failure> {
    FilePattern::new(text).map_err(|error| Failure::from(&error))
}
