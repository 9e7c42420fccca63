//! Compose's variables: `${NAME:-default}` interpolation, and the format of `.env` and `env_file`.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use klog::internal::config::{Settings, text};

use super::location::{error_at, location};
use crate::error::Failure;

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

    /// Adds the variables of `directory/.env` that are not set yet.
    pub fn with_defaults_from(self, directory: &Path) -> Result<Variables, Failure> {
        let path = directory.join(".env");
        // Python projects often have a directory of this name.
        if path.is_file() { self.with_defaults(&[path]) } else { Ok(self) }
    }

    /// Adds the variables of these files that are not set yet. A later file overrides earlier ones,
    /// and may refer to them.
    pub fn with_defaults(mut self, paths: &[PathBuf]) -> Result<Variables, Failure> {
        let fixed = self.values.clone();
        for path in paths {
            for (name, value, _) in self.read_env_file(path)? {
                if !fixed.contains_key(&name) {
                    self.values.insert(name, value);
                }
            }
        }
        Ok(self)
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
    pub fn read(&self, path: &Path) -> Result<String, Failure> {
        self.read_limited(path)
            .map_err(|error| Failure::usage(format!("cannot read {}: {error}", path.display())))
    }

    fn read_limited(&self, path: &Path) -> io::Result<String> {
        let bytes = read_start(path)?;
        if bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(io::Error::other("the file exceeds the limit of 1 MiB"));
        }
        self.spend(bytes.len()).map_err(io::Error::other)?;
        text::decode(&bytes)
    }

    /// Replaces the references in `text`. Adds to `unset` the variables that have neither a value
    /// nor a default.
    pub fn interpolate(&self, text: &str, unset: &mut Vec<String>) -> Result<String, String> {
        self.expand(text, &Settings::new(), unset, 0)
    }

    fn expand(
        &self,
        mut text: &str,
        fallback: &Settings,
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
        fallback: &Settings,
        unset: &mut Vec<String>,
        depth: usize,
    ) -> Result<String, String> {
        let value = self.get(name).or(fallback.get(name).map(String::as_str));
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

    /// Returns the name, value and line of each variable in a file. Errors never quote a value.
    pub fn read_env_file(&self, path: &Path) -> Result<Vec<(String, String, usize)>, Failure> {
        let text = self.read(path)?;
        let mut entries = Vec::new();
        let mut earlier = Settings::new();
        let mut lines = (1..).zip(text.lines());
        while let Some((line, first)) = lines.next() {
            let statement = first.trim_start();
            if statement.is_empty() || statement.starts_with('#') {
                continue;
            }

            let invalid = |reason: &str| error_at(&location(path, line), reason);
            let statement = statement
                .strip_prefix("export")
                .filter(|rest| rest.starts_with([' ', '\t']))
                .unwrap_or(statement);
            let (name, written) = statement
                .split_once(['=', ':'])
                .map_or((statement, None), |(name, value)| (name, Some(value)));
            let name = name.trim();
            if !name.chars().all(|c| c.is_alphanumeric() || "_.-[]".contains(c)) {
                return Err(invalid("expected NAME=VALUE"));
            }

            let template = match written.map(str::trim_start) {
                None => self.get(name).map(|value| value.replace('$', "$$")),
                Some(quoted) if quoted.starts_with(['"', '\'']) => {
                    let mut following = lines
                        .by_ref()
                        .flat_map(|(_, line)| std::iter::once('\n').chain(line.chars()));
                    Some(
                        unquote(&mut quoted.chars().chain(&mut following))
                            .ok_or_else(|| invalid("the quote is not closed"))?,
                    )
                }
                Some(plain) => {
                    Some(plain.split(" #").next().unwrap_or_default().trim_end().to_owned())
                }
            };
            if let Some(template) = template {
                let value = self
                    .expand(&template, &earlier, &mut Vec::new(), 0)
                    .map_err(|reason| invalid(&reason))?;
                earlier.insert(name.to_owned(), value.clone());
                entries.push((name.to_owned(), value, line));
            }
        }
        Ok(entries)
    }
}

/// Reads a regular file, up to one byte past the size limit.
pub fn read_start(path: &Path) -> io::Result<Vec<u8>> {
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Reads a quoted value, and returns it with each literal `$` doubled.
fn unquote(chars: &mut dyn Iterator<Item = char>) -> Option<String> {
    let quote = chars.next()?;
    let mut value = String::new();
    loop {
        match chars.next()? {
            c if c == quote => return Some(value),
            '$' if quote == '\'' => value += "$$",
            '\\' => match (chars.next()?, quote) {
                (c, _) if c == quote => value.push(c),
                ('n', '"') => value.push('\n'),
                ('r', '"') => value.push('\r'),
                ('t', '"') => value.push('\t'),
                ('\\', '"') => value.push('\\'),
                ('$', '"') => value += "$$",
                ('$', _) => value += "\\$$",
                (c, _) => value.extend(['\\', c]),
            },
            c => value.push(c),
        }
    }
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
