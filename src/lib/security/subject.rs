//! Derives a user name from a client certificate: formats the subject as Java does (RFC 2253), then
//! applies the principal mapping rules.
//!
//! The certificate is not verified here.

use regex::Regex;
use x509_parser::asn1_rs::ToDer as _;
use x509_parser::prelude::{AttributeTypeAndValue, FromDer as _, X509Certificate, X509Name};

/// The attribute types that Java formats with a keyword, by object identifier.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// Returns the subject of a DER certificate, such as `CN=alice,O=example`, or `None` if it cannot
/// be parsed.
pub fn subject_of(certificate: &[u8]) -> Option<String> {
    format_name(X509Certificate::from_der(certificate).ok()?.1.subject())
}

fn format_name(name: &X509Name<'_>) -> Option<String> {
    let components = name.iter().map(|component| {
        Some(component.iter().map(format_attribute).collect::<Option<Vec<_>>>()?.join("+"))
    });
    let mut components: Vec<String> = components.collect::<Option<_>>()?;
    // RFC 2253 lists the most specific component first.
    components.reverse();
    Some(components.join(","))
}

fn format_attribute(name: &AttributeTypeAndValue<'_>) -> Option<String> {
    let kind = format_oid(name.attr_type().as_bytes());
    let keyword = KEYWORDS.iter().find(|(number, _)| *number == kind).map(|(_, keyword)| *keyword);
    Some(match keyword.zip(str::from_utf8(name.as_slice()).ok()) {
        Some((keyword, text)) => format!("{keyword}={}", escaped(text)),
        None => format!("{kind}=#{}", hex::encode(name.attr_value().to_der_vec().ok()?)),
    })
}

/// Formats an object identifier in dotted notation. Each byte holds seven bits, and the first two
/// arcs share one number. The crate's own formatting is wrong from 2.40 upwards.
fn format_oid(kind: &[u8]) -> String {
    let mut parts = Vec::new();
    let mut part = 0_u128;
    for byte in kind {
        part = part << 7 | u128::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            if parts.is_empty() {
                let first = (part / 40).min(2);
                parts.extend([first, part - first * 40]);
            } else {
                parts.push(part);
            }
            part = 0;
        }
    }
    parts.iter().map(u128::to_string).collect::<Vec<_>>().join(".")
}

fn escaped(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for (at, character) in text.char_indices() {
        let is_edge = at == 0 || at + character.len_utf8() == text.len();
        if matches!(character, ',' | '=' | '+' | '<' | '>' | '#' | ';' | '"' | '\\')
            || (character == ' ' && is_edge)
        {
            shown.push('\\');
        }
        match character {
            '\0' => shown.push_str("\\00"),
            character => shown.push(character),
        }
    }
    shown
}

/// The rules of `ssl.principal.mapping.rules`, which map a subject to a user name. The first
/// matching rule applies.
#[derive(Clone, Debug)]
pub struct SubjectRules(Vec<SubjectRule>);

#[derive(Clone, Debug)]
enum SubjectRule {
    /// Uses the entire subject.
    Default,
    /// A pattern, its replacement, and `L` or `U` to convert the case of the result.
    Replace(Regex, String, Option<char>),
}

/// A syntax error in the mapping rules.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid rule '{given}': expected DEFAULT or RULE:pattern/replacement/, optionally followed \
     by L (lower case) or U (upper case)"
)]
pub struct SubjectRuleError {
    /// The input from the invalid rule onwards.
    pub given: String,
}

impl SubjectRules {
    /// Parses comma-separated rules. A rule may itself contain commas.
    pub fn read(text: &str) -> Result<SubjectRules, SubjectRuleError> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            let invalid = || SubjectRuleError { given: rest.to_owned() };
            let (rule, after) = match rest.strip_prefix("DEFAULT") {
                Some(after) => (SubjectRule::Default, after),
                None => parse_replace_rule(rest.strip_prefix("RULE:").ok_or_else(invalid)?)
                    .ok_or_else(invalid)?,
            };
            rules.push(rule);
            let after = after.trim_start();
            rest = match after.strip_prefix(',') {
                Some(next) => next.trim_start(),
                None if after.is_empty() => after,
                None => return Err(invalid()),
            };
        }
        Ok(SubjectRules(rules))
    }

    /// Returns the user name for a subject, or `None` if no rule matches.
    pub fn user_of(&self, subject: &str) -> Option<String> {
        self.0.iter().find_map(|rule| match rule {
            SubjectRule::Default => Some(subject.to_owned()),
            SubjectRule::Replace(pattern, replacement, case) => {
                let found = pattern.captures(subject)?;
                let mut result = String::new();
                found.expand(replacement, &mut result);
                Some(match case {
                    Some('L') => result.to_lowercase(),
                    Some(_) => result.to_uppercase(),
                    None => result,
                })
            }
        })
    }
}

/// Parses `pattern/replacement/` with an optional `L` or `U`, and returns the rule with the
/// remaining text.
fn parse_replace_rule(text: &str) -> Option<(SubjectRule, &str)> {
    let (pattern, rest) = until_slash(text)?;
    let (replacement, rest) = until_slash(rest)?;
    let case = rest.chars().next().filter(|case| matches!(case, 'L' | 'U'));
    let pattern = Regex::new(&format!("^(?:{pattern})$")).ok()?;
    let replacement = convert_replacement(replacement, &pattern)?;
    Some((
        SubjectRule::Replace(pattern, replacement, case),
        rest.get(case.map_or(0, char::len_utf8)..)?,
    ))
}

/// Splits `text` at the first unescaped slash.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    for (at, character) in text.char_indices() {
        if character == '/' && !is_escaped {
            return Some((&text[..at], &text[at + 1..]));
        }
        is_escaped = character == '\\' && !is_escaped;
    }
    None
}

/// Converts a replacement from Java's syntax (`Matcher.appendReplacement`) to that of [`Regex`].
/// Returns `None` if a `$` is followed by neither a number nor a known group name.
///
/// As in Kafka's `SslPrincipalMapper`, a number without a matching group is literal text.
fn convert_replacement(java: &str, pattern: &Regex) -> Option<String> {
    let mut result = String::new();
    let mut chars = java.chars();
    while let Some(character) = chars.next() {
        let rest = chars.as_str();
        let group = match character {
            '$' if rest.starts_with('{') => {
                let (name, after) = rest.get(1..)?.split_once('}')?;
                Some((pattern.capture_names().position(|known| known == Some(name))?, after))
            }
            '$' => {
                let digits_len = Some(rest.bytes().take_while(u8::is_ascii_digit).count())
                    .filter(|len| *len > 0)?;
                // Take the longest run of digits that is a group number.
                let mut numbers = (1..=digits_len)
                    .rev()
                    .filter_map(|len| Some((rest.get(..len)?.parse().ok()?, rest.get(len..)?)));
                numbers.find(|(number, _)| *number < pattern.captures_len())
            }
            _ => None,
        };

        if let Some((number, after)) = group {
            result.extend(["${", &number.to_string(), "}"]);
            chars = after.chars();
            continue;
        }
        let literal = if character == '\\' { chars.next()? } else { character };
        match literal {
            '$' => result.push_str("$$"),
            literal => result.push(literal),
        }
    }
    Some(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Encodes a subject in DER, with one attribute per component.
    fn subject(names: &[(&[u8], &str)]) -> Vec<u8> {
        let one = |tag: u8, content: &[u8]| {
            [&[tag, u8::try_from(content.len()).expect("short")], content].concat()
        };
        let name = |(kind, text): &(&[u8], &str)| {
            one(0x31, &one(0x30, &[one(6, kind), one(12, text.as_bytes())].concat()))
        };
        one(0x30, &names.iter().flat_map(name).collect::<Vec<u8>>())
    }

    #[test]
    fn subjects_are_formatted_like_java() {
        let (common, organization, mail): (&[u8], &[u8], &[u8]) =
            (&[0x55, 4, 3], &[0x55, 4, 10], &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 1]);
        let check = |names: &[(&[u8], &str)], shown: &str| {
            assert_eq!(
                format_name(&X509Name::from_der(&subject(names)).expect("a name").1).as_deref(),
                Some(shown)
            );
        };
        check(&[(common, "client")], "CN=client");
        check(&[(organization, "A, B"), (common, " x")], "CN=\\ x,O=A\\, B");
        check(&[(common, "svc=a#b\0")], "CN=svc\\=a\\#b\\00");
        check(&[(mail, "a@b")], "1.2.840.113549.1.9.1=#0c03614062");
        check(&[(&[0x88, 0x37, 1], "x")], "2.999.1=#0c0178");
        assert_eq!(subject_of(&subject(&[(common, "client")])), None, "a name is no certificate");
    }

    #[test]
    fn rules_map_subjects_to_users() {
        let check = |rules: &str, subject: &str, user: Option<&str>| {
            assert_eq!(
                SubjectRules::read(rules).expect(rules).user_of(subject).as_deref(),
                user,
                "{rules}"
            );
        };
        let rules =
            "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/, RULE:^CN=(.*?),OU=(.*?)$/$1@$2/L, DEFAULT";
        check(rules, "CN=kafka,OU=ServiceUsers,O=x", Some("kafka"));
        check(rules, "CN=Ann,OU=Admin", Some("ann@admin"));
        check(rules, "CN=x", Some("CN=x"));
        check("RULE:CN=(.*)/$1/U", "CN=x", Some("X"));
        check("RULE:CN=(.*)/$1/", "O=x", None);
        check("DEFAULT", "CN=a/b", Some("CN=a/b"));
        check("RULE:CN=(?<user>[^,]+).*/${user}/", "CN=ann,O=x", Some("ann"));
        check(r"RULE:CN=(.*),O=(.*)/$1\/$2\$/", "CN=a,O=b", Some("a/b$"));
        check("RULE:CN=(.*)/$10_$1x$2/", "CN=a", Some("a0_ax$2"));
        check("RULE:(.)(.)(.)(.)(.)(.)(.)(.)(.)(.)/$10/", "CN=abcdefg", Some("g"));
        for invalid in
            ["RULE:(a)/${user}/", "RULE:(a)/$/", "CN=x", "RULE:a/b", "RULE:(/b/", "DEFAULT DEFAULT"]
        {
            assert!(SubjectRules::read(invalid).is_err(), "{invalid}");
        }
    }
}
