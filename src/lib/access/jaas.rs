//! Login modules as `sasl.jaas.config` has them. Must never know whose setting that is.

use std::collections::BTreeMap;

use super::Password;
use super::scram::{Mechanism, is_same};

/// Kafka's login module for PLAIN.
pub const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

/// Those whom a broker's `PlainLoginModule` lets in, each by an option `user_NAME="PASSWORD"` (Kafka's `PlainServerCallbackHandler`).
#[derive(Debug)]
pub struct DeclaredUsers(BTreeMap<String, Password>);

impl DeclaredUsers {
    /// None where it is another module, or cannot be read. `username` and `password` are how a broker of Kafka's logs in at others, and
    /// declare nobody.
    pub fn read(jaas: &str) -> Option<DeclaredUsers> {
        let options = jaas_options(jaas).filter(|_| jaas.split_whitespace().next() == Some(PLAIN_MODULE))?;
        let user = |(name, password): (&str, String)| Some((name.strip_prefix("user_")?.to_owned(), Password::new(password)));
        Some(DeclaredUsers(options.into_iter().filter_map(user).collect()))
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether that is the user's password. The time that it takes does not tell how much of it is right.
    pub fn has(&self, user: &str, password: &Password) -> bool {
        let digest = |password: &Password| Mechanism::Sha256.mac(user.as_bytes(), password.reveal().as_bytes());
        self.0.get(user).is_some_and(|known| is_same(&digest(known), &digest(password)))
    }
}

/// The options of a login module, as Kafka's `JaasConfig` reads them: of each name the last that stands neither in quotes nor in a comment.
/// None where a quote is not closed.
pub fn jaas_options(mut text: &str) -> Option<BTreeMap<&str, String>> {
    let mut found = BTreeMap::new();
    while let Some((before, rest)) = text.split_once('=') {
        let comment = [("/*", "*/"), ("//", "\n")].into_iter().filter_map(|(begin, end)| Some((before.find(begin)?, end))).min();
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

/// The value with which `text` begins, with or without quotes, and what follows it.
fn option_value(text: &str) -> Option<(String, &str)> {
    let mut letters = text.chars();
    let Some(quote) = letters.next().filter(|quote| matches!(quote, '"' | '\'')) else {
        let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        return Some((word.trim_end_matches(';').to_owned(), rest));
    };
    let mut value = String::new();
    loop {
        match letters.next()? {
            '\\' => value.push(match letters.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                other => other,
            }),
            letter if letter == quote => return Some((value, letters.as_str())),
            letter => value.push(letter),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_options_for_users_declare_any() {
        let text = format!(r#"{PLAIN_MODULE} required username="a" password="p" user_b="q r" /* user_c="s" */ user_d=t;"#);
        let users = DeclaredUsers::read(&text).expect("the module");
        for (user, password, is_in) in [("a", "p", false), ("b", "q r", true), ("b", "q", false), ("c", "s", false), ("d", "t", true)] {
            assert_eq!(users.has(user, &Password::new(password)), is_in, "{user}");
        }
        assert!(DeclaredUsers::read(&text.replace("org.apache", "com.example")).is_none());
        assert!(DeclaredUsers::read(&format!("{PLAIN_MODULE} required user_a=\"p;")).is_none());
    }
}
