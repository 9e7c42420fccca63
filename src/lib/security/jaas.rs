//! Parses the login module in `sasl.jaas.config`.

use std::collections::BTreeMap;
use std::str::Chars;

use super::Password;
use super::scram::{Mechanism, constant_time_eq};

/// Kafka's login module for PLAIN.
pub const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

/// The users that a broker's `PlainLoginModule` declares with `user_NAME="PASSWORD"` options
/// (Kafka's `PlainServerCallbackHandler`).
#[derive(Debug)]
pub struct DeclaredUsers(BTreeMap<String, Password>);

impl DeclaredUsers {
    /// Parses a JAAS config. Returns `None` unless it is exactly one well-formed
    /// `PlainLoginModule`.
    ///
    /// Parsing is strict, because a lenient parser could truncate a password or accept a user that
    /// was commented out. The `username` and `password` options are a Kafka broker's own client
    /// credentials, and declare no user.
    pub fn read(jaas: &str) -> Option<DeclaredUsers> {
        let tokens = tokens(jaas)?;
        let [Token::Text(module), Token::Text(flag), options @ .., Token::Semicolon] = &tokens[..]
        else {
            return None;
        };
        let mut users = BTreeMap::new();
        for option in options.chunks(3) {
            let [Token::Text(name), Token::Equals, Token::Text(password)] = option else {
                return None;
            };
            if let Some(user) = name.strip_prefix("user_") {
                users.insert(user.to_owned(), Password::new(password));
            }
        }
        let is_flag = ["required", "requisite", "sufficient", "optional"]
            .iter()
            .any(|known| known.eq_ignore_ascii_case(flag));
        (module == PLAIN_MODULE && is_flag).then_some(DeclaredUsers(users))
    }

    /// Returns whether no users are declared.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether `password` is the user's password. It compares MACs in constant time, which
    /// also hides the password's length.
    pub fn has(&self, user: &str, password: &Password) -> bool {
        let digest = |password: &Password| {
            Mechanism::Sha256.mac(user.as_bytes(), password.reveal().as_bytes())
        };
        self.0.get(user).is_some_and(|known| constant_time_eq(&digest(known), &digest(password)))
    }
}

enum Token {
    /// A word or a quoted string.
    Text(String),
    Equals,
    Semicolon,
}

/// Tokenizes like the `StreamTokenizer` in Kafka's `JaasConfig`, in which a single slash starts a
/// comment. Returns `None` at an unexpected character.
fn tokens(mut text: &str) -> Option<Vec<Token>> {
    let is_word_char = |character: char| character.is_alphanumeric() || "._-$".contains(character);
    let mut found = Vec::new();
    while let Some(first) = text.chars().next() {
        let after = &text[first.len_utf8()..];
        let (token, rest) = match first {
            '=' => (Some(Token::Equals), after),
            ';' => (Some(Token::Semicolon), after),
            '/' if after.starts_with('*') => (None, after[1..].split_once("*/")?.1),
            '/' => (None, after.split_once(['\n', '\r']).map_or("", |(_, rest)| rest)),
            '"' | '\'' => {
                option_value(text).map(|(value, rest)| (Some(Token::Text(value)), rest))?
            }
            _ if first.is_ascii_whitespace() => (None, after),
            _ if is_word_char(first) => {
                let (word, rest) = text.split_at(
                    text.find(|character| !is_word_char(character)).unwrap_or(text.len()),
                );
                (Some(Token::Text(word.to_owned())), rest)
            }
            _ => return None,
        };
        found.extend(token);
        text = rest;
    }
    Some(found)
}

/// Leniently parses the options of a client's login module, even if Kafka would reject it.
///
/// Comments are skipped, and the last value of an option wins. Returns `None` if a quote is not
/// closed.
pub fn jaas_options(mut text: &str) -> Option<BTreeMap<&str, String>> {
    let mut found = BTreeMap::new();
    while let Some((before, rest)) = text.split_once('=') {
        let comment = [("/*", "*/"), ("//", "\n")]
            .into_iter()
            .filter_map(|(begin, end)| Some((before.find(begin)?, end)))
            .min();
        if let Some((at, end)) = comment {
            text = text[at + 2..].split_once(end).map_or("", |(_, rest)| rest);
            continue;
        }
        let (value, rest) = option_value(rest.trim_start())?;
        found.insert(before.split_whitespace().next_back().unwrap_or_default(), value);
        text = rest;
    }
    Some(found)
}

/// Parses the quoted or unquoted value at the start of `text`, and returns it with the remaining
/// text.
fn option_value(text: &str) -> Option<(String, &str)> {
    let mut chars = text.chars();
    let Some(quote) = chars.next().filter(|quote| matches!(quote, '"' | '\'')) else {
        let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        return Some((word.trim_end_matches(';').to_owned(), rest));
    };
    let mut value = String::new();
    loop {
        match chars.next()? {
            '\\' => value.push(match chars.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'a' => '\x07',
                'b' => '\x08',
                'f' => '\x0c',
                'v' => '\x0b',
                first @ '0'..='7' => octal(first, &mut chars)?,
                other => other,
            }),
            character if character == quote => return Some((value, chars.as_str())),
            character => value.push(character),
        }
    }
}

/// Parses an octal escape of up to three digits. The largest is `\377`, which is 255.
fn octal(first: char, chars: &mut Chars<'_>) -> Option<char> {
    let more_count = chars
        .clone()
        .take(if first <= '3' { 2 } else { 1 })
        .take_while(|character| character.is_digit(8))
        .count();
    let digits: String = [first].into_iter().chain(chars.take(more_count)).collect();
    u8::from_str_radix(&digits, 8).ok().map(char::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each kind of input was checked against `JaasContext.loadServerContext` of Kafka 4.3.1.
    #[test]
    fn users_are_parsed_like_kafka_or_rejected() {
        for (options, expected) in [
            (
                r#"username="a" password="p" user_b="q r" /* user_c="s" */ user_d=t;"#,
                Some("b=q r d=t"),
            ),
            ("user_a='p'\n / user_old='q'\n user_b = /*c*/ 'r' ; // end", Some("a=p b=r")),
            (
                r#""user_a@x.com"="p\101\b\"" user_b.c-d="q"user_e="";"#,
                Some("a@x.com=pA\x08\" b.c-d=q e="),
            ),
            (";", Some("")),
            (r#"user_a="p" # user_old="q";"#, None),
            ("user_a=my long phrase;", None),
            (r#"user_a="ab"cd";"#, None),
            (r#"user_a= user_b="q";"#, None),
            (r#"user_a="p"; user_b="q";"#, None),
            (r#"user_a="p""#, None),
        ] {
            let shown = |users: DeclaredUsers| {
                users
                    .0
                    .iter()
                    .map(|(user, password)| format!("{user}={}", password.reveal()))
                    .collect()
            };
            let read: Option<Vec<String>> =
                DeclaredUsers::read(&format!("{PLAIN_MODULE} required {options}")).map(shown);
            assert_eq!(read.map(|users| users.join(" ")).as_deref(), expected, "{options}");
        }
        assert!(DeclaredUsers::read(&format!("{PLAIN_MODULE} bogus;")).is_none());
        assert!(DeclaredUsers::read("com.example.PlainLoginModule required;").is_none());
    }
}
