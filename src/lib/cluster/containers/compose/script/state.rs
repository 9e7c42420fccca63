//! The state of reading a script: its variables, its results and the work spent on it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::rc::Rc;

use super::super::service::Service;
use super::super::shell::{NESTING_MAX, Step};
use crate::config::Settings;

/// Stands for text that cannot be known.
pub const UNKNOWN: &str = "\0";
/// Separates the items of an array, and of the positional parameters in the variable `@`.
pub const SEPARATOR: &str = "\x1f";
/// How much work the scripts of one service may take, in bytes of text.
const WORK_MAX: usize = 16 << 20;
pub const STEP_WORK: usize = 128;

/// The effects that a service's commands would have.
#[derive(Default)]
pub struct Script {
    /// The programs with their arguments, in order.
    pub commands: Vec<Vec<String>>,
    pub exports: Settings,
    /// Text that was not interpreted.
    pub skipped: Vec<String>,
    /// The text of each script file that was read.
    pub files: BTreeSet<String>,
    /// The scripts that could not be opened, each with the reason.
    pub missing: Vec<String>,
    pub is_too_long: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Jump {
    Continue,
    Break,
    Return,
    Exit,
}

pub struct Reader<'a> {
    pub service: &'a Service,
    pub script: Script,
    pub directory: PathBuf,
    pub variables: Settings,
    /// The name of each assignment so far.
    pub assigned: Vec<String>,
    /// The values that local variables hide.
    pub shadowed: Vec<(String, Option<String>)>,
    pub functions: Vec<(String, Rc<Vec<Step>>)>,
    /// Whether the last statement succeeded, if that is known.
    pub status: Option<bool>,
    /// The output of the last statement.
    pub output: String,
    pub jump: Option<Jump>,
    pub depth: usize,
    pub work: usize,
}

impl Reader<'_> {
    /// Returns `false` once the script has exceeded its limits.
    pub fn spend(&mut self, work: usize) -> bool {
        self.work = self.work.saturating_add(work);
        self.script.is_too_long |= self.work > WORK_MAX || self.depth > NESTING_MAX;
        !self.script.is_too_long
    }

    /// Counts `text` as work. Returns it, or [`UNKNOWN`] if it is unknown or exceeds the limits.
    pub fn spend_on(&mut self, text: Option<String>) -> String {
        let Some(text) = text else { return UNKNOWN.to_owned() };
        let is_within_limits = self.spend(text.len());
        if is_within_limits { text } else { UNKNOWN.to_owned() }
    }

    pub fn set(&mut self, name: &str, value: &str) {
        self.spend(STEP_WORK + value.len());
        self.assigned.push(name.to_owned());
        self.variables.insert(name.to_owned(), value.to_owned());
    }

    pub fn shadow(&mut self, name: &str, value: &str) {
        let hidden = self.variables.insert(name.to_owned(), value.to_owned());
        self.shadowed.push((name.to_owned(), hidden));
    }

    /// Restores the variables that were shadowed after the first `count`.
    pub fn restore(&mut self, count: usize) {
        for (name, value) in self.shadowed.split_off(count).into_iter().rev() {
            match value {
                Some(value) => self.variables.insert(name, value),
                None => self.variables.remove(&name),
            };
        }
    }
}
