//! `klog mirror` and `klog topic copy`.

mod changes;
mod configs;
mod field_check;
mod groups;
mod loops;
mod progress;
mod retention;
mod schemas;
mod transform;
