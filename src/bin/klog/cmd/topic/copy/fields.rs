//! Tries the expressions of a copy on its source, before anything is created.

use klog::internal::records::record::{HeaderView, RecordView};
use klog::internal::tools::copy::resume::CopyPlan;
use klog::internal::tools::read::blocking::read_records;
use klog::internal::tools::read::pipeline::{Map, PipelineErrorKind};
use klog::internal::tools::read::time_range::TimeFilter;
use klog::internal::tools::{ToolError, ToolErrorKind};

use crate::cmd::pipeline;
use crate::cmd::topic::filter::Filter;
use crate::session::Session;

const RECORDS_MAX: usize = 1000;

/// Fails if a name is wrong, or if a mask would leave data in one of the first records.
pub fn check(plan: &CopyPlan<'_>, filter: &Filter, source: &Session) -> anyhow::Result<()> {
    let topics = std::slice::from_ref(&plan.source.name);
    pipeline::check_names(&filter.pipeline, source, topics, || plan.progress)?;
    let is_mask = filter.pipeline.map.as_ref().is_some_and(Map::is_mask);
    // A run that resumes is past the first records.
    if !is_mask || plan.resumes {
        return Ok(());
    }

    let mut worker = filter.pipeline.worker();
    let times = TimeFilter::bounded(filter.range);
    let mut count = 0;
    let mut refusal = None;
    let isolation = source.client.config().consumer.isolation;
    // The copy itself reports any other failure.
    let _ = read_records(
        source.endpoint(),
        plan.ranges()?,
        isolation,
        &source.out,
        &mut |fetched, record| {
            let headers = HeaderView::all(record);
            let view = RecordView::of(fetched, record, &headers);
            if times.contains(view.timestamp) {
                refusal = worker.map(&view).err();
            }
            count += 1;
            if refusal.is_none() && count < RECORDS_MAX {
                return Ok(());
            }
            Err(ToolError { kind: ToolErrorKind::Cancelled, message: String::new(), hint: None })
        },
    );
    match refusal {
        Some(error) if matches!(error.kind, PipelineErrorKind::Unmasked { .. }) => {
            Err(filter.tool_error(error).into())
        }
        Some(_) | None => Ok(()),
    }
}
