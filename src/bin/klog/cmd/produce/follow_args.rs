//! The flags of `--follow`, and `--multiline`.

use encoding_rs::Encoding;
use klog::internal::os::sys::host_name;
use klog::internal::records::input::Framing;
use klog::internal::tools::follow::{FilePattern, FollowParams};
use klog::types::TopicName;
use regex::bytes::Regex;
use siphasher::sip::SipHasher;

use crate::args;
use crate::error::Failure;

#[derive(clap::Args)]
pub struct FollowArgs {
    /// Ship the lines of growing files exactly once
    ///
    /// Quote PATTERN, which can contain *, ?, [a-z] and **. Repeatable. klog follows rotations and
    /// new files, and commits their positions in the same transactions as the records. The header
    /// 'file' names the file. The positions belong to a transactional id, which is derived from the
    /// host name, the topic and the patterns. If the host name may change, set one with --txn.
    #[arg(long, value_name = "PATTERN", value_parser = parse_pattern)]
    #[arg(conflicts_with_all = ["lines", "whole", "txn_every"])]
    pub follow: Vec<FilePattern>,
    /// With --follow, leave out these files (repeatable)
    ///
    /// A GLOB without a slash matches a file's name in any directory.
    #[arg(long, value_name = "GLOB", value_parser = parse_exclusion, requires = "follow")]
    #[arg(hide_short_help = true)]
    exclude: Vec<FilePattern>,
    /// With --follow, begin at the files' start or end
    ///
    /// 'end' skips the lines that exist at the first run. Later runs resume, and read new files
    /// from their start. A first run into a restored topic needs it. -o is short for it.
    #[arg(long, value_name = "WHERE", value_parser = args::choice(OFFSETS), requires = "follow")]
    #[arg(hide_short_help = true)]
    offset: Option<Offset>,
    /// With --follow, ship the lines that exist and exit
    #[arg(short, long, requires = "follow", hide_short_help = true)]
    exit: bool,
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

#[derive(Clone, Copy, PartialEq)]
enum Offset {
    Start,
    End,
}

const OFFSETS: &[(&str, Offset)] =
    &[("start", Offset::Start), ("beginning", Offset::Start), ("end", Offset::End)];

impl FollowArgs {
    pub fn params(&self) -> FollowParams {
        FollowParams {
            patterns: self.follow.clone(),
            exclusions: self.exclude.clone(),
            starts_at_end: self.offset == Some(Offset::End),
            ends: self.exit,
        }
    }

    /// Returns whether the user has said where a first run starts.
    pub fn names_start(&self) -> bool {
        self.offset.is_some()
    }

    pub fn check(
        &self,
        framing: &Framing,
        encoding: Option<&'static Encoding>,
        topic: Option<&TopicName>,
    ) -> Result<(), Failure> {
        let has_lines =
            matches!(framing, Framing::Lines { .. } | Framing::Json(_) | Framing::JsonLines);
        if self.multiline.is_some() && !has_lines {
            return Err(Failure::usage("--multiline reads only lines of text or JSON")
                .hint("it works with -K, -J and --input json, cri or docker"));
        }
        if self.follow.is_empty() {
            return Ok(());
        }
        if !framing.is_text() {
            return Err(Failure::usage("--follow reads only lines of text")
                .hint("it works with -K, -J and --input"));
        }
        if let Some(encoding) = encoding.filter(|encoding| !encoding.is_ascii_compatible()) {
            let message = format!("--follow cannot find the ends of lines in {}", encoding.name());
            return Err(Failure::usage(message).hint("send finished files with -l"));
        }
        if topic.is_none() {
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
        Some(format!("{}{hash:016x}", id_start(topic)))
    }
}

/// Returns what the default ids of this host's shippers to a topic start with.
pub fn id_start(topic: &TopicName) -> String {
    format!("klog-follow-{}-{topic}-", host_name())
}

fn parse_exclusion(text: &str) -> Result<FilePattern, Failure> {
    FilePattern::of_exclusion(text).map_err(|error| Failure::from(&error))
}

fn parse_pattern(text: &str) -> Result<FilePattern, Failure> {
    FilePattern::new(text).map_err(|error| Failure::from(&error))
}
