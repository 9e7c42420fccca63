//! Parses and matches the patterns of files.

use std::env;
use std::path::{Component, Path, PathBuf};

use glob::{MatchOptions, Pattern};

use super::names::file_name;
use crate::records::ToolError;

/// As in a shell, a wildcard does not match a hidden file.
pub(super) const MATCHING: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: true,
};

/// An absolute path with wildcards.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FilePattern {
    pub(super) directory: PathBuf,
    pub(super) name: Pattern,
    whole: Pattern,
}

impl FilePattern {
    /// Parses a pattern. A relative one starts at the current directory.
    pub fn new(text: &str) -> Result<FilePattern, ToolError> {
        let invalid = |reason: String| ToolError::invalid(format!("pattern '{text}': {reason}"));
        if has_alternatives(text) && !Path::new(text).exists() {
            let hint = "repeat --follow for each alternative, or write [{] for a brace in a name";
            return Err(invalid("braces are not expanded".to_owned()).hint(hint));
        }
        let mut path = PathBuf::new();
        if !text.starts_with('/') {
            let current = env::current_dir().map_err(|error| invalid(error.to_string()))?;
            path.push(Pattern::escape(&current.to_string_lossy()));
        }
        path.extend(Path::new(text).components().filter(|part| *part != Component::CurDir));
        if path.ends_with("**") {
            path.push("*");
        }
        let parse = |part: &Path| {
            Pattern::new(&part.to_string_lossy()).map_err(|error| invalid(error.msg.to_owned()))
        };
        match (path.parent(), path.file_name()) {
            (Some(directory), Some(name)) if !text.ends_with('/') && !Path::new(text).is_dir() => {
                let name = parse(name.as_ref())?;
                let whole = parse(&path)?;
                Ok(FilePattern { directory: directory.to_owned(), name, whole })
            }
            _ => Err(invalid("it names a directory".to_owned())
                .hint(format!("name its files: '{}/*.log'", text.trim_end_matches('/')))),
        }
    }

    /// Like [`FilePattern::new`], but a pattern without a slash matches a name in any directory, and
    /// one that starts with `**/` matches below any directory.
    pub fn of_exclusion(text: &str) -> Result<FilePattern, ToolError> {
        if text.starts_with("**/") {
            return FilePattern::new(&format!("/{text}"));
        }
        let mut pattern = FilePattern::new(text)?;
        if !text.contains('/') {
            pattern.directory = PathBuf::new();
            pattern.whole = pattern.name.clone();
        }
        Ok(pattern)
    }

    /// Returns the absolute form.
    pub fn text(&self) -> String {
        self.whole.as_str().to_owned()
    }

    pub(super) fn matches(&self, path: &str) -> bool {
        let is_name = self.directory.as_os_str().is_empty();
        self.whole.matches_with(if is_name { file_name(path) } else { path }, MATCHING)
    }
}

/// Returns whether a shell would expand `{a,b}` or `{1..3}` in the text.
fn has_alternatives(text: &str) -> bool {
    let text = text.replace("[{]", "");
    let groups = text.split('{').skip(1).filter_map(|rest| rest.split_once('}'));
    groups.map(|(group, _)| group).any(|group| group.contains(',') || group.contains(".."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exclusion_of_any_depth_applies_outside_the_working_directory() {
        let pattern = FilePattern::of_exclusion("**/x/**").expect("is valid");
        assert!(pattern.matches("/var/log/x/a.log"));
        assert!(!pattern.matches("/var/log/y/a.log"));
    }
}
