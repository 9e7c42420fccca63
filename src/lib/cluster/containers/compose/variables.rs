//! Compose's variables: `${NAME:-default}` interpolation, and the size limits of a project.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::rc::Rc;

use crate::cluster::containers::ContainerError;
use crate::config::{Settings, text};

/// The size limit of each file.
pub const FILE_BYTES_MAX: u64 = 1 << 20;
/// The size limit of a project, with its aliases, variables and other files expanded.
const PROJECT_BYTES_MAX: usize = 16 << 20;
/// What a value costs besides its text, so that empty ones are limited too.
const VALUE_BYTES: usize = 64;
const NESTING_MAX: usize = 32;
const SYNTAX: &str = "invalid variable reference: expected ${NAME} or ${NAME:-DEFAULT}; write $$ \
     for a literal $";

/// The variables that a file can refer to.
#[derive(Clone, Default)]
pub struct Variables {
    values: Settings,
    /// Shared by all files of the project.
    spent_bytes: Rc<Cell<usize>>,
}

impl Variables {
    pub fn of_process() -> Variables {
        let values = std::env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        Variables { values: values.collect(), ..Variables::default() }
    }

    /// Adds those of `defaults` that are not set yet.
    pub fn with_defaults(&self, mut defaults: Settings) -> Variables {
        defaults.extend(self.values.clone());
        Variables { values: defaults, spent_bytes: Rc::clone(&self.spent_bytes) }
    }

    pub fn set(&mut self, name: &str, value: &str) {
        self.values.insert(name.to_owned(), value.to_owned());
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// Counts a value against the project's size limit.
    pub fn spend(&self, bytes: usize) -> Result<(), String> {
        self.spent_bytes.set(self.spent_bytes.get().saturating_add(bytes + VALUE_BYTES));
        if self.spent_bytes.get() > PROJECT_BYTES_MAX {
            return Err(format!(
                "the project exceeds {} MiB with its aliases and variables expanded",
                PROJECT_BYTES_MAX >> 20
            ));
        }
        Ok(())
    }

    /// Reads a text file of the project, within the size limits.
    pub fn read(&self, path: &Path) -> Result<String, ContainerError> {
        let text = self.read_limited(path).and_then(|bytes| text::decode(&bytes));
        text.map_err(|error| unreadable(path, &error))
    }

    /// Like [`Variables::read`], but replaces invalid bytes with U+FFFD.
    pub fn read_lossy(&self, path: &Path) -> Result<String, ContainerError> {
        let bytes = self.read_limited(path).map_err(|error| unreadable(path, &error))?;
        Ok(text::decode_lossy(&bytes))
    }

    fn read_limited(&self, path: &Path) -> io::Result<Vec<u8>> {
        let bytes = read_start(path)?;
        if bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(io::Error::other("the file exceeds the limit of 1 MiB"));
        }
        self.spend(bytes.len()).map_err(io::Error::other)?;
        Ok(bytes)
    }

    /// Replaces the references in `text`. Adds to `unset` the variables that have neither a value
    /// nor a default.
    pub fn interpolate(&self, text: &str, unset: &mut Vec<String>) -> Result<String, String> {
        self.expand(text, &[], unset, 0)
    }

    /// Replaces the references in `text`, and looks for missing variables in each of `fallback`.
    pub fn interpolate_with(&self, text: &str, fallback: &[&Settings]) -> Result<String, String> {
        self.expand(text, fallback, &mut Vec::new(), 0)
    }

    fn expand(
        &self,
        mut text: &str,
        fallback: &[&Settings],
        unset: &mut Vec<String>,
        depth: usize,
    ) -> Result<String, String> {
        let mut expanded = String::new();
        self.spend(text.len())?;
        while let Some((before, after)) = text.split_once('$') {
            expanded += before;
            let (name, modifier, rest) = match after.strip_prefix('{') {
                Some(braced) => {
                    if name_len(braced) == 0 || depth >= NESTING_MAX {
                        return Err(SYNTAX.to_owned());
                    }
                    let end = closing_brace(braced).ok_or(SYNTAX)?;
                    let (name, modifier) = braced[..end].split_at(name_len(braced));
                    (name, modifier, &braced[end + 1..])
                }
                None if name_len(after) > 0 => {
                    (&after[..name_len(after)], "", &after[name_len(after)..])
                }
                None => {
                    expanded.push('$');
                    text = after.strip_prefix('$').unwrap_or(after);
                    continue;
                }
            };
            text = rest;

            let replacement = self.substitute(name, modifier, fallback, unset, depth)?;
            self.spend(replacement.len())?;
            expanded += &replacement;
        }
        Ok(expanded + text)
    }

    /// Returns the text that replaces a reference to `name` with a `modifier` such as `:-default`.
    fn substitute(
        &self,
        name: &str,
        modifier: &str,
        fallback: &[&Settings],
        unset: &mut Vec<String>,
        depth: usize,
    ) -> Result<String, String> {
        let from_fallback = fallback.iter().find_map(|values| values.get(name));
        let value = self.get(name).or(from_fallback.map(String::as_str));
        if modifier.is_empty() {
            if value.is_none() {
                unset.push(name.to_owned());
            }
            return Ok(value.unwrap_or_default().to_owned());
        }

        // With a colon, an empty variable counts as unset.
        let value = value.filter(|value| !value.is_empty() || !modifier.starts_with(':'));
        let modifier = modifier.strip_prefix(':').unwrap_or(modifier);
        let (operator, operand) = modifier.split_at_checked(1).ok_or(SYNTAX)?;
        match (operator, value) {
            ("-" | "?", Some(value)) => Ok(value.to_owned()),
            ("-", None) | ("+", Some(_)) => self.expand(operand, fallback, unset, depth + 1),
            ("+", None) => Ok(String::new()),
            ("?", None) => {
                let message = format!("the required variable {name} has no value: {operand}");
                Err(message.trim_end_matches([':', ' ']).to_owned())
            }
            _ => Err(SYNTAX.to_owned()),
        }
    }
}

/// Reads a regular file, up to one byte past the size limit.
pub fn read_start(path: &Path) -> io::Result<Vec<u8>> {
    // Projects name this device where they want no env file.
    if path == Path::new("/dev/null") {
        return Ok(Vec::new());
    }
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn unreadable(path: &Path, error: &io::Error) -> ContainerError {
    ContainerError::new(format!("cannot read {}: {error}", path.display()))
}

/// Returns the length of the variable name at the start of `text`.
pub fn name_len(text: &str) -> usize {
    let len = text.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || *byte == b'_').count();
    if text.starts_with(|c: char| c.is_ascii_digit()) { 0 } else { len }
}

/// `text` starts after an opening brace.
fn closing_brace(text: &str) -> Option<usize> {
    let mut depth = 1;
    for (position, byte) in text.bytes().enumerate() {
        depth += i32::from(byte == b'{') - i32::from(byte == b'}');
        if depth == 0 {
            return Some(position);
        }
    }
    None
}
