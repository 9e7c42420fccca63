//! Finds the programs that a service's command would run, and their arguments. Nothing is executed.
//!
//! Variables, loops, functions and mounted scripts are followed. Text that only running the script
//! would reveal becomes [`UNKNOWN`], which spreads to every value that is computed from it. If a
//! condition is unknown, both branches are read.

mod words;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::rc::Rc;

use klog::config::Settings;

use super::service::Service;
use super::shell::{self, Link, NESTING_MAX, Statement, Step};
use super::variables::name_len;

/// Stands for text that cannot be known.
pub const UNKNOWN: &str = "\0";
/// Separates the items of an array, and of the positional parameters in the variable `@`.
const SEPARATOR: &str = "\x1f";
/// How much work the scripts of one service may take, in bytes of text.
const WORK_MAX: usize = 16 << 20;
const STEP_WORK: usize = 128;
/// The directories on the `PATH` of the brokers' images.
const IMAGE_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/opt/kafka/bin:/opt/bitnami/kafka/bin";

/// What a service's commands would do.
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

/// Reads the command lines of a service.
pub fn read(service: &Service, command_lines: &[Vec<String>]) -> Script {
    let mut reader = Reader {
        service,
        script: Script::default(),
        directory: service.working_dir.clone(),
        variables: service.environment.clone(),
        assigned: Vec::new(),
        shadowed: Vec::new(),
        functions: Vec::new(),
        status: None,
        output: String::new(),
        jump: None,
        depth: 0,
        work: 0,
    };
    command_lines.iter().for_each(|arguments| reader.program(arguments));
    reader.script
}

/// Returns the file name of a program, without `.sh`.
pub fn program_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default().trim().trim_end_matches(".sh")
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Jump {
    Continue,
    Break,
    Return,
    Exit,
}

struct Reader<'a> {
    service: &'a Service,
    script: Script,
    directory: PathBuf,
    variables: Settings,
    /// The name of each assignment so far.
    assigned: Vec<String>,
    /// The values that local variables hide.
    shadowed: Vec<(String, Option<String>)>,
    functions: Vec<(String, Rc<Vec<Step>>)>,
    /// Whether the last statement succeeded, if that is known.
    status: Option<bool>,
    /// What the last statement printed.
    output: String,
    jump: Option<Jump>,
    depth: usize,
    work: usize,
}

impl Reader<'_> {
    /// Returns `false` once the script has exceeded its limits.
    fn spend(&mut self, work: usize) -> bool {
        self.work = self.work.saturating_add(work);
        self.script.is_too_long |= self.work > WORK_MAX || self.depth > NESTING_MAX;
        !self.script.is_too_long
    }

    fn set(&mut self, name: &str, value: &str) {
        self.spend(STEP_WORK + value.len());
        self.assigned.push(name.to_owned());
        self.variables.insert(name.to_owned(), value.to_owned());
    }

    fn shadow(&mut self, name: &str, value: &str) {
        self.shadowed
            .push((name.to_owned(), self.variables.insert(name.to_owned(), value.to_owned())));
    }

    /// Restores the variables that were shadowed after the first `count`.
    fn restore(&mut self, count: usize) {
        for (name, value) in self.shadowed.split_off(count).into_iter().rev() {
            self.variables.remove(&name);
            self.variables.extend(value.map(|value| (name, value)));
        }
    }

    fn text(&mut self, text: &str) {
        let Some(steps) = self.spend(text.len()).then(|| shell::parse(text)).flatten() else {
            self.output = UNKNOWN.to_owned();
            return self.script.skipped.push(text.to_owned());
        };
        self.block(&steps);
        if steps.iter().skip(1).any(|step| step.link != Link::Pipe) {
            self.output = UNKNOWN.to_owned();
        }
    }

    fn block(&mut self, steps: &[Step]) {
        self.depth += 1;
        for step in steps {
            if !self.spend(STEP_WORK) || self.jump.is_some() {
                break;
            }
            match (step.link, self.status) {
                (Link::And, Some(false)) | (Link::Or, Some(true)) => {}
                (Link::Or, None) => self.perhaps(&mut |reader| reader.step(step)),
                // The commands in a chain of `&&` are expected to succeed, but not the test before
                // a jump.
                (Link::And, None) => {
                    self.step(step);
                    self.status = None;
                    self.jump = None;
                }
                (Link::Sequence | Link::Pipe | Link::And | Link::Or, _) => self.step(step),
            }
        }
        self.depth -= 1;
    }

    /// Reads code that may or may not run. The variables that it assigns are unknown afterwards.
    fn perhaps(&mut self, read: &mut dyn FnMut(&mut Self)) {
        let count = self.assigned.len();
        read(self);
        self.assigned.split_off(count).iter().for_each(|name| self.set(name, UNKNOWN));
        self.status = None;
        self.jump = None;
    }

    fn step(&mut self, step: &Step) {
        let input = std::mem::replace(&mut self.output, UNKNOWN.to_owned());
        match &step.statement {
            Statement::Command(words) => {
                return self.command(words, if step.link == Link::Pipe { &input } else { UNKNOWN });
            }
            Statement::Array { name, items } => {
                let items = self.fields(items).join(SEPARATOR);
                // `NAME+=(…)` appends.
                match name
                    .strip_suffix('+')
                    .map(|name| (name, self.variables.get(name).cloned().unwrap_or_default()))
                {
                    Some((name, old)) => self.set(
                        name,
                        format!("{old}{SEPARATOR}{items}").trim_start_matches(SEPARATOR),
                    ),
                    None => self.set(name, &items),
                }
            }
            Statement::Group(steps) => self.block(steps),
            Statement::If { condition, then, otherwise } => {
                self.block(condition);
                match self.status {
                    Some(is_true) => self.block(if is_true { then } else { otherwise }),
                    None => [then, otherwise]
                        .into_iter()
                        .for_each(|branch| self.perhaps(&mut |reader| reader.block(branch))),
                }
            }
            Statement::For { variable, items, body } => {
                for item in self.fields(items) {
                    self.set(variable, &item);
                    if !self.round(body) {
                        break;
                    }
                }
            }
            Statement::Loop(steps) => match steps.split_first() {
                // As in `echo … | while read topic`.
                Some((Step { statement: Statement::Command(words), .. }, body))
                    if step.link == Link::Pipe
                        && !input.contains(UNKNOWN)
                        && words.iter().any(|word| word == "read") =>
                {
                    for line in input.lines() {
                        self.command(words, line);
                        self.status = Some(true);
                        if !self.round(body) {
                            break;
                        }
                    }
                }
                // In the second round, whatever the first one changed is unknown.
                Some(_) | None => {
                    (0..2).for_each(|_| self.perhaps(&mut |reader| reader.block(steps)))
                }
            },
            Statement::Function(name, body) => {
                self.functions.retain(|(known, _)| known != name);
                self.functions.push((name.clone(), Rc::clone(body)));
            }
            Statement::Opaque(text) => {
                if self.spend(text.len()) {
                    text.split(' ')
                        .filter_map(assignment)
                        .for_each(|(name, _)| self.set(name, UNKNOWN));
                    self.script.skipped.push(text.clone());
                }
            }
        }
        self.output = UNKNOWN.to_owned();
        self.status = None;
    }

    /// Reads the body of a loop once, and returns whether the loop goes on.
    fn round(&mut self, body: &[Step]) -> bool {
        self.block(body);
        self.jump.take_if(|jump| matches!(jump, Jump::Continue | Jump::Break)) != Some(Jump::Break)
            && self.jump.is_none()
    }

    fn command(&mut self, words: &[String], input: &str) {
        let (words, input) = match words.iter().position(|word| word == "<<<") {
            Some(index) => {
                (&words[..index], self.word(words.get(index + 1).map_or("", String::as_str)))
            }
            None => (words, input.to_owned()),
        };
        let (assignments, words) =
            words.split_at(words.iter().take_while(|word| assignment(word).is_some()).count());
        let first = words.first().map_or("", String::as_str);
        if ["", "export", "local", "declare", "readonly"].contains(&first) {
            for (name, raw) in assignments.iter().chain(words).filter_map(|word| assignment(word)) {
                let value = self.word(raw);
                match name.strip_suffix('+') {
                    Some(name) => self.set(
                        name,
                        &(self.variables.get(name).cloned().unwrap_or_default() + &value),
                    ),
                    None if first == "local" => self.shadow(name, &value),
                    None => self.set(name, &value),
                }
                self.script.exports.extend((first == "export").then(|| (name.to_owned(), value)));
            }
            let declared = words
                .iter()
                .skip(1)
                .filter(|word| first == "local" && name_len(word) == word.len());
            declared.for_each(|name| self.shadow(name, ""));
            self.status = None;
            return;
        }
        let arguments = self.fields(words);
        let count = self.shadowed.len();
        for (name, raw) in assignments.iter().filter_map(|word| assignment(word)) {
            let value = self.word(raw);
            self.shadow(name, &value);
        }
        let negations = arguments.iter().take_while(|word| *word == "!").count();
        self.builtin(&arguments[negations..], &input);
        self.status = self.status.map(|status| status == (negations % 2 == 0));
        self.restore(count);
    }

    fn builtin(&mut self, arguments: &[String], input: &str) {
        let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
        self.output = UNKNOWN.to_owned();
        self.status = None;
        let Some((&name, rest)) = words.split_first() else { return };
        if let Some((_, body)) = self.functions.iter().find(|(known, _)| known == name).cloned() {
            self.shadow("@", &rest.join(SEPARATOR));
            self.block(&body);
            self.jump.take_if(|jump| *jump == Jump::Return);
            return;
        }
        match (name, rest) {
            ("true" | "false", _) => self.status = Some(name == "true"),
            ("test", test) | ("[", [test @ .., "]"]) | ("[[", [test @ .., "]]"]) => {
                self.status = words::test(test)
            }
            ("continue", _) => self.jump = Some(Jump::Continue),
            ("break", _) => self.jump = Some(Jump::Break),
            ("return", _) => self.jump = Some(Jump::Return),
            // A failure, such as the timeout of a wait loop, is not the path to follow.
            ("exit", [] | ["0"]) => self.jump = Some(Jump::Exit),
            ("cd", [path]) => self.directory.push(path),
            ("set", ["--", items @ ..]) => self.set("@", &items.join(SEPARATOR)),
            ("shift", _) => {
                let count = rest.first().and_then(|count| count.parse().ok()).unwrap_or(1);
                let parameters =
                    self.variables.get("@").map_or("", String::as_str).split(SEPARATOR);
                self.set("@", &parameters.skip(count).collect::<Vec<_>>().join(SEPARATOR));
            }
            ("read" | "mapfile" | "readarray", _) => {
                self.read_line(rest, if name == "read" { input } else { UNKNOWN })
            }
            ("eval", _) => self.text(&rest.join(" ")),
            ("source" | ".", [path, ..]) => self.file(path).iter().for_each(|text| self.text(text)),
            ("echo" | "printf" | "seq" | "cut" | "tr", _) | ("xargs", []) => {
                self.output = words::filter(name, rest, input)
                    .filter(|output| self.spend(output.len()))
                    .unwrap_or(UNKNOWN.to_owned());
            }
            _ => self.program(arguments),
        }
    }

    /// The `read` builtin.
    fn read_line(&mut self, arguments: &[&str], input: &str) {
        let (flags, names): (Vec<&str>, Vec<&str>) =
            arguments.iter().copied().partition(|word| word.starts_with('-'));
        let separators = self.separators();
        let is_separator = |c: char| separators.contains(c);
        let mut rest = input.lines().next().unwrap_or_default().trim();
        for (index, name) in names.iter().enumerate() {
            let (field, after) = rest
                .split_once(is_separator)
                .filter(|_| index + 1 < names.len())
                .unwrap_or((rest, ""));
            let is_array = flags.iter().any(|flag| flag.ends_with('a'));
            let value = if is_array { self.split(field).join(SEPARATOR) } else { field.to_owned() };
            self.set(name, if input.contains(UNKNOWN) { UNKNOWN } else { &value });
            rest = after.trim_start();
        }
    }

    /// Records a program, and reads it if it is a shell script.
    fn program(&mut self, arguments: &[String]) {
        let wrappers = arguments
            .iter()
            .take_while(|word| ["exec", "env", "nohup", "command"].contains(&program_name(word)))
            .count();
        let arguments = &arguments[wrappers..];
        let Some((name, rest)) = arguments.split_first() else { return };
        let is_shell = ["sh", "bash", "ash", "dash", "zsh"].contains(&program_name(name));
        let is_option = |word: &&String| word.starts_with('-') || *word == "pipefail";
        let (options, operands) = if is_shell {
            rest.split_at(rest.iter().take_while(is_option).count())
        } else {
            (&[][..], arguments)
        };
        let Some((operand, parameters)) = operands.split_first() else { return };
        let (text, parameters) =
            match options.iter().any(|option| !option.starts_with("--") && option.contains('c')) {
                true => (Some(operand.clone()), parameters.get(1..).unwrap_or_default()),
                false => {
                    self.script.commands.push(operands.to_vec());
                    let is_script = is_shell
                        || operand.contains('/')
                        || operand.ends_with(".sh")
                        || self.find_on_path(operand).is_some();
                    (if is_script { self.file(operand) } else { None }, parameters)
                }
            };
        // A child process does not change the variables of its parent.
        let size = self.variables.iter().map(|(name, value)| name.len() + value.len()).sum();
        if let Some(text) = text.filter(|_| self.spend(size)) {
            let variables = self.variables.clone();
            let count = self.shadowed.len();
            self.shadow("@", &parameters.join(SEPARATOR));
            self.text(&text);
            self.restore(count);
            self.variables = variables;
            self.jump = None;
            self.status = None;
        }
    }

    /// Reads a mounted script.
    fn file(&mut self, path: &str) -> Option<String> {
        let Service { mounts, .. } = self.service;
        let relative = self.directory.join(path);
        let found = if mounts.may_exist(&relative) {
            relative
        } else {
            self.find_on_path(path).unwrap_or(relative)
        };
        match mounts.read_text(&found) {
            Ok(text) => {
                self.script.files.insert(text.clone());
                Some(text)
            }
            Err(error) => {
                self.script.missing.push(format!("{path}: {error}"));
                None
            }
        }
    }

    /// Finds a mounted program by its name.
    fn find_on_path(&mut self, name: &str) -> Option<PathBuf> {
        if name.contains('/') || name.contains(UNKNOWN) {
            return None;
        }
        let own = self.variables.get("PATH").cloned().unwrap_or_default();
        if !self.spend(own.len() * self.service.mounts.0.len()) {
            return None;
        }
        let directories =
            own.split(':').chain(IMAGE_PATH.split(':')).filter(|directory| !directory.is_empty());
        let mut candidates = directories.map(|directory| self.directory.join(directory).join(name));
        candidates.find(|path| self.service.mounts.may_exist(path))
    }
}

/// Splits `NAME=VALUE`. The name keeps the `+` of `NAME+=VALUE`.
fn assignment(word: &str) -> Option<(&str, &str)> {
    word.split_once('=').filter(|(name, _)| {
        name_len(name) > 0 && name_len(name) == name.trim_end_matches('+').len()
    })
}
