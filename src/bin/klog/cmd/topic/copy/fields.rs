//! Searches the source of a copy for the fields that `--map` edits, before anything is created.

use klog::internal::records::record::{HeaderView, RecordView};
use klog::internal::tools::copy::resume::CopyPlan;
use klog::internal::tools::read::blocking::read_records;
use klog::internal::tools::read::pipeline::Map;
use klog::internal::tools::{Endpoint, ToolError, ToolErrorKind};

use crate::cmd::topic::filter::Filter;
use crate::output::{Output, Unit};

/// Reads the range until all fields are found, and fails if one is missing. The map remembers the
/// result, and checks the fields that no record could decide while it runs.
pub fn check(
    plan: &CopyPlan<'_>,
    filter: &mut Filter,
    source: Endpoint<'_>,
    out: Output,
) -> anyhow::Result<()> {
    if filter.pipeline.map.as_ref().is_none_or(Map::has_found_fields) {
        return Ok(());
    }
    let mut worker = filter.pipeline.worker();
    let mut progress = out.progress("checked", None, Unit::Records);
    let mut count = 0;
    let mut has_found = false;
    let isolation = source.client.config().consumer.isolation;
    let read = read_records(source, plan.ranges()?, isolation, &out, &mut |fetched, record| {
        let headers = HeaderView::all(record);
        has_found = match worker.find_fields(&RecordView::of(fetched, record, &headers)) {
            Ok(has_found) => has_found,
            // An earlier run may have skipped the record.
            Err(error) if plan.resumes && error.kind.is_bad_record() => false,
            Err(error) => return Err(filter.tool_error(error)),
        };
        count += 1;
        progress.set(count);
        if !has_found {
            return Ok(());
        }
        Err(ToolError { kind: ToolErrorKind::Cancelled, message: String::new(), hint: None })
    });
    progress.clear();
    if !has_found {
        read?;
    }

    let map = worker.into_map().expect("the pipeline has a map");
    let verified = map.verify_fields(|| format!("any record of {}", plan.source.name));
    verified.map_err(|error| filter.tool_error(error))?;
    filter.pipeline.map = Some(map);
    Ok(())
}
