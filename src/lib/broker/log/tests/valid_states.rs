//! Builds valid logs in unusual states, which integrity checks must not report as damaged.

use super::compact::{compact, crash_during_swap, put, small, three_to_be_merged};
use super::follower::with_long_gap;
use super::*;

/// Calls `visit` with a description and the data directory of each such log.
pub(crate) fn each(mut visit: impl FnMut(&str, &Path)) {
    let mut show = |what: &str, make: &mut dyn FnMut(&Path)| {
        let dir = tempfile::tempdir().expect("a directory");
        make(dir.path());
        visit(what, dir.path());
    };
    let mut taken = 0;
    let mut steps_count = 0;
    while taken <= steps_count {
        show(&format!("{taken} steps of a swap"), &mut |dir| {
            steps_count = crash_during_swap(three_to_be_merged(dir), taken)
        });
        taken += 1;
    }
    show("a compacted abort below the log start", &mut |dir| {
        let mut log = three_to_be_merged(dir);
        log.advance_start(offset(4));
        compact(&mut log, |_| ());
    });
    show("an interrupted roll", &mut |dir| {
        let mut log = small(dir, "delete");
        put(&mut log, 0, b"value", NOW.0);
        log.roll(NOW).expect("rolls");
        drop(log);
        std::fs::write(dir.join(format!("t-0/{:020}.timeindex", 0)), b"").expect("empties");
    });
    show("a gap beyond the index range", &mut |dir| {
        put(&mut with_long_gap(small(dir, "compact")), 0, b"value", NOW.0)
    });
}
