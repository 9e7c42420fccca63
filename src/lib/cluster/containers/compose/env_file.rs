//! Reads the variables of `.env` and `env_file` files. Errors never quote a value.

use std::path::{Path, PathBuf};

use super::location::{error_at, location};
use super::variables::Variables;
use crate::cluster::containers::ContainerError;
use crate::config::Settings;

const SYNTAX: &str = "expected NAME=VALUE";

/// The variables of a series of files, in which a later one overrides the earlier ones.
///
/// A reference takes its value from the project's variables, or else from the service's
/// `environment`, or else from the latest line before it in any of the files.
pub struct EnvFiles<'a> {
    variables: &'a Variables,
    environment: &'a Settings,
    pub values: Settings,
    /// The location of each variable.
    pub locations: Settings,
}

#[derive(Clone, Copy)]
pub enum Format {
    /// With quotes, comments after values, and interpolation.
    Dotenv,
    /// The format of `docker run --env-file`, in which a value is the rest of its line.
    Raw,
}

/// A name and the template of its value, in which each literal `$` is doubled.
type Assignment<'t> = (&'t str, Option<String>);

impl<'a> EnvFiles<'a> {
    pub fn new(variables: &'a Variables, environment: &'a Settings) -> EnvFiles<'a> {
        EnvFiles { variables, environment, values: Settings::new(), locations: Settings::new() }
    }

    pub fn read(&mut self, path: &Path, format: Format) -> Result<(), ContainerError> {
        // Compose requires UTF-8 only in the raw format.
        let text = match format {
            Format::Dotenv => self.variables.read_lossy(path)?,
            Format::Raw => self.variables.read(path)?,
        };
        let line_ends: Vec<usize> = text.match_indices('\n').map(|(offset, _)| offset).collect();
        let mut rest = text.trim_start();
        while !rest.is_empty() {
            if rest.starts_with('#') {
                take_line(&mut rest);
            } else {
                let offset = text.len() - rest.len();
                let location = location(path, line_ends.partition_point(|end| *end < offset) + 1);
                self.read_assignment(&mut rest, format, &location)
                    .map_err(|reason| error_at(&location, &reason))?;
            }
            rest = rest.trim_start();
        }
        Ok(())
    }

    fn read_assignment(
        &mut self,
        rest: &mut &str,
        format: Format,
        location: &str,
    ) -> Result<(), String> {
        let (name, template) = match format {
            Format::Dotenv => take_dotenv(rest)?,
            Format::Raw => take_raw(rest)?,
        };
        let value = match template {
            Some(template) => {
                self.variables.interpolate_with(&template, &[self.environment, &self.values])?
            }
            None => match self.variables.get(name) {
                Some(inherited) => {
                    self.variables.spend(inherited.len())?;
                    inherited.to_owned()
                }
                None => return Ok(()),
            },
        };
        self.values.insert(name.to_owned(), value);
        self.locations.insert(name.to_owned(), location.to_owned());
        Ok(())
    }
}

/// Returns the variables of the process, and as defaults those of the files in `COMPOSE_ENV_FILES`
/// or else of `directory/.env`.
pub fn project_variables(directory: &Path) -> Result<Variables, ContainerError> {
    let process = Variables::of_process();
    // These paths are relative to the working directory, not to the project.
    let listed = process.get("COMPOSE_ENV_FILES").unwrap_or_default().split(',');
    let paths: Vec<_> = listed.filter(|path| !path.is_empty()).map(PathBuf::from).collect();
    if !paths.is_empty() {
        return with_files(&process, &paths);
    }
    let disable = process.get("COMPOSE_DISABLE_ENV_FILE").map(str::to_ascii_lowercase);
    match disable.as_deref() {
        Some("1" | "t" | "true") => Ok(process),
        Some("0" | "f" | "false") | None => with_dot_env(&process, directory),
        Some(_) => Err(ContainerError::new("COMPOSE_DISABLE_ENV_FILE must be true or false")),
    }
}

/// Adds the variables of `directory/.env` that are not set yet.
pub fn with_dot_env(variables: &Variables, directory: &Path) -> Result<Variables, ContainerError> {
    let path = directory.join(".env");
    // Python projects often have a directory of this name.
    if path.is_file() { with_files(variables, &[path]) } else { Ok(variables.clone()) }
}

/// Adds the variables of these files that are not set yet.
pub fn with_files(variables: &Variables, paths: &[PathBuf]) -> Result<Variables, ContainerError> {
    let no_environment = Settings::new();
    let mut files = EnvFiles::new(variables, &no_environment);
    for path in paths {
        files.read(path, Format::Dotenv)?;
    }
    Ok(variables.with_defaults(files.values))
}

fn take_raw<'t>(rest: &mut &'t str) -> Result<Assignment<'t>, &'static str> {
    let line = take_line(rest);
    let (name, template) = match line.split_once('=') {
        Some((name, value)) => (name, Some(value.replace('$', "$$"))),
        None => (line, None),
    };
    if name.is_empty() || name.contains([' ', '\t']) { Err(SYNTAX) } else { Ok((name, template)) }
}

/// After a closing quote, the next assignment may follow on the same line.
fn take_dotenv<'t>(rest: &mut &'t str) -> Result<Assignment<'t>, &'static str> {
    let text: &'t str = rest;
    let exported = text.strip_prefix("export").filter(|after| after.starts_with([' ', '\t']));
    let text = exported.unwrap_or(text);
    let (name, after) = text.split_at(text.find(['=', ':', '\n']).unwrap_or(text.len()));
    let name = name.trim();
    if !name.chars().all(|c| c.is_alphanumeric() || "_.-[]".contains(c)) {
        return Err(SYNTAX);
    }
    let Some(value) = after.strip_prefix(['=', ':']) else {
        *rest = after;
        return Ok((name, None));
    };

    *rest = value.trim_start_matches(|c: char| c.is_whitespace() && c != '\n');
    let template = if rest.starts_with(['"', '\'']) {
        take_quoted(rest).ok_or("the quote is not closed")?
    } else {
        take_line(rest).split(" #").next().unwrap_or_default().trim_end().to_owned()
    };
    Ok((name, Some(template)))
}

fn take_line<'t>(rest: &mut &'t str) -> &'t str {
    let text: &'t str = rest;
    let (line, after) = text.split_once('\n').unwrap_or((text, ""));
    *rest = after;
    line.strip_suffix('\r').unwrap_or(line)
}

/// Reads a quoted value as a template.
fn take_quoted(rest: &mut &str) -> Option<String> {
    let text = *rest;
    let mut chars = text.chars();
    let quote = chars.next()?;
    let mut value = String::new();
    loop {
        match chars.next()? {
            c if c == quote => break,
            '$' if quote == '\'' => value += "$$",
            '\\' => match (chars.next()?, quote) {
                (c, _) if c == quote => value.push(c),
                ('$', '"') => value += "$$",
                ('$', _) => value += "\\$$",
                (c, '"') => match unescape(c, &mut chars) {
                    Some(unescaped) => value.push(unescaped),
                    None => value.extend(['\\', c]),
                },
                (c, _) => value.extend(['\\', c]),
            },
            c => value.push(c),
        }
    }
    *rest = chars.as_str();
    Some(value)
}

/// Returns the character for a backslash and `letter`. `\0` takes three octal digits from `chars`.
fn unescape(letter: char, chars: &mut std::str::Chars<'_>) -> Option<char> {
    Some(match letter {
        'a' => '\x07',
        'b' => '\x08',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        '\\' => '\\',
        '0' => {
            let (digits, after) = chars.as_str().split_at_checked(3)?;
            let code = u8::from_str_radix(digits, 8).ok()?;
            *chars = after.chars();
            char::from(code)
        }
        _ => return None,
    })
}
