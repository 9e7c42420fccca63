//! One record in full.

use axum::response::Response;
use serde_json::json;

use super::{blocking, dead_letter, topics};
use crate::console::error::{PageError, Result};
use crate::console::request::PageRequest;
use crate::console::scan::formats::{FORMAT_PARAMS, Formats, ShownRecord};
use crate::console::topology::check_id;
use crate::console::{render, scan};
use crate::records::payload;
use crate::tools::read::OwnedRecord;
use crate::tools::read::scan::warning;
use crate::types::{Offset, PartitionIndex, TopicPartition};

/// The most headers that a page shows or edits.
pub const HEADERS_MAX: usize = 1000;

/// Reads the record that the URL names.
pub async fn fetch(request: &PageRequest) -> Result<OwnedRecord> {
    if request.has("id") {
        check_id(request.text("id"), &topics::find(request).await?)?;
    }
    let position = PartitionIndex::new(request.required_number("partition")?)
        .zip(Offset::new(request.required_number("offset")?));
    let (partition, offset) =
        position.ok_or_else(|| PageError::invalid("the partition or offset is out of range"))?;
    Box::pin(scan::read_one(
        &request.console,
        &TopicPartition { topic: request.topic()?, partition },
        offset,
    ))
    .await
}

pub async fn show(request: &PageRequest) -> Result<Response> {
    let formats = Formats::parse(request)?;
    let record = fetch(request).await?;
    blocking(request, move |request| {
        let headers = record.headers();
        let stored = record.view(&headers);
        let ShownRecord { record: shown, decoded, problems } =
            formats.show(&request.console, &stored)?;
        let shown = shown.view(&[]);
        let [key_style, value_style] = formats.styles();
        let mut parts =
            [payload::detail(shown.key, key_style), payload::detail(shown.value, value_style)];
        for ((part, bytes), decoded) in
            parts.iter_mut().zip([stored.key, stored.value]).zip(decoded)
        {
            part["size"] = json!(bytes.map(<[u8]>::len));
            part["schema"] = json!(
                decoded
                    .and_then(|decoded| decoded.schema)
                    .map(|(kind, id)| format!("{kind}, {id}"))
            );
        }
        let command = request
            .registry_command("consume")
            .arg(stored.topic)
            .flag("-p", &stored.partition.to_string());
        let command = command.flag("-o", &stored.offset.to_string()).flag("-c", "1");
        let listed = headers.iter().take(HEADERS_MAX).map(|header| {
            [payload::inline(Some(header.name)), payload::header_value(header.value)]
        });
        let redrive_query = dead_letter::original_topic(&headers).map(|_| {
            let end = stored.offset.saturating_add(1);
            format!("partition={}&from={}&to={end}&preview=on", stored.partition, stored.offset)
        });
        let context = json!({
            "command": formats.add_flags(request, command),
            "formats": request.query(FORMAT_PARAMS),
            "parts": [("key", &parts[0]), ("value", &parts[1])],
            "headers": Vec::from_iter(listed),
            "headers_count": headers.len(),
            "redrive_query": redrive_query,
            "time": utc_time(stored.timestamp),
            "timestamp_type": stored.batch.timestamp_type(),
            "epoch": stored.batch.leader_epoch,
            "compression": stored.batch.compression,
            "decode_warnings": Vec::from_iter(problems.iter().map(warning)),
        });
        render::page(request, "record", context)
    })
    .await
}

/// Downloads the stored bytes of the key or the value.
pub async fn download(request: &PageRequest) -> Result<Response> {
    let record = fetch(request).await?;
    let view = record.view(&[]);
    let part = request.text("part");
    let bytes = match part {
        "key" => view.key,
        "value" => view.value,
        _ => None,
    };
    let bytes = bytes.ok_or_else(|| PageError::not_found(format!("the record has no {part}")))?;
    Ok(render::download(
        &format!("{}-{}-{}.{part}", view.topic, view.partition, view.offset),
        bytes.to_vec().into(),
    ))
}

pub fn utc_time(ms: i64) -> String {
    match jiff::Timestamp::from_millisecond(ms) {
        Ok(time) if ms >= 0 => time.strftime("%F %T%.3f").to_string(),
        _ => ms.to_string(),
    }
}
