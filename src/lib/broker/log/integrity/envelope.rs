//! The first and last line of klog's own text files in a partition directory: `NAME VERSION` and
//! `crc32c CHECKSUM`.

use std::io;

use crc_fast::crc32_iscsi as crc32c;

use crate::broker::log::error::newer_version;

/// Returns the text of a file. `body` ends with a newline.
pub(in crate::broker::log) fn seal(name: &str, version: u32, body: &str) -> String {
    let text = format!("{name} {version}\n{body}");
    format!("{text}crc32c {}\n", crc32c(text.as_bytes()))
}

/// Returns the body of a file, or `None` if the file is damaged. Fails if its version is above
/// `version_max`.
pub(in crate::broker::log) fn open<'a>(
    name: &str,
    version_max: u32,
    bytes: &'a [u8],
) -> io::Result<Option<&'a str>> {
    let parse = || {
        let (covered, checksum) = str::from_utf8(bytes).ok()?.rsplit_once("crc32c ")?;
        let (version, body) = covered.strip_prefix(name)?.strip_prefix(' ')?.split_once('\n')?;
        (checksum.trim_end().parse() == Ok(crc32c(covered.as_bytes())))
            .then_some((version.parse::<u32>().ok()?, body))
    };
    match parse() {
        Some((version, _)) if version > version_max => Err(newer_version(version, version_max)),
        parsed => Ok(parsed.map(|(_, body)| body)),
    }
}
