//! Finds a listener's PLAIN users in a JAAS login configuration file.

use regex::Regex;

/// Kafka's login module for PLAIN.
pub const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
/// Modules of other mechanisms. They declare no users.
const OTHER_MODULES: [&str; 3] = [
    "org.apache.kafka.common.security.scram.ScramLoginModule",
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
    "com.sun.security.auth.module.Krb5LoginModule",
];
/// A quoted string, a comment, a word, or any other character.
const TOKEN: &str =
    r#""(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|/\*(?s:.*?)\*/|//.*|[^\s{};="'/]+|\S"#;

/// Returns the `sasl.jaas.config` for PLAIN on a listener, from the section `LISTENER.KafkaServer`
/// or else `KafkaServer`. Errors never quote the file.
pub fn plain_module(text: &str, listener: &str) -> Result<String, &'static str> {
    const SYNTAX: &str =
        "expected sections such as KafkaServer { MODULE required NAME=\"VALUE\"; };";
    let pattern = Regex::new(TOKEN).expect("the pattern is valid");
    let is_comment = |token: &str| token.starts_with("//") || token.starts_with("/*");
    let tokens: Vec<&str> = pattern
        .find_iter(text)
        .map(|token| token.as_str())
        .filter(|token| !is_comment(token))
        .collect();
    if tokens.iter().any(|token| ["\"", "'", "/"].contains(token)) {
        return Err("a quote or comment is not closed, or a path is not in quotes");
    }

    let mut sections = std::collections::BTreeMap::new();
    let mut rest = &tokens[..];
    while !rest.is_empty() {
        let end = rest.iter().position(|token| *token == "}").ok_or(SYNTAX)?;
        let ([name, "{", body @ ..], ["}", ";", next @ ..]) = rest.split_at(end) else {
            return Err(SYNTAX);
        };
        if sections.insert(name.trim_matches('"'), body).is_some() {
            return Err("two sections have the same name");
        }
        rest = next;
    }

    let own = format!("{listener}.KafkaServer");
    let body = sections
        .get(own.as_str())
        .or(sections.get("KafkaServer"))
        .ok_or("there is no KafkaServer section")?;
    let mut modules = body
        .split_inclusive(|token| *token == ";")
        .filter(|module| !OTHER_MODULES.contains(&module[0]));
    match (modules.next(), modules.next()) {
        // As in Kafka, nobody can then authenticate with PLAIN.
        (None, _) => Ok(format!("{PLAIN_MODULE} required;")),
        // Unexpanded, the reference would be a guessable password.
        (Some(module), _) if module.iter().any(|token| token.contains("${")) => {
            Err("${…} system properties are not supported")
        }
        (Some(module @ [PLAIN_MODULE, ..]), None) => Ok(module.join(" ")),
        (Some(_), _) => {
            Err("KafkaServer has a custom login module, or more than one PlainLoginModule")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sections_comments_and_errors() {
        for (text, expected) in [
            (
                "Client{x required;}; KafkaServer{@ required user_a=\"};//\";};",
                "@ required user_a = \"};//\" ;",
            ),
            ("KafkaServer{@ required // user_a=\"1\"\n/* user_b=\n\"2\" */;};", "@ required ;"),
            (
                "KafkaServer{@ required user_a=x;}; out.KafkaServer{@ required user_b=y;};",
                "@ required user_b = y ;",
            ),
            (
                "KafkaServer{org.apache.kafka.common.security.scram.ScramLoginModule required;};",
                "@ required;",
            ),
            ("KafkaServer{@ required; my.Ldap required;};", "KafkaServer has a custom"),
            ("KafkaServer{@ required user_a=\"${pw}\";};", "${…} system"),
            ("KafkaServer{@ required user_a=\"x;};", "a quote"),
            ("KafkaServer{}; KafkaServer{};", "two sections"),
            ("KafkaServer{@ required;", "expected sections"),
            ("", "there is no"),
        ] {
            let got = plain_module(&text.replace('@', PLAIN_MODULE), "out")
                .unwrap_or_else(str::to_owned)
                .replace(PLAIN_MODULE, "@");
            assert!(got.starts_with(expected), "{text}: {got}");
        }
    }
}
