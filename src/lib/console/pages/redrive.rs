//! Sends dead letters back to their topics, after a preview.
//!
//! Both steps read the whole range, which can take longer than a handler may. They therefore run as
//! scans that send one chunk.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::Range;
use std::time::Duration;

use axum::http::header;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};

use super::topics;
use super::with_acl_hint;
use crate::client::{Client, ClientError, Partitioner};
use crate::console::error::{PageError, Result, Warnings};
use crate::console::render;
use crate::console::request::PageRequest;
use crate::console::scan::query::RecordQuery;
use crate::console::scan::{self, Output, Purpose};
use crate::console::topology::{check_id, id_text};
use crate::records::record::RecordView;
use crate::records::text::count_of;
use crate::records::time::now_ms;
use crate::tools::copy::CLIENT_PROPERTIES;
use crate::tools::copy::redrive::{Redrive, RedriveParams, RedriveRules};
use crate::tools::read::scan::{ScanError, Scanner, Sink};
use crate::tools::{Endpoint, Reporter, Silent, ToolError, ToolErrorKind};
use crate::types::{Offset, TopicName};

/// Limits the selection of records. Sending them has no limit.
const PLAN_TIME_MAX: Duration = Duration::from_secs(600);
const FORM_PARAMS: &[&str] =
    &["in", "q", "partition", "from", "to", "target", "again", "overwrite"];

pub async fn preview(request: &PageRequest) -> Result<Response> {
    topics::find(request).await?;
    let command = request
        .registry_command("topic redrive")
        .arg(request.topic()?)
        .flag("--to", request.text("target").trim());
    let request = &request.with("now", now_ms().to_string());
    let command = match RecordQuery::parse(request) {
        Ok(query) => query.add_redrive_flags(command),
        Err(_) => command,
    };
    let command = command.flag("-p", request.text("partition").trim());
    let command = command
        .switch("--again", request.has("again"))
        .switch("--overwrite", request.has("overwrite"));
    let mut context = json!({ "command": command, "selection": request.query(FORM_PARAMS) });
    if !request.has("preview") {
        return render::page(request, "redrive", context);
    }

    let request = request.clone();
    let console = request.console.clone();
    let stream = move |output: &Output| {
        let warnings = Warnings::default();
        match with_plan(&request, output, &warnings, &|plan, _| Ok(describe(plan))) {
            Ok(plan) => context["plan"] = plan,
            Err(error) => {
                context["error"] = json!(with_acl_hint(error, &request.path, false).message)
            }
        }
        context["warnings"] = json!(warnings.take());
        output.send(render::html(&request, "redrive", context)?.into_bytes())
    };
    let body = scan::spawn(&console, PLAN_TIME_MAX, stream).await?;
    Ok(([(header::CONTENT_TYPE, "text/html; charset=utf-8")], body).into_response())
}

fn describe(plan: &Redrive) -> Value {
    let counts =
        plan.counts.iter().map(|count| json!([count.target.as_str(), count.error, count.records]));
    let offsets = plan.offsets.iter().map(|range| [range.start.get(), range.end.get()]);
    json!({
        "counts": Vec::from_iter(counts),
        "id": id_text(plan.source().id),
        "records": plan.records(),
        "already_sent": plan.already_sent,
        "held_back": plan.outcome_before_sending().held_back,
        "offsets": Vec::from_iter(offsets),
    })
}

/// Sends the records that the preview counted, also if the tab closes.
pub async fn send(request: &PageRequest) -> Result<Response> {
    let topic = request.topic()?;
    let previewed = request.required_number::<u64>("records")?;
    let owned = request.clone();
    let stream = move |output: &Output| {
        let warnings = Warnings::default();
        let sent = with_plan(&owned, &output.detached(), &warnings, &|plan, endpoint| {
            check_id(owned.text("id"), plan.source())
                .map_err(|error| error.with_line("Nothing was sent. Preview again."))?;
            if plan.records() != previewed {
                return Err(PageError::conflict(
                    "the selection has changed since the preview, so nothing was sent: preview it \
                     again",
                ));
            }
            // The preview has shown the warnings of the plan.
            warnings.take();
            let outcome = plan.send(endpoint, None, &mut |_| {}, &warnings).map_err(|error| {
                PageError::conflict(format!(
                    "{error}\nSome records may have been sent. Preview again to see what is left."
                ))
            })?;
            let mut lines = vec![format!("Sent {} from {topic}", count_of(outcome.sent, "record"))];
            if outcome.held_back > 0 {
                lines.push(format!(
                    "Held back {} that may replace newer state",
                    count_of(outcome.held_back, "record")
                ));
            }
            lines.extend(warnings.take());
            Ok(json!({ "message": lines.join("\n"), "location": format!("/topics/{topic}") }))
        });
        output.send(sent.unwrap_or_else(|error| error.json()).to_string().into_bytes())
    };
    let body = scan::spawn(&request.console, PLAN_TIME_MAX, stream).await?;
    Ok(([(header::CONTENT_TYPE, "application/json")], body).into_response())
}

type PlanUser<'a> = dyn Fn(&Redrive, Endpoint<'_>) -> Result<Value> + 'a;

/// Selects the records with the search of the record list, and passes the plan to `use_plan`.
fn with_plan(
    request: &PageRequest,
    output: &Output,
    warnings: &Warnings,
    use_plan: &PlanUser<'_>,
) -> Result<Value> {
    let query = RecordQuery::parse(request)?;
    let target = Some(request.text("target").trim()).filter(|target| !target.is_empty());
    let params = RedriveParams {
        topic: query.topic.clone(),
        to: target.map(TopicName::new).transpose().map_err(PageError::invalid)?,
        partitions: request
            .number::<u16>("partition")?
            .map(|partition| BTreeSet::from([i32::from(partition)])),
        range: query.range(),
        offsets: previewed_offsets(request)?,
        again: request.has("again"),
        overwrite: request.has("overwrite"),
        progress_topic: None,
        rules: RedriveRules::default(),
    };

    let mut config = request.console.operation_config();
    for (key, value) in CLIENT_PROPERTIES {
        config.set(key, value).map_err(ClientError::from)?;
    }
    // The records of a key must stay in one partition.
    if matches!(config.producer.partitioner, Partitioner::Random | Partitioner::Sticky) {
        config.producer.partitioner = Partitioner::Murmur2;
    }

    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .map_err(PageError::internal)?;
    let client = runtime.block_on(Client::connect(config))?;
    let endpoint = Endpoint { client: &client, runtime: &runtime };

    let mut scanner = scan::start(&request.console, &query, output, Purpose::Redrive)?;
    let known = if query.search.is_expression() {
        Verdicts::collect(endpoint, params.clone(), &mut scanner)?
    } else {
        Verdicts::default()
    };
    let mut selects = |view: &RecordView<'_>| {
        known.of(view).map_or_else(|| scanner.selects(view).map_err(cancelled), Ok)
    };
    let plan = Redrive::plan(endpoint, params, Some(&mut selects), warnings)?;
    if request.has("q") {
        for warning in scanner.warnings() {
            warnings.warn(&warning);
        }
    }
    use_plan(&plan, endpoint)
}

/// The result of an expression for each dead letter. A plan needs each verdict at once, and asking
/// the expression's process about single records takes ten times as long as batches.
#[derive(Default)]
struct Verdicts {
    matches: HashSet<(i32, i64)>,
    /// The last offset of each partition that the expression has seen.
    last_seen: HashMap<i32, i64>,
}

impl Verdicts {
    /// Makes a plan that selects nothing, which shows the expression each record as a plan sees it.
    fn collect(
        endpoint: Endpoint<'_>,
        params: RedriveParams,
        scanner: &mut Scanner,
    ) -> Result<Verdicts> {
        let Verdicts { mut matches, mut last_seen } = Verdicts::default();
        let sink: &mut Sink<'_> = &mut |view, _, _| {
            matches.insert((view.partition, view.offset));
            Ok(())
        };
        let mut examines = |view: &RecordView<'_>| {
            last_seen.insert(view.partition, view.offset);
            scanner.examine(view, sink).map(|()| false).map_err(cancelled)
        };
        Redrive::plan(endpoint, params, Some(&mut examines), &Silent)?;
        scanner.evaluate_pending(sink)?;
        Ok(Verdicts { matches, last_seen })
    }

    fn of(&self, view: &RecordView<'_>) -> Option<bool> {
        let is_seen = self.last_seen.get(&view.partition).is_some_and(|last| view.offset <= *last);
        is_seen.then(|| self.matches.contains(&(view.partition, view.offset)))
    }
}

/// Returns the offsets that a preview has covered, or `None` if the request is the preview.
fn previewed_offsets(request: &PageRequest) -> Result<Option<Vec<Range<Offset>>>> {
    let [starts, ends] = ["start", "end"].map(|name| {
        let offsets = request.all(name).map(|text| text.parse().ok().and_then(Offset::new));
        offsets.collect::<Option<Vec<_>>>()
    });
    let Some((starts, ends)) = starts.zip(ends).filter(|(starts, ends)| starts.len() == ends.len())
    else {
        return Err(PageError::invalid("the plan is malformed: preview it again"));
    };
    let offsets: Vec<_> = starts.into_iter().zip(ends).map(|(start, end)| start..end).collect();
    Ok(Some(offsets).filter(|offsets| !offsets.is_empty()))
}

fn cancelled(error: ScanError) -> ToolError {
    ToolError {
        kind: ToolErrorKind::Cancelled,
        message: PageError::from(error).message,
        hint: None,
    }
}
