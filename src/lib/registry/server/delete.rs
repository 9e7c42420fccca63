//! Handlers for soft and hard deletes.

use serde_json::{Value, json};

use super::error::{ApiResult, Code};
use super::record::{Key, Record, Setting, StoredVersion};
use super::request::{Reply, Request};
use super::settings;
use super::state::State;
use crate::registry::model::{Version, split_context};

const ALREADY_DELETED: &str = "is already soft-deleted; add ?permanent=true to remove it";
const NOT_DELETED: &str = "must be soft-deleted before it is deleted permanently";

pub fn subject(state: &State, request: &Request) -> ApiResult<Reply> {
    let subject = request.subject(state);
    let permanent = request.flag("permanent");
    let all = state.subject(&subject, true)?;
    let live = state.versions(&subject, false);
    let targets = match (permanent, live.is_empty()) {
        (true, true) => all,
        (false, false) => live,
        (true, false) => {
            return Err(
                Code::SubjectNotSoftDeleted.with(format!("subject '{subject}' {NOT_DELETED}"))
            );
        }
        (false, true) => {
            return Err(
                Code::SubjectSoftDeleted.with(format!("subject '{subject}' {ALREADY_DELETED}"))
            );
        }
    };
    Reply::after(
        records(state, request, &subject, &targets, permanent)?,
        targets.iter().map(|stored| stored.version).collect::<Value>(),
    )
}

pub fn version(state: &State, request: &Request) -> ApiResult<Reply> {
    let subject = request.subject(state);
    let version = request.version()?;
    let permanent = request.flag("permanent");
    let target = state.version(&subject, version, permanent || version != Version::Latest)?;
    let name = format!("version {} of subject '{subject}'", target.version);
    match (permanent, target.deleted) {
        (true, false) => Err(Code::VersionNotSoftDeleted.with(format!("{name} {NOT_DELETED}"))),
        (false, true) => Err(Code::VersionSoftDeleted.with(format!("{name} {ALREADY_DELETED}"))),
        _ => Reply::after(records(state, request, &subject, &[target], permanent)?, target.version),
    }
}

fn records(
    state: &State,
    request: &Request,
    subject: &str,
    targets: &[&StoredVersion],
    permanent: bool,
) -> ApiResult<Vec<Record>> {
    settings::check_writable(state, subject)?;
    for target in targets {
        // A soft-deleted schema is still served by id, so its references must keep their meaning.
        if let Some(referrer) = state
            .referrers(target, permanent)
            .find(|referrer| !targets.iter().any(|target| std::ptr::eq(*target, *referrer)))
        {
            let by = request.describe(referrer);
            let how = if permanent { "permanently delete" } else { "delete" };
            return Err(Code::Referenced.with(format!(
                "version {} of '{subject}' is referenced by {by}; {how} that first",
                target.version
            )));
        }
    }

    if permanent {
        // Compaction may remove the only record with the highest id.
        let context = split_context(subject).0;
        let last_id = Record::new(
            Key::LastId(context.to_owned()),
            Some(json!({ "id": state.last_id(context) })),
        );
        return Ok([last_id]
            .into_iter()
            .chain(targets.iter().map(|target| Record::new(target.key(), None)))
            .collect());
    }

    let mut records: Vec<Record> = targets
        .iter()
        .map(|&target| StoredVersion { deleted: true, ..target.clone() }.to_record())
        .collect();
    if targets.len() == state.versions(subject, false).len() {
        records.extend(
            [Setting::Config, Setting::Mode]
                .into_iter()
                .filter_map(|setting| settings::tombstone(state, setting, subject)),
        );
    }
    Ok(records)
}
