//! The parameters of a tail, which are flags of `klog consume`.

use std::collections::BTreeSet;

use axum::http::Uri;

use crate::records::offset_expr::{OffsetExpr, OffsetRange, parse_range};
use crate::rest::caller::Caller;
use crate::rest::error::{Code, Result};
use crate::rest::request::{self, Params};
use crate::tools::read::pipeline::{
    Decodings, KeyFilter, Need, Needs, Nesting, OnError, Pipeline, Presentation,
};
use crate::tools::read::scan::Search;
use crate::types::TopicName;

const PARAMS: &[&str] =
    &["offset", "count", "key", "where", "partition", "follow", "raw", "on_error"];

pub struct Query {
    pub topic: TopicName,
    /// `None` selects all, including those that are added later.
    pub partitions: Option<BTreeSet<i32>>,
    /// It has no end if the tail follows the topic.
    pub range: OffsetRange,
    pub count: Option<u64>,
    pub pipeline: Pipeline,
    pub search: Search,
}

impl Query {
    pub fn parse(caller: &Caller, topic: &str, uri: &Uri, now_ms: i64) -> Result<Query> {
        let params = Params::parse(uri, PARAMS)?;
        let mut partitions = BTreeSet::new();
        for text in params.all("partition").flat_map(|list| list.split(',')) {
            partitions.insert(request::partition(text)?.get());
        }
        Ok(Query {
            topic: request::topic(topic)?,
            partitions: (!partitions.is_empty()).then_some(partitions),
            range: range(&params, now_ms)?,
            count: params.number("count")?,
            pipeline: pipeline(caller, &params)?,
            search: params.text("where").map_or(Search::All, |code| Search::Where(code.to_owned())),
        })
    }
}

fn range(params: &Params, now_ms: i64) -> Result<OffsetRange> {
    // A plus sign that a URL does not escape arrives as a space, as in `offset=+5`.
    let text = params.text("offset").unwrap_or("start");
    let range = parse_range(text, now_ms).or_else(|_| parse_range(&text.replace(' ', "+"), now_ms));
    let range =
        range.ok().filter(|range| ![range.from, range.to].contains(&Some(OffsetExpr::Stored)));
    let range = range.ok_or_else(|| {
        Code::BAD_REQUEST.with(format!("invalid offset '{text}': expected start, end, N, +N, -N, @TIME, or a range such as 10:20"))
    })?;
    let follows = params.switch("follow")?;
    if follows && range.to.is_some() {
        return Err(Code::BAD_REQUEST
            .with(format!("the range '{text}' has an end, so it cannot be followed")));
    }
    let range = range.with_zero_as_start();
    Ok(OffsetRange { to: range.to.or((!follows).then_some(OffsetExpr::End)), ..range })
}

fn pipeline(caller: &Caller, params: &Params) -> Result<Pipeline> {
    let on_error = match params.text("on_error") {
        None | Some("fail") => OnError::Fail,
        Some("skip") => OnError::Skip,
        Some("raw") => OnError::Raw,
        Some(other) => {
            return Err(Code::BAD_REQUEST
                .with(format!("invalid on_error '{other}': expected fail, skip or raw")));
        }
    };
    let decodings = if params.switch("raw")? {
        Decodings::raw()
    } else {
        Decodings { registry: caller.registry.clone(), ..Decodings::default() }
    };
    let output = Presentation {
        needs: Needs::both(Need::Passed),
        nesting: Nesting::Decoded,
        ..Presentation::default()
    };
    let mut pipeline = Pipeline { decodings, output, on_error, ..Pipeline::default() };
    pipeline.selection.key = params.text("key").map(KeyFilter::new);
    Ok(pipeline)
}
