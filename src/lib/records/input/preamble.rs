//! Finds the lines above a table that are not rows.

/// The comment lines at the start of a table, with any blank lines among them.
#[derive(Default)]
pub(super) struct Comments {
    pub count: u64,
    pub len: usize,
    /// The length of the last one.
    pub last_len: usize,
}

impl Comments {
    /// A name such as `#` or `#id` is common in a header, so it starts no comment.
    pub fn read(input: &[u8]) -> Comments {
        let mut comments = Comments::default();
        let mut len = 0;
        for line in lines(input) {
            len += line.len();
            match line {
                [b'#', b' ' | b'#' | b'\r' | b'\n', ..] => {
                    comments = Comments { count: comments.count + 1, len, last_len: line.len() };
                }
                _ if line.trim_ascii().is_empty() => {}
                _ => break,
            }
        }
        comments
    }
}

/// Splits text after each LF, CRLF or CR.
pub(super) fn lines(mut text: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let end = memchr::memchr2(b'\n', b'\r', text);
        let len =
            end.map_or(text.len(), |at| at + 1 + usize::from(text[at..].starts_with(b"\r\n")));
        text.split_off(..len).filter(|line| !line.is_empty())
    })
}
