//! Login modules as `sasl.jaas.config` has them. Must never know whose setting that is.

use std::collections::BTreeMap;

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
