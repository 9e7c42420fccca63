//! Continues the logs that this host has shipped to the topic under other patterns.
//!
//! The default transactional id depends on the patterns, so that shippers of different files can
//! run side by side. Without this step, a changed pattern would send every line again.

use std::sync::Arc;

use klog::client::TopicInfo;
use klog::internal::tools::ToolError;
use klog::internal::tools::follow::{Follower, Inheritance, Stored};
use klog::internal::tools::write::job::{Guarantee, Job, JobParams, ProgressStore};

use super::follow_args::id_start;
use crate::session::Session;

/// Adds to `stored`, which is from `own`, what the other shippers have read beyond it.
pub fn inherit(
    session: &Session,
    follower: &Follower,
    topic: &TopicInfo,
    own: &ProgressStore,
    stored: &mut Stored,
) -> Result<(), ToolError> {
    let to = session.endpoint();
    let out = &session.out;
    let is_unwritten = to.is_unwritten(topic)?;
    for store in own.siblings(&id_start(&topic.name), to, out)? {
        let id = store.transactional_id().to_owned();
        let entries = match store.peek(to, out) {
            Err(error) if error.client_cause().is_some_and(|cause| !cause.is_retriable()) => {
                out.warn(format!("lines that '{id}' has shipped may be sent again: {error}"));
                continue;
            }
            entries => entries?,
        };
        let other = Stored::read(&entries, topic)?;
        if is_unwritten && !other.has_topic_id() {
            continue;
        }
        let inheritance = follower.inherit(stored, &other);
        if inheritance == Inheritance::Whole {
            // That shipper may still run, or have been killed during a commit.
            let guarantee = Guarantee::Resumable(Box::new(store));
            let params = JobParams { guarantee, follows: false, on_delivery: Arc::new(|_| ()) };
            let entries = Job::new(to, params, out)?.load_progress(None)?;
            follower.inherit(stored, &Stored::read(&entries, topic)?);
        }
        if inheritance != Inheritance::Nothing {
            out.info_once(format!("continuing the files that '{id}' has shipped"));
        }
    }
    Ok(())
}
