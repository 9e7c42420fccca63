//! Parses the part of the shell language that init scripts use. Words keep their quotes, for
//! `script` to expand.

use std::rc::Rc;

/// How deep quotes, blocks and calls may nest.
pub const NESTING_MAX: usize = 40;
/// Longer operators come first.
const OPERATORS: [&str; 9] = ["&&", "||", ";;", ";", "&", "|", "(", ")", "\n"];
/// The token before the text of a here-document.
const HERE_DOCUMENT: &str = "<<";

/// A statement, and how it depends on the previous one.
pub struct Step {
    pub link: Link,
    pub statement: Statement,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Link {
    Sequence,
    And,
    Or,
    Pipe,
}

pub enum Statement {
    /// A command without its redirections, except `<<<`.
    Command(Vec<String>),
    Array {
        name: String,
        items: Vec<String>,
    },
    Group(Vec<Step>),
    If {
        condition: Vec<Step>,
        then: Vec<Step>,
        otherwise: Vec<Step>,
    },
    For {
        variable: String,
        items: Vec<String>,
        body: Vec<Step>,
    },
    /// The condition and body of a loop whose number of rounds is unknown.
    Loop(Vec<Step>),
    Function(String, Rc<Vec<Step>>),
    /// A `case` statement or a here-document, which is not interpreted.
    Opaque(String),
}

/// Returns `None` if the syntax is invalid or unsupported.
pub fn parse(text: &str) -> Option<Vec<Step>> {
    Parser { tokens: &tokens(text)?, depth: 0 }.block(&[])
}

/// Returns the end of the quote, escape or substitution that starts at `start`, or else of the byte
/// there.
pub fn construct_end(text: &[u8], start: usize, depth: usize) -> Option<usize> {
    if depth >= NESTING_MAX {
        return None;
    }

    let (mut position, closer) = match text.get(start..)? {
        [b'\\', _, ..] => return Some(start + 2),
        [quote @ (b'\'' | b'`'), rest @ ..] => {
            return Some(start + 2 + rest.iter().position(|byte| byte == quote)?);
        }
        [b'"', ..] => (start + 1, b'"'),
        [b'(', ..] => (start + 1, b')'),
        [b'$' | b'<', b'(', ..] => (start + 2, b')'),
        [b'$', b'{', ..] => (start + 2, b'}'),
        _ => return Some(start + 1),
    };
    loop {
        position = match *text.get(position)? {
            byte if byte == closer => return Some(position + 1),
            b'\'' | b'(' | b'<' if closer != b')' => position + 1,
            _ => construct_end(text, position, depth + 1)?,
        };
    }
}

fn tokens(mut text: &str) -> Option<Vec<&str>> {
    let mut tokens = Vec::new();
    let mut delimiters = Vec::<String>::new();
    let mut redirection = "";
    loop {
        text = text.trim_start_matches([' ', '\t']);
        let after_descriptor =
            text.trim_start_matches(|c: char| c.is_ascii_digit()).trim_start_matches('&');
        if text.is_empty() {
            return Some(tokens);
        } else if let Some(rest) = text.strip_prefix("\\\n") {
            text = rest;
        } else if text.starts_with('#') {
            text = &text[text.find('\n').unwrap_or(text.len())..];
        } else if after_descriptor.starts_with(['<', '>']) && !text.starts_with("<(") {
            let len =
                after_descriptor.bytes().take_while(|byte| b"<>&".contains(byte)).count().min(3);
            (redirection, text) = after_descriptor.split_at(len);
        } else if let Some(operator) = OPERATORS
            .into_iter()
            .find(|operator| text.starts_with(operator) && !text.starts_with("(("))
        {
            tokens.push(operator);
            text = &text[operator.len()..];
            if operator != "\n" {
                continue;
            }
            for delimiter in delimiters.drain(..) {
                let lines = text.split_inclusive('\n').take_while(|line| line.trim() != delimiter);
                let (body, rest) = text.split_at(lines.map(str::len).sum());
                tokens.extend([HERE_DOCUMENT, body]);
                text = rest.split_once('\n').map_or("", |(_, rest)| rest);
            }
        } else {
            let mut end = construct_end(text.as_bytes(), 0, 0)?;
            while text.as_bytes().get(end).is_some_and(|byte| !b" \t\n;&|()<>".contains(byte)) {
                end = construct_end(text.as_bytes(), end, 0)?;
            }
            let (word, rest) = text.split_at_checked(end)?;
            match std::mem::take(&mut redirection) {
                "" => tokens.push(word),
                "<<<" => tokens.extend(["<<<", word]),
                "<<" => {
                    delimiters.push(word.trim_start_matches('-').replace(['"', '\'', '\\'], ""))
                }
                _ => {}
            }
            text = rest;
        }
    }
}

struct Parser<'a> {
    tokens: &'a [&'a str],
    depth: usize,
}

impl<'a> Parser<'a> {
    fn next(&mut self) -> Option<&'a str> {
        self.tokens.split_off_first().copied()
    }

    fn accept(&mut self, token: &str) -> bool {
        let is_next = self.tokens.first() == Some(&token);
        if is_next {
            self.next();
        }
        is_next
    }

    fn words(&mut self) -> Vec<String> {
        let (words, rest) = self
            .tokens
            .split_at(self.tokens.iter().take_while(|token| !OPERATORS.contains(token)).count());
        self.tokens = rest;
        words.iter().map(|word| (*word).to_owned()).collect()
    }

    /// Parses statements up to one of `ends`, which stays unread, or up to the end of the text if
    /// there are none.
    fn block(&mut self, ends: &[&str]) -> Option<Vec<Step>> {
        let mut steps = Vec::new();
        let mut link = Link::Sequence;
        while let Some(&token) = self.tokens.first() {
            match token {
                _ if ends.contains(&token) => return Some(steps),
                "\n" | ";" | "&" => {}
                "&&" => link = Link::And,
                "||" => link = Link::Or,
                "|" => link = Link::Pipe,
                _ => {
                    steps.push(Step {
                        link: std::mem::replace(&mut link, Link::Sequence),
                        statement: self.statement()?,
                    });
                    continue;
                }
            }
            self.next();
        }
        ends.is_empty().then_some(steps)
    }

    /// Parses a block and the token that ends it.
    fn block_until(&mut self, end: &str) -> Option<Vec<Step>> {
        let steps = self.block(&[end])?;
        let is_closed = self.accept(end);
        is_closed.then_some(steps)
    }

    fn statement(&mut self) -> Option<Statement> {
        if self.depth + 1 >= NESTING_MAX {
            return None;
        }
        self.depth += 1;

        let statement = match self.next()? {
            "{" => Statement::Group(self.block_until("}")?),
            "(" => Statement::Group(self.block_until(")")?),
            "if" | "elif" => {
                let condition = self.block_until("then")?;
                let then = self.block(&["elif", "else", "fi"])?;
                let otherwise = if self.tokens.first() == Some(&"elif") {
                    vec![Step { link: Link::Sequence, statement: self.statement()? }]
                } else if self.next()? == "else" {
                    self.block_until("fi")?
                } else {
                    Vec::new()
                };
                Statement::If { condition, then, otherwise }
            }
            "while" | "until" => {
                let mut steps = self.block_until("do")?;
                steps.extend(self.block_until("done")?);
                Statement::Loop(steps)
            }
            "for" => {
                let variable = self.next()?.to_owned();
                let items =
                    if self.accept("in") { self.words() } else { vec!["\"$@\"".to_owned()] };
                self.block_until("do")?;
                let body = self.block_until("done")?;
                if variable.starts_with("((") {
                    Statement::Loop(body)
                } else {
                    Statement::For { variable, items, body }
                }
            }
            "case" => {
                let (inside, rest) =
                    self.tokens.split_at(self.tokens.iter().position(|token| *token == "esac")?);
                self.tokens = &rest[1..];
                Statement::Opaque(inside.join(" "))
            }
            HERE_DOCUMENT => Statement::Opaque(self.next()?.to_owned()),
            ")" | ";;" | "}" | "then" | "else" | "fi" | "do" | "done" => return None,
            first => self.command(first)?,
        };
        self.depth -= 1;
        Some(statement)
    }

    fn command(&mut self, first: &str) -> Option<Statement> {
        if first == "function" || self.tokens.starts_with(&["(", ")"]) && !first.ends_with('=') {
            let name = if first == "function" { self.next()? } else { first };
            while self.accept("(") || self.accept(")") || self.accept("\n") {}
            let body = vec![Step { link: Link::Sequence, statement: self.statement()? }];
            return Some(Statement::Function(name.to_owned(), Rc::new(body)));
        }

        let words: Vec<String> = std::iter::once(first.to_owned()).chain(self.words()).collect();
        let Some(name) = words.last()?.strip_suffix('=') else {
            return Some(Statement::Command(words));
        };
        if !self.accept("(") {
            return Some(Statement::Command(words));
        }

        let mut items = self.words();
        while self.accept("\n") {
            items.extend(self.words());
        }
        self.accept(")").then(|| Statement::Array { name: name.to_owned(), items })
    }
}
