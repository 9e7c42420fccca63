//! What is wrong with a file of settings, in words that may be shown.

/// The error without the text that stood in the wrong place: `sasl.password=…` for `sasl.password: …` is one text.
pub fn problem(error: &serde_yaml::Error) -> String {
    let told = error.to_string();
    let around = told.split_once("invalid type: string \"").zip(told.rsplit_once("\", expected "));
    around.map_or_else(|| told.clone(), |((before, _), (_, expected))| format!("{before}found a text, expected {expected}"))
}
