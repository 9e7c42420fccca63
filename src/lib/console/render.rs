//! Renders the embedded templates, which escape every value, and builds responses.

use std::sync::LazyLock;

use axum::http::{HeaderMap, header};
use axum::response::{Html, IntoResponse, Response};
use minijinja::{AutoEscape, Environment};
use serde_json::{Value, json};

use super::error::{PageError, Result};
use super::request::{PageRequest, encode, root_of};
use super::table::LIST_PARAMS;
use crate::tools::admin::lag_age::format_age;
use crate::types::visible;

/// Shown in place of a number that is not known.
const UNKNOWN: &str = "–";

macro_rules! templates {
    ($($name:ident)*) => {
        &[$((
            stringify!($name),
            include_str!(concat!("templates/", stringify!($name), ".html")),
        )),*]
    };
}

const TEMPLATES: &[(&str, &str)] = templates!(
    document layout outage ui error rejection cluster topics topic_create topic_layout topic_partitions
    topic_consumers topic_manage records record_search record_rows record produce redrive groups
    group_table group group_reset schemas subject schema_register broker_layout configs config users
    user acls acl_add
);

static ENVIRONMENT: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut environment = Environment::new();
    environment.set_auto_escape_callback(|_| AutoEscape::Html);
    environment.set_loader(|name| {
        Ok(TEMPLATES
            .iter()
            .find(|(known, _)| *known == name)
            .map(|(_, source)| (*source).to_owned()))
    });
    environment
        .add_filter("number", |number: Option<i64>| number.map_or(UNKNOWN.to_owned(), grouped));
    environment.add_filter("age", |ms: Option<u64>| ms.map_or(UNKNOWN.to_owned(), format_age));
    environment.add_filter("size", |bytes: Option<f64>| bytes.map_or(UNKNOWN.to_owned(), size));
    environment
        .add_filter("compact", |number: Option<f64>| number.map_or(UNKNOWN.to_owned(), compact));
    environment.add_filter("count_of", |count: i64, noun: &str| {
        format!("{} {noun}{}", grouped(count), if count == 1 { "" } else { "s" })
    });
    environment.add_filter("visible", |text: Option<&str>| visible(text.unwrap_or_default()));
    environment.add_filter("encode", |text: Option<&str>| encode(text.unwrap_or_default()));
    environment
});

pub fn fragment(template: &str, context: &Value) -> Result<String> {
    ENVIRONMENT
        .get_template(template)
        .and_then(|template| template.render(minijinja::value::Serde(context)))
        .map_err(PageError::internal)
}

pub fn page(request: &PageRequest, template: &str, context: Value) -> Result<Response> {
    Ok(Html(html(request, template, context)?).into_response())
}

/// Renders a page. `context` is an object, to which the values of the layout are added.
pub fn html(request: &PageRequest, template: &str, mut context: Value) -> Result<String> {
    let config = &request.console.config;
    context["params"] = request.params_json();
    context["root"] =
        json!(root_of(&request.path, config.public_url.as_ref().map(|url| url.prefix.as_str())));
    context["outage"] = json!(super::outage::known(&request.console));
    context["console"] = json!({
        "list_query": request.query(LIST_PARAMS),
        "template": template,
        "section": request.path.split('/').nth(1),
        "local": config.local.as_ref().map(|home| home.name()),
        "faults": super::topology::request_faults(&request.console),
        "brokers": config.client.bootstrap_servers,
        "user": request.console.user(),
        "controls_nodes": request.console.controls_nodes(),
        "writable": !config.client.read_only,
        "registers_schemas": !config.client.read_only && config.registry.as_ref().is_some_and(|it| !it.is_glue()),
        "refresh_ms": request.console.history.period().as_millis() as u64,
        "version": env!("CARGO_PKG_VERSION"),
    });
    fragment(template, &context)
}

pub fn error(request: &PageRequest, headers: &HeaderMap, error: &PageError) -> Response {
    error_response(headers, error, &|| page(request, "error", error.json()))
}

/// Renders an error for a request that the guard rejected. It reveals nothing about the cluster.
/// `form` names the credentials to ask for.
pub fn rejection(
    root: &str,
    headers: &HeaderMap,
    error: &PageError,
    form: Option<&str>,
) -> Response {
    let mut context = error.json();
    context["root"] = json!(root);
    context["form"] = json!(form);
    error_response(headers, error, &|| Ok(Html(fragment("rejection", &context)?).into_response()))
}

fn error_response(
    headers: &HeaderMap,
    error: &PageError,
    html: &dyn Fn() -> Result<Response>,
) -> Response {
    let wants_json = headers.get(header::ACCEPT).is_some_and(|accept| accept == "application/json");
    let page = if wants_json { None } else { html().ok() };
    (error.status, page.unwrap_or_else(|| json(&error.json()))).into_response()
}

pub fn json(value: &Value) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], value.to_string()).into_response()
}

/// The response to a form that has made its change. `location` is the path of the next page,
/// without any prefix.
pub fn done(message: String, location: String) -> Result<Response> {
    Ok(json(&json!({ "message": message, "location": location })))
}

/// The response to a form whose page stays open.
pub fn message(message: String) -> Result<Response> {
    Ok(json(&json!({ "message": message })))
}

/// Returns the response that asks before a change, unless the user has agreed to exactly this
/// question. If its text has changed while the dialog was open, the user is asked again.
pub fn unless_confirmed(request: &PageRequest, question: &str) -> Option<Response> {
    let state = digest(question);
    match request.text("confirmed") {
        "" => Some(confirm(question, &state)),
        given if given == state => None,
        _ => Some(confirm(&format!("This has changed since you agreed.\n\n{question}"), &state)),
    }
}

/// Asks before a change. If the user agrees, the form is sent again with `state`, which must not be
/// empty, as `confirmed`. The handler must then change no more than `state` describes.
pub fn confirm(question: &str, state: &str) -> Response {
    json(&json!({ "confirm": question, "state": state }))
}

/// Hashes text that a page shows, to detect a change when its form returns.
pub fn digest(text: &str) -> String {
    hex::encode(<sha2::Sha256 as sha2::Digest>::digest(text))
}

/// The response to a form that was sent with `preview`, which changes nothing.
pub fn preview(command: impl ToString) -> Result<Response> {
    Ok(json(&json!({ "command": command.to_string() })))
}

pub fn download(file_name: &str, body: axum::body::Body) -> Response {
    let disposition = format!("attachment; filename=\"{file_name}\"");
    (
        [
            (header::CONTENT_TYPE, "application/octet-stream"),
            (header::CONTENT_DISPOSITION, &disposition),
        ],
        body,
    )
        .into_response()
}

/// Formats an integer with thousands separators.
fn grouped(number: i64) -> String {
    let digits = number.unsigned_abs().to_string();
    let groups: Vec<_> = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect();
    format!("{}{}", if number < 0 { "-" } else { "" }, groups.join(","))
}

pub fn size(bytes: f64) -> String {
    scaled(bytes, [" B", " kB", " MB", " GB", " TB"])
}

pub fn compact(number: f64) -> String {
    scaled(number, ["", "k", "M", "G", "T"])
}

fn scaled(mut number: f64, units: [&str; 5]) -> String {
    let mut unit = 0;
    while number >= 999.5 && unit + 1 < units.len() {
        number /= 1000.0;
        unit += 1;
    }
    let decimals = usize::from(number < 100.0);
    format!("{}{}", format!("{number:.decimals$}").trim_end_matches(".0"), units[unit])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers() {
        assert_eq!(
            [0, 999, -1000, i64::MAX].map(grouped),
            ["0", "999", "-1,000", "9,223,372,036,854,775,807"]
        );
        assert_eq!(
            [0.0, 100.0, 999.9, 12_340.0, 2e15].map(size),
            ["0 B", "100 B", "1 kB", "12.3 kB", "2000 TB"]
        );
    }
}
