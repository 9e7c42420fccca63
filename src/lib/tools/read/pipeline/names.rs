//! Shows records to the [name checks](NameCheck) of all expressions of a pipeline.

use super::Pipeline;
use super::decode::{Decoder, Nesting};
use super::error::{PipelineError, PipelineErrorKind, at};
use super::needs::{Need, Needs};
use crate::records::jq::{Doubt, JqInput, NameCheck};
use crate::records::record::RecordView;

/// A name that stays absent would slow down every record. So after this many, only a sample counts.
const ALL_RECORDS_COUNT: u64 = 10_000;
const SAMPLE_INTERVAL: u64 = 256;

/// The expressions that have a name which no record has had yet.
#[derive(Debug)]
pub(super) struct Names {
    unsettled: Vec<Unsettled>,
    records_count: u64,
}

#[derive(Debug)]
struct Unsettled {
    /// The name of the expression in messages.
    flag: &'static str,
    check: NameCheck,
    doubts: Vec<Doubt>,
}

impl Names {
    pub fn of(pipeline: &Pipeline) -> Names {
        let checks = pipeline.name_checks().filter(|(_, check)| !check.is_settled());
        let unsettled = checks.map(|(flag, check)| Unsettled {
            flag,
            check: check.clone(),
            doubts: Vec::new(),
        });
        Names { unsettled: unsettled.collect(), records_count: 0 }
    }

    #[inline]
    pub fn are_settled(&self) -> bool {
        self.unsettled.is_empty()
    }

    pub fn has_doubts(&self) -> bool {
        self.unsettled.iter().any(|it| !it.doubts.is_empty())
    }

    /// Fails if a record of the run has evidence against a name.
    #[inline(never)]
    pub fn check(
        &mut self,
        record: &RecordView<'_>,
        decoder: &mut Decoder,
    ) -> Result<(), PipelineError> {
        self.records_count += 1;
        if self.records_count > ALL_RECORDS_COUNT
            && !self.records_count.is_multiple_of(SAMPLE_INTERVAL)
        {
            return Ok(());
        }
        self.observe(record, decoder);
        if self.has_doubts() { self.verify(&format!("the record{}", at(record))) } else { Ok(()) }
    }

    /// Notes what a record says about the names. One that cannot be decoded says nothing.
    pub fn observe(&mut self, record: &RecordView<'_>, decoder: &mut Decoder) {
        let need = |member| {
            let is_needed = self.unsettled.iter().any(|it| it.check.looks_into(member));
            if is_needed { Need::Passed } else { Need::Unused }
        };
        let needs = Needs { key: need("key"), value: need("value") };
        let problems = &mut Vec::new();
        let started = decoder.start(record, problems);
        if started.and_then(|()| decoder.require(record, needs, problems)).is_err() {
            return;
        }
        let mut headers = Vec::new();
        let (view, embed) = decoder.view(record, needs, Nesting::Always, &mut headers);
        let declares = |path: &[&str]| decoder.declares(record, path);
        let input = JqInput::new(&view, embed).with_schema(&declares);
        for Unsettled { check, doubts, .. } in &mut self.unsettled {
            check.observe(&input, doubts);
        }
        self.unsettled.retain(|it| !it.check.is_settled());
    }

    /// Fails on the first doubt, and forgets all. `records` says which records were searched.
    pub fn verify(&mut self, records: &str) -> Result<(), PipelineError> {
        let mut first = None;
        for Unsettled { flag, doubts, .. } in &mut self.unsettled {
            first = first.or(doubts.drain(..).next().map(|doubt| (*flag, doubt)));
        }
        let Some((flag, doubt)) = first else { return Ok(()) };
        let message = format!("{flag}: {}", doubt.message(records));
        Err(PipelineError { kind: PipelineErrorKind::UnknownField { hint: doubt.hint }, message })
    }
}
