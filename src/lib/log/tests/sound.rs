//! Folders that look odd and are sound, for whoever judges logs from outside.

use super::compact::{compact, crash_amid_exchange, put, small, three_to_be_merged};
use super::follower::with_long_gap;
use super::*;

/// Shows each of them, with what has happened there.
pub(crate) fn each(mut see: impl FnMut(&str, &Path)) {
    let mut show = |what: &str, make: &mut dyn FnMut(&Path)| {
        let folder = tempfile::tempdir().expect("a folder");
        make(folder.path());
        see(what, folder.path());
    };
    let (mut taken, mut steps_count) = (0, 0);
    while taken <= steps_count {
        show(&format!("{taken} steps of an exchange"), &mut |folder| steps_count = crash_amid_exchange(three_to_be_merged(folder), taken));
        taken += 1;
    }
    show("a compaction of what was aborted below the start", &mut |folder| {
        let mut log = three_to_be_merged(folder);
        log.advance_start(offset(4));
        compact(&mut log, |_| ());
    });
    show("a roll that was cut short", &mut |folder| {
        let mut log = small(folder, "delete");
        put(&mut log, 0, b"value", NOW.0);
        log.roll(NOW).expect("rolls");
        drop(log);
        std::fs::write(folder.join(format!("t-0/{:020}.timeindex", 0)), b"").expect("empties");
    });
    show("a gap that no index can count over", &mut |folder| put(&mut with_long_gap(small(folder, "compact")), 0, b"value", NOW.0));
}
