//! Finds the programs that a service's command would run, and their arguments. Nothing is executed.
//!
//! Variables, loops, functions and mounted scripts are followed. Text that only running the script
//! would reveal becomes [`UNKNOWN`], which spreads to every value that is computed from it. If a
//! condition is unknown, both branches are read.

mod state;
mod words;

use std::path::PathBuf;
use std::rc::Rc;

use super::service::Service;
use super::shell::{self, Link, Statement, Step};
use super::variables::name_len;
use state::{Jump, Reader, SEPARATOR, STEP_WORK};
pub use state::{Script, UNKNOWN};

/// The directories on the `PATH` of the brokers' images.
const IMAGE_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:\
     /opt/kafka/bin:/opt/bitnami/kafka/bin";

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
    for arguments in command_lines {
        reader.program(arguments);
    }
    reader.script
}

/// Returns the file name of a program, without `.sh`.
pub fn program_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default().trim().trim_end_matches(".sh")
}

impl Reader<'_> {
    fn text(&mut self, text: &str) {
        let is_within_limits = self.spend(text.len());
        let steps = if is_within_limits { shell::parse(text) } else { None };
        let Some(steps) = steps else {
            self.output = UNKNOWN.to_owned();
            self.script.skipped.push(text.to_owned());
            return;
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
        for name in self.assigned.split_off(count) {
            self.set(&name, UNKNOWN);
        }
        self.status = None;
        self.jump = None;
    }

    fn step(&mut self, step: &Step) {
        let previous_output = std::mem::replace(&mut self.output, UNKNOWN.to_owned());
        let input = if step.link == Link::Pipe { previous_output.as_str() } else { UNKNOWN };
        match &step.statement {
            Statement::Command(words) => {
                self.command(words, input);
                return;
            }
            Statement::Array { name, items } => self.assign_array(name, items),
            Statement::Group(steps) => self.block(steps),
            Statement::If { condition, then, otherwise } => {
                self.block(condition);
                match self.status {
                    Some(is_true) => self.block(if is_true { then } else { otherwise }),
                    None => {
                        self.perhaps(&mut |reader| reader.block(then));
                        self.perhaps(&mut |reader| reader.block(otherwise));
                    }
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
            Statement::Loop(steps) => self.while_loop(steps, input),
            Statement::Function(name, body) => {
                self.functions.retain(|(known, _)| known != name);
                self.functions.push((name.clone(), Rc::clone(body)));
            }
            Statement::Opaque(text) => self.skip_opaque(text),
        }
        self.output = UNKNOWN.to_owned();
        self.status = None;
    }

    /// Reads `NAME=(…)`, or `NAME+=(…)`, which appends.
    fn assign_array(&mut self, name: &str, items: &[String]) {
        let items = self.fields(items).join(SEPARATOR);
        let Some(name) = name.strip_suffix('+') else {
            self.set(name, &items);
            return;
        };
        let old = self.variables.get(name).cloned().unwrap_or_default();
        self.set(name, format!("{old}{SEPARATOR}{items}").trim_start_matches(SEPARATOR));
    }

    /// Reads a loop whose `steps` are its condition and its body.
    fn while_loop(&mut self, steps: &[Step], input: &str) {
        // As in `echo … | while read topic`.
        if let Some((Step { statement: Statement::Command(words), .. }, body)) = steps.split_first()
            && !input.contains(UNKNOWN)
            && words.iter().any(|word| word == "read")
        {
            for line in input.lines() {
                self.command(words, line);
                self.status = Some(true);
                if !self.round(body) {
                    break;
                }
            }
            return;
        }
        // In the second round, whatever the first one changed is unknown.
        for _ in 0..2 {
            self.perhaps(&mut |reader| reader.block(steps));
        }
    }

    /// Records text that is not interpreted. The variables that it may assign become unknown.
    fn skip_opaque(&mut self, text: &str) {
        if !self.spend(text.len()) {
            return;
        }
        for (name, _) in text.split(' ').filter_map(assignment) {
            self.set(name, UNKNOWN);
        }
        self.script.skipped.push(text.to_owned());
    }

    /// Reads the body of a loop once, and returns whether the loop goes on.
    fn round(&mut self, body: &[Step]) -> bool {
        self.block(body);
        let jump = self.jump;
        if matches!(jump, Some(Jump::Continue | Jump::Break)) {
            self.jump = None;
        }
        matches!(jump, None | Some(Jump::Continue))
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
                if first == "export" {
                    self.script.exports.insert(name.to_owned(), value);
                }
            }
            let declared = words
                .iter()
                .skip(1)
                .filter(|word| first == "local" && name_len(word) == word.len());
            for name in declared {
                self.shadow(name, "");
            }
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
            if self.jump == Some(Jump::Return) {
                self.jump = None;
            }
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
            ("source" | ".", [path, ..]) => {
                if let Some(text) = self.file(path) {
                    self.text(&text);
                }
            }
            ("echo" | "printf" | "seq" | "cut" | "tr", _) | ("xargs", []) => {
                let output = words::filter(name, rest, input);
                self.output = self.spend_on(output);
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
            let is_last = index + 1 == names.len();
            let (field, after) = if is_last {
                (rest, "")
            } else {
                rest.split_once(is_separator).unwrap_or((rest, ""))
            };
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

        let is_inline =
            options.iter().any(|option| !option.starts_with("--") && option.contains('c'));
        let (text, parameters) = if is_inline {
            (Some(operand.clone()), parameters.get(1..).unwrap_or_default())
        } else {
            self.script.commands.push(operands.to_vec());
            let mut is_script = is_shell || operand.contains('/') || operand.ends_with(".sh");
            if !is_script {
                is_script = self.find_on_path(operand).is_some();
            }
            let text = if is_script { self.file(operand) } else { None };
            (text, parameters)
        };
        let Some(text) = text else { return };

        // A child process does not change the variables of its parent.
        let size = self.variables.iter().map(|(name, value)| name.len() + value.len()).sum();
        if self.spend(size) {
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
