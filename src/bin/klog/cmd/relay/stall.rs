//! Says when a copy stands still for its target: one partition without a leader holds up all others.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use klog::client::Setback;

use crate::exit::Failure;
use crate::output::Talk;
use crate::session::Session;
use crate::signals::Stop;

/// How long the target is waited for in silence.
const TOLD_AFTER: Duration = Duration::from_secs(10);
/// How long the records of a transaction are waited for after a signal.
const GRACE: Duration = Duration::from_secs(3);

/// See the file's head.
pub struct Stall<'a> {
    to: &'a Session,
    setback: Arc<Setback>,
    is_told: Arc<AtomicBool>,
    /// What ends the wait, where the records are a transaction's: that is aborted then. Others are stored whatever signal comes.
    pub stop: Option<Stop>,
    talk: Talk,
}

impl<'a> Stall<'a> {
    /// Of the producer that has this `setback`.
    pub fn new(to: &'a Session, setback: Arc<Setback>, talk: Talk) -> Stall<'a> {
        Stall { to, setback, is_told: Arc::default(), stop: None, talk }
    }

    /// Waits for some records, and says so where that takes long.
    pub fn wait_for_some<T>(&self, wait: impl Future<Output = T>) -> Result<T, Failure> {
        let (setback, is_told, talk) = (Arc::clone(&self.setback), Arc::clone(&self.is_told), self.talk);
        let tell = async move {
            tokio::time::sleep(TOLD_AFTER).await;
            if !is_told.swap(true, Ordering::Relaxed) {
                let why = setback.cut_off().or_else(|| setback.now()).map(|failure| format!(": {failure}")).unwrap_or_default();
                talk.warn(format!("stalled waiting for the target to acknowledge records{why}"));
            }
        };
        let telling = self.to.enter(|| tokio::spawn(tell));
        let given_up = async {
            let Some(mut stop) = self.stop.clone() else { return std::future::pending().await };
            stop.wait().await;
            tokio::time::sleep(GRACE).await;
        };
        let waited = self.to.wait(async {
            tokio::select! {
                waited = wait => Ok(waited),
                () = given_up => Err(Failure::interrupted("interrupted while waiting for the target to acknowledge the last records")),
            }
        });
        telling.abort();
        waited
    }

    /// The same for all that are under way. Where that was quick the trouble is over, and the next one is told again.
    pub fn wait_for_all<T>(&self, wait: impl Future<Output = T>) -> Result<T, Failure> {
        let began = Instant::now();
        let waited = self.wait_for_some(wait);
        self.is_told.fetch_and(TOLD_AFTER <= began.elapsed(), Ordering::Relaxed);
        waited
    }
}
