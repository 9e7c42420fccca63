//! Collects the log of a simulation's thread, and its panics.

use std::cell::RefCell;
use std::fmt::{Debug, Write as _};
use std::sync::Once;

use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use crate::host::simulated;

thread_local! {
    static LOG: RefCell<String> = const { RefCell::new(String::new()) };
    static FIRST_PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Collects events up to `level` for as long as the guard exists, and panics from now on.
pub fn capture(level: Level) -> tracing::subscriber::DefaultGuard {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        // While only one subscriber exists, a thread without it would disable the events that it
        // reaches first, for all threads.
        std::mem::forget(tracing::Dispatch::new(Collector(Level::ERROR)));
        let previous = std::panic::take_hook();
        // The broker and tokio catch panics, so a run would otherwise miss them.
        std::panic::set_hook(Box::new(move |panic| {
            if simulated::is_running() {
                FIRST_PANIC.with_borrow_mut(|first| {
                    first.get_or_insert_with(|| panic.to_string());
                });
            }
            previous(panic);
        }));
    });
    tracing::subscriber::set_default(Collector(level))
}

pub fn take() -> String {
    LOG.take()
}

pub fn first_panic() -> Option<String> {
    FIRST_PANIC.with_borrow(Option::clone)
}

struct Collector(Level);

impl Subscriber for Collector {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() <= self.0
    }

    fn event(&self, event: &Event<'_>) {
        let seconds = simulated::elapsed().as_secs_f64();
        let machine = simulated::current_machine().map_or(0, |machine| machine.0);
        let mut line = format!("{seconds:8.3} [{machine:2}] {:5}", event.metadata().level());
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let written = match field.name() {
                "message" => write!(line, " {value:?}"),
                "node" => Ok(()),
                name => write!(line, " {name}={value:?}"),
            };
            written.expect("writes to a string");
        });
        line.push('\n');
        LOG.with_borrow_mut(|log| log.push_str(&line));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
