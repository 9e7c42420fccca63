//! The states that a power loss can leave.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use crate::host::disk::sync_all;
use crate::host::simulated::{self, Machine};

use super::{PAGE_BYTES, SECTOR_BYTES};

const MACHINE: Machine = Machine(1);

/// Runs each of `processes` on an empty disk until it crashes, and then cuts the power. Returns the
/// distinct results as `name=contents`, with one letter per sector and `0` for zeros.
fn outcomes(processes: &'static [fn(&Path)]) -> Vec<String> {
    let dir = tempfile::tempdir().expect("a directory");
    let root = dir.path().join("disk");
    let main = move || async move {
        let mut outcomes = BTreeSet::new();
        for _ in 0..300 {
            fs::create_dir(&root).expect("creates");
            MACHINE.mount(&root);
            for process in processes {
                let root = root.clone();
                MACHINE.spawn(async move { process(&root) }).await.expect("no panic");
                MACHINE.crash().await;
            }
            MACHINE.cut_power();
            MACHINE.crash().await;
            MACHINE.change(|state| state.has_lost_power = false);
            outcomes.insert(describe(&root));
            fs::remove_dir_all(&root).expect("removes");
        }
        outcomes.into_iter().collect()
    };
    simulated::run(0, main).expect("no panic")
}

fn describe(root: &Path) -> String {
    let mut files = BTreeSet::new();
    for entry in fs::read_dir(root).expect("lists").flatten() {
        let bytes = fs::read(entry.path()).expect("reads");
        let letter_of = |sector: &[u8]| char::from(sector[0].max(b'0'));
        let letters: String = bytes.chunks(SECTOR_BYTES).map(letter_of).collect();
        files.insert(format!("{}={letters}", entry.file_name().display()));
    }
    Vec::from_iter(files).join(" ")
}

/// Writes one sector per letter.
fn write(path: &Path, position: usize, letters: &str) {
    let file = File::options().write(true).create(true).truncate(false).open(path).expect("opens");
    let bytes: Vec<u8> = letters.bytes().flat_map(|letter| [letter; SECTOR_BYTES]).collect();
    file.write_all_at(&bytes, position as u64).expect("writes");
}

fn sync(path: &Path) {
    sync_all(&File::open(path).expect("opens")).expect("syncs");
}

fn store_f(root: &Path) {
    write(&root.join("f"), 0, "a");
    sync(&root.join("f"));
    sync(root);
}

#[test]
fn unsynced_writes_can_be_lost_or_torn_even_after_a_restart() {
    let found = outcomes(&[store_f, |root| write(&root.join("f"), SECTOR_BYTES, "bc"), |_| ()]);
    assert_eq!(found, ["f=a", "f=a0", "f=a00", "f=a0c", "f=ab", "f=ab0", "f=abc"]);
}

#[test]
fn sync_after_a_restart_stores_the_writes_of_the_last_process() {
    let found = outcomes(&[
        store_f,
        |root| write(&root.join("f"), SECTOR_BYTES, "b"),
        |root| sync(&root.join("f")),
    ]);
    assert_eq!(found, ["f=ab"]);
}

#[test]
fn directory_changes_are_lost_from_the_last_one_back() {
    let replace = |root: &Path| {
        write(&root.join("new"), 0, "b");
        sync(&root.join("new"));
        fs::rename(root.join("new"), root.join("f")).expect("renames");
    };
    assert_eq!(outcomes(Vec::leak(vec![store_f, replace])), ["f=a", "f=a new=b", "f=b"]);
}

#[test]
fn retried_sync_does_not_store_the_dropped_pages() {
    let found = outcomes(&[store_f, |root| {
        let path = root.join("f");
        write(&path, SECTOR_BYTES, "b");
        write(&path, PAGE_BYTES, "c");
        MACHINE.change(|state| state.fails_syncs = true);
        sync_all(&File::open(&path).expect("opens")).expect_err("the disk fails");
        MACHINE.change(|state| state.fails_syncs = false);
        write(&path, PAGE_BYTES + SECTOR_BYTES, "d");
        sync(&path);
    }]);
    assert_eq!(found, ["f=a0000000cd"]);
}

#[test]
fn nothing_is_stored_after_a_cut_in_a_sync() {
    let found = outcomes(&[store_f, |root| {
        MACHINE.cut_power_in_sync(1, vec![MACHINE]);
        for letter in ["b", "c", "d"] {
            write(&root.join("f"), 0, letter);
            sync(&root.join("f"));
        }
    }]);
    assert_eq!(found, ["f=b", "f=c"]);
}
