//! `klog mirror` and `klog topic copy`.

mod changes;
mod configs;
mod dead_letters;
mod field_check;
mod groups;
mod loops;
mod masks;
mod outages;
mod progress;
mod reruns;
mod retention;
mod schemas;
mod selection;
mod transform;
mod unread_batches;
