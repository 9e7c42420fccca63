//! Handlers for `/config` and `/mode`. A subject inherits both from its context and then from the
//! global scope.

use serde_json::{Value, json};

use super::error::{ApiResult, Code};
use super::record::{Key, Record, Setting};
use super::request::{Reply, Request, check_subject};
use super::state::State;
use crate::client::AclOperation;
use crate::registry::model::{COMPATIBILITY_LEVELS, qualify, split_context};

pub const LEVEL: &str = "compatibilityLevel";
pub const POLICY: &str = "compatibilityPolicy";
/// The fields of a stored config or mode that describe the record itself.
const RECORD_FIELDS: [&str; 3] = ["subject", "offset", "ts"];
const MODES: [&str; 4] = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];

/// Returns the config or mode in effect for `scope`.
pub fn effective(state: &State, setting: Setting, scope: &str) -> Value {
    let mut result = match setting {
        Setting::Config => json!({ LEVEL: state.default_level.unwrap_or("BACKWARD") }),
        Setting::Mode => json!({ "mode": "READWRITE" }),
    };
    for scope in [":.__GLOBAL:", "", &qualify(split_context(scope).0, ""), scope] {
        if result["mode"] == "READONLY_OVERRIDE" {
            break;
        }
        copy_fields(state.setting(setting, scope), &mut result);
    }
    result
}

/// Fails if the mode of `scope` allows no changes.
pub fn check_writable(state: &State, scope: &str) -> ApiResult<()> {
    match effective(state, Setting::Mode, scope)["mode"].as_str().unwrap_or_default() {
        "READWRITE" | "IMPORT" => Ok(()),
        mode if scope.is_empty() => Err(Code::NotPermitted
            .with(format!("the registry is in {mode} mode; change it with PUT /mode"))),
        mode => Err(Code::NotPermitted
            .with(format!("subject '{scope}' is in {mode} mode; change it with PUT /mode"))),
    }
}

pub fn get_config(state: &State, request: &Request) -> ApiResult<Reply> {
    Reply::json(get(state, request, Setting::Config, Code::ConfigNotFound)?)
}

pub fn get_mode(state: &State, request: &Request) -> ApiResult<Reply> {
    Reply::json(get(state, request, Setting::Mode, Code::ModeNotFound)?)
}

/// A key that is missing keeps its value, and null removes it.
pub fn put_config(state: &State, request: &Request) -> ApiResult<Reply> {
    let scope = request.scope();
    check_writable(state, &scope)?;

    let mut config = json!({});
    let mut accepted = json!({});
    copy_fields(state.setting(Setting::Config, &scope), &mut config);
    // Some clients use one type for requests and responses, so they send the level under both of
    // its names.
    for (field, value) in request
        .body
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(field, value)| *field != LEVEL || !value.is_null())
    {
        let key = if field == "compatibility" { LEVEL } else { field };
        config[key] = if value.is_null() { Value::Null } else { checked_config(key, value)? };
        accepted[if key == LEVEL { "compatibility" } else { key }] = config[key].clone();
    }
    if accepted == json!({}) {
        return Err(Code::InvalidCompatibility
            .with("the request sets no key; to set the level, use 'compatibility'"));
    }

    let mut stored = json!({});
    copy_fields(Some(&config), &mut stored);
    put(Setting::Config, scope, stored, accepted)
}

/// Describes the configs that another registry has stored and that this one does not apply.
pub fn ignored_configs(state: &State) -> Vec<String> {
    let mut ignored = Vec::new();
    for (scope, config) in state.configs() {
        let entries = config
            .as_object()
            .into_iter()
            .flatten()
            .filter(|(key, value)| !value.is_null() && !RECORD_FIELDS.contains(&key.as_str()));
        for (key, value) in entries.filter(|(key, value)| checked_config(key, value).is_err()) {
            ignored.push(format!("{key}={value} in /config/{scope}"));
        }
    }
    ignored
}

pub fn put_mode(state: &State, request: &Request) -> ApiResult<Reply> {
    let scope = request.scope();
    let mode = one_of(&request.body["mode"], &MODES, Code::InvalidMode)?;
    if mode == "IMPORT" {
        // An import chooses ids, which all subjects of the context share.
        request.require(AclOperation::Alter, "")?;
    }
    let starts_import = mode == "IMPORT" && effective(state, Setting::Mode, &scope)["mode"] != mode;
    if starts_import
        && !request.flag("force")
        && state.in_scope(&scope).any(|stored| !stored.deleted)
    {
        return Err(Code::NotPermitted.with(
            "cannot switch to IMPORT mode because schemas exist; add ?force=true to import anyway",
        ));
    }
    put(Setting::Mode, scope, json!({ "mode": mode }), json!({ "mode": mode }))
}

pub fn delete_config(state: &State, request: &Request) -> ApiResult<Reply> {
    check_writable(state, &request.scope())?;
    delete(state, request, Setting::Config)
}

pub fn delete_mode(state: &State, request: &Request) -> ApiResult<Reply> {
    delete(state, request, Setting::Mode)
}

/// Returns the record that removes a setting, if it is set.
pub fn tombstone(state: &State, setting: Setting, scope: &str) -> Option<Record> {
    state
        .setting(setting, scope)
        .map(|_| Record::new(Key::Setting(setting, scope.to_owned()), None))
}

fn get(state: &State, request: &Request, setting: Setting, if_unset: Code) -> ApiResult<Value> {
    let scope = request.scope();
    if request.param("subject").is_empty() || request.flag("defaultToGlobal") {
        return Ok(effective(state, setting, &scope));
    }
    let own = state.setting(setting, &scope).ok_or_else(|| {
        if_unset.with(format!("subject '{scope}' does not override the global setting"))
    })?;
    let mut result = if setting == Setting::Config {
        json!({ LEVEL: effective(state, setting, &scope)[LEVEL] })
    } else {
        json!({})
    };
    copy_fields(Some(own), &mut result);
    Ok(result)
}

fn put(setting: Setting, scope: String, mut value: Value, response: Value) -> ApiResult<Reply> {
    check_subject(&scope)?;
    if !scope.is_empty() {
        value["subject"] = json!(scope);
    }
    Reply::after(vec![Record::new(Key::Setting(setting, scope), Some(value))], response)
}

fn delete(state: &State, request: &Request, setting: Setting) -> ApiResult<Reply> {
    let mut previous = get(state, request, setting, Code::SubjectNotFound)?;
    let target = state.alias_target(&request.scope());
    if target.is_some_and(|target| !request.may_read(&target))
        && let Some(fields) = previous.as_object_mut()
    {
        fields.remove("alias");
    }
    Reply::after(tombstone(state, setting, &request.scope()).into_iter().collect(), previous)
}

/// Leaves out nulls, and the fields that describe the record itself.
fn copy_fields(stored: Option<&Value>, target: &mut Value) {
    for (field, value) in stored.and_then(Value::as_object).into_iter().flatten() {
        if !value.is_null() && !RECORD_FIELDS.contains(&field.as_str()) {
            target[field] = value.clone();
        }
    }
}

/// Returns the value to store. Fails for a config that the registry would not apply.
fn checked_config(key: &str, value: &Value) -> ApiResult<Value> {
    let unsupported = |reason: String| Err(Code::InvalidCompatibility.with(reason));
    let (is_valid, expected) = match key {
        LEVEL => {
            return one_of(value, &COMPATIBILITY_LEVELS, Code::InvalidCompatibility)
                .map(Value::from);
        }
        POLICY => {
            return one_of(value, &["STRICT", "LENIENT"], Code::InvalidCompatibility)
                .map(Value::from);
        }
        "validateRules" if value == true => {
            return unsupported(
                "'validateRules' must be false: klog does not validate rules".to_owned(),
            );
        }
        "alias" | "compatibilityGroup" => (value.is_string(), "a string"),
        "normalize" | "validateFields" | "validateNewSchemas" | "validateRules" => {
            (value.is_boolean(), "a boolean")
        }
        "defaultMetadata" | "overrideMetadata" | "defaultRuleSet" | "overrideRuleSet" => {
            (value.is_object(), "an object")
        }
        _ => {
            return unsupported(format!(
                "unsupported config key '{key:.100}'; to set the level, use 'compatibility'"
            ));
        }
    };
    if is_valid {
        Ok(value.clone())
    } else {
        Err(Code::BadRequest.with(format!("'{key}' must be {expected}")))
    }
}

fn one_of(value: &Value, names: &[&'static str], code: Code) -> ApiResult<&'static str> {
    let known = names
        .iter()
        .find(|name| value.as_str().is_some_and(|text| name.eq_ignore_ascii_case(text)));
    known.copied().ok_or_else(|| {
        code.with(format!("invalid value {value}: expected one of {}", names.join(", ")))
    })
}
