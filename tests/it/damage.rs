//! Data folders after accidents: a start destroys nothing that is whole, and says what is missing.

use std::fs;
use std::os::unix::fs::{FileExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Output;

use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};

use crate::cli_records::{check, ok};
use crate::support::{LONG, Node, until};

/// Every batch has an entry in the index, and the broker's own topics are small.
const SETTINGS: [&str; 4] =
    ["log.index.interval.bytes=0", "log.segment.bytes=1048576", "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"];

/// A data folder that goes away.
struct Data(tempfile::TempDir);

impl Data {
    /// What a node leaves that was given something to do, and stopped.
    fn after(work: impl FnOnce(&Node)) -> Data {
        let data = Data(tempfile::tempdir().unwrap());
        let mut node = data.start(&[]);
        work(&node);
        node.stop();
        data
    }

    /// Topic `t` with a batch for each number from 1 to 9, three in a segment.
    fn of_segments() -> Data {
        Data::after(|node| {
            for number in 1..=9 {
                ok(node, &["produce", "t", "-k", &number.to_string()], &[b'x'; 300_000]);
            }
        })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("data").join(name)
    }

    fn file(&self, base: i64, ending: &str) -> PathBuf {
        self.path(&format!("t-0/{base:020}.{ending}"))
    }

    fn start(&self, more: &[&str]) -> Node {
        let arguments: Vec<&str> = SETTINGS.iter().chain(more).flat_map(|setting| ["--set", setting]).collect();
        Node::open(&self.0.path().join("data"), &arguments)
    }

    /// Runs a verb whose last word is the folder.
    fn run(&self, words: &str) -> Output {
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        command.args(words.split(' ')).arg(self.path("")).timeout(LONG / 4).output().unwrap()
    }

    #[track_caller]
    fn fails(&self, words: &str, said: &str) {
        let output = self.run(words);
        assert!(output.status.code() == Some(1) && String::from_utf8_lossy(&output.stderr).contains(said), "{output:?}");
    }

    #[track_caller]
    fn repair(&self) {
        for words in ["log repair -y", "log verify"] {
            let output = self.run(words);
            assert!(output.status.success(), "{output:?}");
        }
    }
}

fn write_at(path: &Path, position: u64, bytes: &[u8]) {
    fs::File::options().write(true).open(path).unwrap().write_all_at(bytes, position).unwrap();
}

#[track_caller]
fn keys_are(node: &Node, from: &str, expected: &str) {
    check(node, &["consume", "t", "-e", "-o", from, "-f", "%k"], expected);
}

#[test]
fn whole_records_behind_damage_are_not_cut_off() {
    for (base, left) in [(0, "13456789"), (6, "12345679")] {
        let data = Data::of_segments();
        write_at(&data.file(base, "log"), 400_000, b"?");
        fs::remove_file(data.file(base, "index")).unwrap();
        for _ in 0..2 {
            data.fails("serve --listen 127.0.0.1:0 --data", "whole records follow: klog log repair");
        }
        data.repair();
        keys_are(&data.start(&[]), "0", left);
    }
}

#[test]
fn links_are_followed() {
    let data = Data::of_segments();
    for (name, path) in [("closed", data.file(3, "log")), ("active", data.file(6, "log")), ("folder", data.path("t-0"))] {
        let elsewhere = data.0.path().join(name);
        fs::rename(&path, &elsewhere).and_then(|()| symlink(&elsewhere, &path)).unwrap();
    }
    assert!(String::from_utf8_lossy(&data.run("log verify").stdout).contains("t-0\t3\t9"));
    let mut node = data.start(&[]);
    keys_are(&node, "0", "123456789");
    ok(&node, &["topic", "trim", "t", "-o", "1", "-y"], b"");
    node.stop();
    keys_are(&data.start(&[]), "start", "23456789");
    fs::rename(data.0.path().join("folder"), data.0.path().join("unmounted")).unwrap();
    data.fails("serve --listen 127.0.0.1:0 --data", "t-0: a link that leads nowhere");
}

#[test]
fn a_wrong_index_hides_no_records() {
    let data = Data::of_segments();
    // The first entry of one leads behind the file's end; that of the next to the batch of a later offset.
    write_at(&data.file(0, "index"), 4, &[0x7f]);
    write_at(&data.file(3, "index"), 0, &[0; 4]);
    let node = data.start(&[]);
    keys_are(&node, "1", "23456789");
    keys_are(&node, "3", "456789");
}

#[test]
fn a_wrong_time_index_deletes_no_records() {
    let data = Data::after(|node| {
        ok(node, &["topic", "create", "old"], b"");
        ok(node, &["produce", "old", "--timestamp", "1000"], b"goes\n");
        (1..=5).for_each(|number| drop(ok(node, &["produce", "t", "-k", &number.to_string()], &[b'x'; 400_000])));
    });
    fs::write(data.file(0, "timeindex"), [0; 24]).unwrap();
    fs::write(data.file(2, "timeindex"), []).unwrap();
    let mut node = data.start(&["log.retention.check.interval.ms=1"]);
    until("retention has had its turn", LONG, || ok(&node, &["consume", "old", "-e"], b"").is_empty().then_some(()));
    node.stop();
    assert!(0 < fs::metadata(data.file(2, "timeindex")).unwrap().len(), "it is made again");
    keys_are(&data.start(&[]), "start", "12345");
}

/// Topic `t` with the keys `a`, `b` and `c`, each in a transaction of its own, of which the second is aborted.
fn with_transactions() -> Data {
    Data::after(|node| {
        let producer: BaseProducer =
            ClientConfig::new().set("bootstrap.servers", node.address()).set("transactional.id", "id").create().unwrap();
        producer.init_transactions(LONG).unwrap();
        for key in ["a", "b", "c"] {
            producer.begin_transaction().unwrap();
            producer.send(BaseRecord::to("t").key(key).payload("v")).map_err(|(error, _)| error).unwrap();
            producer.flush(LONG).unwrap();
            if key == "b" { producer.abort_transaction(LONG) } else { producer.commit_transaction(LONG) }.unwrap();
        }
    })
}

/// To remove the indexes is what people do about a log that is odd.
#[test]
fn what_was_aborted_stays_so_without_the_indexes() {
    let data = with_transactions();
    ["index", "timeindex", "txnindex"].iter().for_each(|ending| fs::remove_file(data.file(0, ending)).unwrap());
    keys_are(&data.start(&[]), "0", "ac");
}

#[test]
fn compaction_gives_damage_no_new_checksum() {
    let data = Data::after(|node| {
        ok(node, &["produce", "t", "-K", ":"], b"a:first\nb:first\nb:second\n");
        (0..2).for_each(|_| drop(ok(node, &["produce", "t", "-k", "c"], &[b'x'; 600_000])));
    });
    let bytes = fs::read(data.file(0, "log")).unwrap();
    write_at(&data.file(0, "log"), bytes.windows(5).position(|bytes| bytes == b"first").unwrap() as u64, b"w");
    let node = data.start(&["log.cleanup.policy=compact", "log.cleaner.backoff.ms=10"]);
    until("it is told", LONG / 4, || node.stderr().contains("t-0: the segment from 0 is damaged at byte 0").then_some(()));
    data.fails("log verify", "problem");
}
