//! Reads the logs that container runtimes write, in which a long line is split into several.
//!
//! Each stream is joined apart, so an incomplete record holds back only its own stream. A file's
//! position stays before that record, and [`SentLines`] says what was sent after it.

use std::borrow::Cow;
use std::sync::LazyLock;
use std::time::Duration;

use jiff::Timestamp;
use memchr::memchr;
use regex::bytes::Regex;
use serde::{Deserialize, Serialize};

use super::line::{
    Flush, LAST_LINE_IDLE, MULTILINE_BYTES_MAX, MULTILINE_IDLE, line_len, without_newline,
};
use crate::types::text::bom_len;

const STREAMS: [&str; 2] = ["stdout", "stderr"];
/// The malformed lines count as a third stream.
const MALFORMED: usize = STREAMS.len();
/// A split line ends this far after its start, which limits how much is read again.
const JOINED_BYTES_MAX: usize = 16 << 20;
/// The length of a container's id in hex digits.
const CONTAINER_ID_LEN: usize = 64;

/// Matches the start of a line in either format.
static LINE_START: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"\{"log":"|[0-9]{4}-[0-9-]{5}T[0-9:.]+(Z|[+-][0-9:]{5}) std(out|err) [PF]"#;
    Regex::new(pattern).expect("is a pattern")
});

/// The format of a container's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContainerFormat {
    /// That of Kubernetes' runtimes: `TIME STREAM TAG TEXT`.
    Cri,
    /// Docker's `json-file`.
    Docker,
}

/// What a container has written: a whole line, or a group of lines.
#[derive(Debug, PartialEq)]
pub struct Message<'a> {
    /// The time of its first part, in epoch milliseconds.
    pub timestamp: i64,
    /// `stdout` or `stderr`.
    pub stream: &'static str,
    /// The text, without its last newline.
    pub text: Cow<'a, [u8]>,
}

/// A line that is not in the format.
#[derive(Debug, PartialEq)]
pub struct Malformed<'a> {
    /// The line.
    pub line: &'a [u8],
    /// The error message.
    pub reason: &'static str,
    /// Whether it is in the other format, and therefore not just damaged.
    pub is_other_format: bool,
}

/// A record and its place in the input.
#[derive(Debug)]
pub struct Joined<'a> {
    /// The record.
    pub message: Result<Message<'a>, Malformed<'a>>,
    /// The offset of its first line in the input.
    pub start: usize,
    /// The number of that line.
    pub line: u64,
    /// Whether no later line can belong to it.
    pub is_complete: bool,
    stream: usize,
    last_line: u64,
}

/// The number of each stream's last line that was sent, or 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SentLines([u64; MALFORMED + 1]);

/// One line of the file.
struct Entry<'a> {
    time_ms: i64,
    /// An index into [`STREAMS`].
    stream: usize,
    text: Cow<'a, [u8]>,
    is_partial: bool,
}

/// The record of a stream that its next line may continue.
#[derive(Clone, Copy)]
struct Open {
    index: usize,
    /// The time of its last line.
    time_ms: i64,
    is_partial: bool,
}

impl ContainerFormat {
    /// Parses a line without its newline.
    fn entry(self, line: &[u8]) -> Option<Entry<'_>> {
        #[derive(Deserialize)]
        struct Json<'a> {
            #[serde(borrow)]
            log: Cow<'a, str>,
            stream: &'a str,
            time: &'a str,
        }
        let index_of = |name: &[u8]| STREAMS.iter().position(|stream| stream.as_bytes() == name);
        let millis_of = |time: &str| Some(time.parse::<Timestamp>().ok()?.as_millisecond());
        match self {
            ContainerFormat::Cri => {
                let mut parts = line.splitn(4, |byte| *byte == b' ');
                let time_ms = millis_of(str::from_utf8(parts.next()?).ok()?)?;
                let stream = index_of(parts.next()?)?;
                let is_partial = match parts.next()? {
                    [tag @ (b'P' | b'F')] | [tag @ (b'P' | b'F'), b':', ..] => *tag == b'P',
                    _ => return None,
                };
                let text = parts.next().unwrap_or_default();
                // The newline after a part is the runtime's, so a CR before it is no line ending.
                let text = text.strip_suffix(b"\r").filter(|_| !is_partial).unwrap_or(text);
                Some(Entry { time_ms, stream, text: text.into(), is_partial })
            }
            ContainerFormat::Docker => {
                let Json { log, stream, time } = serde_json::from_slice(line).ok()?;
                let mut text = log.into_owned().into_bytes();
                let is_partial = text.last() != Some(&b'\n');
                text.truncate(without_newline(&text).len());
                Some(Entry {
                    time_ms: millis_of(time)?,
                    stream: index_of(stream.as_bytes())?,
                    text: text.into(),
                    is_partial,
                })
            }
        }
    }

    /// Returns the damaged start of a line, and the entry after it. After a crash, the runtime
    /// appends to the NULs or the half line that it has left.
    fn parse(self, line: &[u8]) -> (Option<Malformed<'_>>, Option<Entry<'_>>) {
        let whole = self.entry(line);
        let is_valid = whole.is_some();
        if is_valid && memchr(0, line).is_none() {
            return (None, whole);
        }
        // A program may print what looks like a line, so a valid one is cut only after NULs.
        let may_resume = |at: &usize| *at > 0 && (!is_valid || line[*at - 1] == 0);
        let mut starts = LINE_START.find_iter(line).map(|found| found.start()).filter(may_resume);
        let resumed = starts.find_map(|at| Some((at, self.entry(&line[at..])?)));
        let (line, entry) = match resumed {
            Some((at, entry)) => (&line[..at], Some(entry)),
            None if is_valid => return (None, whole),
            None => (line, None),
        };
        let (other, advice) = match self {
            ContainerFormat::Cri => {
                (ContainerFormat::Docker, "a line of Docker; use --input docker")
            }
            ContainerFormat::Docker => (ContainerFormat::Cri, "a CRI line; use --input cri"),
        };
        let is_other_format = other.entry(line).is_some();
        let reason = if is_other_format { advice } else { "not a valid line of a container's log" };
        (Some(Malformed { line, reason, is_other_format }), entry)
    }

    /// Returns the records in `input` that were not `sent`, in the order of their first lines, and
    /// the length of the lines that it has read. `input` starts with line number `first`. A line
    /// that does not match `first_line` joins the one before it in its stream.
    pub fn join<'a>(
        self,
        input: &'a [u8],
        flush: Flush,
        (first, sent): (u64, SentLines),
        first_line: Option<&Regex>,
    ) -> (Vec<Joined<'a>>, usize) {
        let mut records: Vec<Joined<'a>> = Vec::new();
        let mut open: [Option<Open>; STREAMS.len()] = Default::default();
        let mut now_ms = 0;
        let mut end = 0;
        for line in first.. {
            let start = end;
            let Some(len) = line_len(&input[start..], flush) else { break };
            end += len;
            let text = input[start..end].strip_suffix(b"\n").unwrap_or(&input[start..end]);
            let new = |stream, message| Joined {
                message,
                start,
                line,
                is_complete: true,
                stream,
                last_line: line,
            };
            let (malformed, entry) = self.parse(&text[bom_len(text)..]);
            if let Some(malformed) = malformed
                && !matches!(text, [] | [b'\r'])
                && line > sent.0[MALFORMED]
            {
                records.push(new(MALFORMED, Err(malformed)));
            }
            let Some(Entry { time_ms, stream, text, is_partial }) = entry else { continue };
            now_ms = time_ms;
            if line <= sent.0[stream] {
                continue;
            }

            let earlier = open[stream].filter(|earlier| {
                let continues = if earlier.is_partial {
                    !earlier.is_idle_at(time_ms)
                } else {
                    first_line.is_some_and(|it| !it.is_match(&text))
                };
                continues && end - records[earlier.index].start <= earlier.limits().1
            });
            let index = earlier.map_or(records.len(), |earlier| earlier.index);
            if let Some(Joined { message: Ok(message), last_line, .. }) = records.get_mut(index) {
                let separator = earlier.is_some_and(|it| !it.is_partial).then_some(&b'\n');
                message.text.to_mut().extend(separator.into_iter().chain(&*text));
                *last_line = line;
            } else {
                let message = Message { timestamp: time_ms, stream: STREAMS[stream], text };
                records.push(new(stream, Ok(message)));
            }
            let may_continue = is_partial || first_line.is_some();
            open[stream] = may_continue.then_some(Open { index, time_ms, is_partial });
        }

        for last in open.into_iter().flatten() {
            let (_, bytes_max) = last.limits();
            let record = &mut records[last.index];
            // The other stream may keep the file from ever being idle. Its lines tell the time.
            let ending_flush = if last.is_partial { Flush::Parts } else { Flush::Lines };
            let is_idle = flush >= ending_flush || last.is_idle_at(now_ms);
            record.is_complete = is_idle || end - record.start > bytes_max;
        }
        (records, end)
    }
}

impl Open {
    /// Returns whether the record has waited long enough. A clock that was set back ends it too.
    fn is_idle_at(self, time_ms: i64) -> bool {
        let (idle, _) = self.limits();
        Duration::from_millis(time_ms.abs_diff(self.time_ms)) > idle
    }

    /// Returns how long the record waits for its next line, and how much of the file it may span.
    fn limits(self) -> (Duration, usize) {
        if self.is_partial {
            (LAST_LINE_IDLE, JOINED_BYTES_MAX)
        } else {
            (MULTILINE_IDLE, MULTILINE_BYTES_MAX)
        }
    }
}

impl SentLines {
    /// Adds the next record of a stream.
    pub fn add(&mut self, record: &Joined<'_>) {
        self.0[record.stream] = record.last_line;
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == SentLines::default()
    }
}

/// Returns the namespace, the pod and the container that the kubelet has put in a path:
/// `NAMESPACE_POD_UID/CONTAINER/N.log`, or `POD_NAMESPACE_CONTAINER-ID.log`.
pub fn pod_of(path: &str) -> Option<[&str; 3]> {
    fn three_parts(text: &str) -> Option<[&str; 3]> {
        Vec::from_iter(text.split('_')).try_into().ok()
    }
    let mut parts = path.rsplit('/');
    let (stem, _) = parts.next()?.rsplit_once(".log")?;
    if stem.parse::<u32>().is_ok() {
        let container = parts.next()?;
        let [namespace, pod, _] = three_parts(parts.next()?)?;
        return Some([namespace, pod, container]);
    }
    let (names, _) = stem.rsplit_once('-').filter(|(_, id)| id.len() == CONTAINER_ID_LEN)?;
    let [pod, namespace, container] = three_parts(names)?;
    Some([namespace, pod, container])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the texts of the records, with `!` for a malformed line and `…` after an incomplete
    /// record. `@N` in `lines` is a time of N seconds.
    fn joined(format: ContainerFormat, lines: &str, flush: Flush, first_line: &str) -> String {
        let time = regex::Regex::new("@([0-9])").expect("is a pattern");
        let lines = time.replace_all(lines, "1970-01-01T00:00:0${1}Z");
        let first_line = Regex::new(first_line).ok().filter(|_| !first_line.is_empty());
        let (records, _) =
            format.join(lines.as_bytes(), flush, (1, SentLines::default()), first_line.as_ref());
        let text = |record: &Joined<'_>| {
            let text = record.message.as_ref().map_or(&b"!"[..], |message| &message.text);
            format!(
                "{}{}",
                String::from_utf8_lossy(text),
                if record.is_complete { "" } else { "…" }
            )
        };
        Vec::from_iter(records.iter().map(text)).join("|")
    }

    #[test]
    fn streams_are_joined_apart() {
        let part = "@0 stderr P a\n@1 stdout F x\n";
        let traces = "@0 stderr F 1\n@0 stdout F 2\n@0 stderr F  a\n@0 stdout F 3\n";
        for (lines, flush, first_line, expected) in [
            ("@0 stdout P a\n@0 stderr F x\n@4 stdout F  b\r\n", Flush::Nothing, "", "a b|x"),
            ("@0 stdout P a\r\n@0 stdout F b\n", Flush::Nothing, "", "a\rb"),
            ("@0 stdout P a\n@9 stdout F b\n", Flush::Nothing, "", "a|b"),
            ("@9 stdout P a\n@0 stderr F x\n", Flush::Nothing, "", "a|x"),
            ("@0 stdout F \0a\n", Flush::Nothing, "", "\0a"),
            (part, Flush::Lines, "", "a…|x"),
            (part, Flush::Parts, "", "a|x"),
            ("@0 stderr P a\n@6 stdout F x\n@6 stderr F b", Flush::Nothing, "", "a|x"),
            (traces, Flush::Nothing, "^[0-9]", "1\n a…|2|3…"),
            (traces, Flush::Lines, "^[0-9]", "1\n a|2|3"),
            ("@0 stderr F 1\n@1 stdout F 2\n", Flush::Nothing, "^[0-9]", "1|2…"),
        ] {
            assert_eq!(joined(ContainerFormat::Cri, lines, flush, first_line), expected, "{lines}");
        }
    }

    #[test]
    fn the_line_after_damage_is_kept() {
        let cri = "@0 stdout F a\n";
        let docker = "{\"log\":\"a\\r\\n\",\"stream\":\"stdout\",\"time\":\"@0\",\"attrs\":{}}\n";
        for (format, line, damage) in [
            (ContainerFormat::Cri, cri, "\0\0"),
            (ContainerFormat::Cri, cri, " \n"),
            (ContainerFormat::Cri, cri, "1970-01-01T00:"),
            (ContainerFormat::Cri, cri, "@0 stdout F"),
            (ContainerFormat::Cri, cri, "@0 stdout F hal\0\0"),
            (ContainerFormat::Docker, docker, "\0\0"),
            (ContainerFormat::Docker, docker, "{\"log\":\"ha"),
            (ContainerFormat::Docker, docker, "{\"log\":\"ha\n"),
        ] {
            let lines = [line, damage, line].concat();
            assert_eq!(joined(format, &lines, Flush::Nothing, ""), "a|!|a", "{lines}");
        }
    }

    #[test]
    fn both_layouts_of_the_kubelet_name_the_pod() {
        let link = format!("/var/log/containers/web-1_shop_my-app-{}.log", "a".repeat(64));
        for path in [&link, "/var/log/pods/shop_web-1_0f3c/my-app/2.log.20270101-120000.gz"] {
            assert_eq!(pod_of(path), Some(["shop", "web-1", "my-app"]));
        }
        assert_eq!(pod_of("/var/log/a_b_c-1.log"), None);
    }
}
