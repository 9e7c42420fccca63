//! Reads the logs that container runtimes write, in which a long line is split into several.

use std::borrow::Cow;

use jiff::Timestamp;
use serde::Deserialize;

use super::line::{Flush, line_len, without_newline};

const STREAMS: [&str; 2] = ["stdout", "stderr"];
/// A split line ends here, so that one which never ends does not hold back the other stream.
const JOINED_BYTES_MAX: usize = 16 << 20;
/// The length of a container's id in hex digits.
const CONTAINER_ID_LEN: usize = 64;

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
}

/// One line of the file.
pub(super) struct Entry<'a> {
    time: &'a str,
    /// An index into [`STREAMS`].
    stream: usize,
    pub text: Cow<'a, [u8]>,
    is_partial: bool,
}

impl ContainerFormat {
    /// Parses a line without its newline.
    pub(super) fn entry(self, line: &[u8]) -> Option<Entry<'_>> {
        #[derive(Deserialize)]
        struct Json<'a> {
            #[serde(borrow)]
            log: Cow<'a, str>,
            stream: &'a str,
            time: &'a str,
        }
        let index_of = |name: &[u8]| STREAMS.iter().position(|stream| stream.as_bytes() == name);
        match self {
            ContainerFormat::Cri => {
                let mut parts = line.splitn(4, |byte| *byte == b' ');
                let time = str::from_utf8(parts.next()?).ok()?;
                let stream = index_of(parts.next()?)?;
                let is_partial = match parts.next()? {
                    [tag @ (b'P' | b'F')] | [tag @ (b'P' | b'F'), b':', ..] => *tag == b'P',
                    _ => return None,
                };
                Some(Entry {
                    time,
                    stream,
                    text: parts.next().unwrap_or_default().into(),
                    is_partial,
                })
            }
            ContainerFormat::Docker => {
                let Json { log, stream, time } = serde_json::from_slice(line).ok()?;
                let mut text = log.into_owned().into_bytes();
                let is_partial = text.last() != Some(&b'\n');
                text.truncate(without_newline(&text).len());
                Some(Entry {
                    time,
                    stream: index_of(stream.as_bytes())?,
                    text: text.into(),
                    is_partial,
                })
            }
        }
    }

    /// Returns the length of the first lines after which neither stream is within a split line.
    pub(super) fn joined_len(self, input: &[u8], flush: Flush) -> Option<usize> {
        let mut is_open = [false; STREAMS.len()];
        let mut len = 0;
        while let Some(next_len) = line_len(&input[len..], flush) {
            if let Some(entry) = self.entry(without_newline(&input[len..len + next_len])) {
                is_open[entry.stream] = entry.is_partial;
            }
            len += next_len;
            if !is_open.contains(&true) || len > JOINED_BYTES_MAX {
                return Some(len);
            }
        }
        (flush == Flush::All && len > 0).then_some(len)
    }

    /// Joins split lines. A line that `continues` joins the one before it in its stream too.
    pub(super) fn messages<'a>(
        self,
        lines: &'a [u8],
        continues: impl Fn(&[u8]) -> bool,
    ) -> Vec<Result<Message<'a>, Malformed<'a>>> {
        let mut messages: Vec<Result<Message<'a>, _>> = Vec::new();
        // The index of each stream's last message, and whether its last line is incomplete.
        let mut last: [Option<(usize, bool)>; STREAMS.len()] = Default::default();
        let lines = lines.split_inclusive(|byte| *byte == b'\n').map(without_newline);
        for line in lines.filter(|line| !line.is_empty()) {
            let timed = |entry: Entry<'a>| Some((entry.time.parse::<Timestamp>().ok()?, entry));
            let Some((time, Entry { stream, text, is_partial, .. })) =
                self.entry(line).and_then(timed)
            else {
                messages.push(Err(Malformed { line, reason: self.malformed() }));
                continue;
            };
            let earlier = last[stream].filter(|(_, is_open)| *is_open || continues(&text));
            let index = earlier.map_or(messages.len(), |(index, _)| index);
            if let Some(Ok(message)) = messages.get_mut(index) {
                let separator = earlier.is_some_and(|(_, is_open)| !is_open).then_some(&b'\n');
                message.text.to_mut().extend(separator.into_iter().chain(&*text));
            } else {
                messages.push(Ok(Message {
                    timestamp: time.as_millisecond(),
                    stream: STREAMS[stream],
                    text,
                }));
            }
            last[stream] = Some((index, is_partial));
        }
        messages
    }

    fn malformed(self) -> &'static str {
        match self {
            ContainerFormat::Cri => {
                "expected TIME STREAM TAG TEXT; for JSON lines, use --input docker"
            }
            ContainerFormat::Docker => {
                "expected JSON with log, stream and time; for the logs of containerd or CRI-O, use --input cri"
            }
        }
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

    #[test]
    fn streams_are_joined_apart() {
        let cri = "T stdout P a\nT stderr F x\nT stdout F  b\r\n";
        let docker = concat!(
            r#"{"log":"a","stream":"stdout","time":"T"}"#,
            "\n",
            r#"{"log":"x\n","stream":"stderr","time":"T","attrs":{}}"#,
            "\n",
            r#"{"log":" b\r\n","stream":"stdout","time":"T"}"#,
            "\n",
        );
        for (format, text) in [(ContainerFormat::Cri, cri), (ContainerFormat::Docker, docker)] {
            let lines = text.replace('T', "1970-01-01T01:00:01.002999+01:00").into_bytes();
            assert_eq!(format.joined_len(&lines.repeat(2), Flush::Nothing), Some(lines.len()));
            assert_eq!(format.joined_len(&lines[..lines.len() - 1], Flush::Lines), None);
            let message = |stream, text: &'static str| {
                Ok(Message { timestamp: 1002, stream, text: text.as_bytes().into() })
            };
            assert_eq!(
                format.messages(&lines, |_| false),
                [message("stdout", "a b"), message("stderr", "x")]
            );
            assert!(matches!(
                format.messages(text.as_bytes(), |_| false)[..],
                [Err(_), Err(_), Err(_)]
            ));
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
