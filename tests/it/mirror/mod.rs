//! `klog mirror`.

mod changes;
mod configs;
mod groups;
mod loops;
mod progress;
mod retention;
mod schemas;
