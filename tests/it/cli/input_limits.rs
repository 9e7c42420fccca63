//! Large input to `klog produce` takes memory in proportion to its size, or is rejected at a stated
//! limit.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use crate::support::Node;
use crate::support::cli::{check, ok};
use crate::support::sandbox::CommandOutput;

struct Fixture {
    node: Node,
    directory: TempDir,
}

impl Fixture {
    fn new() -> Fixture {
        let node = Node::start();
        ok(&node, &["topic", "create", "t", "-p", "1"], b"");
        Fixture { node, directory: TempDir::new().unwrap() }
    }

    fn write(&self, name: &str, contents: &str) {
        fs::write(self.directory.path().join(name), contents).unwrap();
    }

    /// Runs a script in which `klog` is limited to 320 MiB of data.
    fn run(&self, script: &str) -> CommandOutput {
        let limit = format!("ulimit -d {}", 320 << 10);
        let script =
            format!(r#"klog() ({limit}; exec "$0" -b {} "$@"); {script}"#, self.node.address());
        let mut command = Command::new("bash");
        command.args(["-c", &script, env!("CARGO_BIN_EXE_klog")]).current_dir(&self.directory);
        CommandOutput::from_output(&command.output().unwrap())
    }
}

fn joined(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(",")
}

#[test]
fn wide_header_is_matched_to_its_schema() {
    const COLUMNS: usize = 30_000;
    let fixture = Fixture::new();
    let fields = joined(COLUMNS, |index| format!(r#"{{"name":"field_{index}","type":"int"}}"#));
    fixture.write("r.avsc", &format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#));
    let header = joined(COLUMNS, |index| format!("Field {index}"));
    fixture
        .write("wide.csv", &format!("{header}\n{}\n", joined(COLUMNS, |index| index.to_string())));
    fixture
        .run("klog produce t --input csv -l wide.csv --value-schema bare:r.avsc")
        .assert_success();
    let stored = fixture.run("klog consume t -e -s bare:r.avsc").assert_success().json();
    assert_eq!(stored["field_29999"], 29_999);
}

#[test]
fn row_with_too_many_cells_is_rejected_alone() {
    let fixture = Fixture::new();
    let commas = ",".repeat(32 << 20);
    fixture.write("rows.csv", &format!("a,b\n1,2\n{commas}\"x\n5,6\n\",y\"\n3,4\n"));
    let expected = "line 3, record 2: the row has more than the limit of 100000 cells";
    fixture.run("klog produce t --input csv -l rows.csv").assert_failure(1, &[expected]);
    check(
        &fixture.node,
        &["consume", "t", "-e"],
        "{\"a\":\"1\",\"b\":\"2\"}\n{\"a\":\"3\",\"b\":\"4\"}\n",
    );

    fixture.write("header.csv", &commas);
    fixture
        .run("klog produce t --input csv -l header.csv")
        .assert_failure(1, &["more than the limit of 100000 columns"]);
}

#[test]
fn cell_limit_applies_only_to_the_chosen_delimiter() {
    let fixture = Fixture::new();
    let list = "x,".repeat(200_000);
    fixture.write("rows.csv", &format!("a;b\n1;{list}\n2;y\n"));
    fixture.run("klog produce t --input csv -l rows.csv").assert_success();
    check(
        &fixture.node,
        &["consume", "t", "-e"],
        &format!("{{\"a\":\"1\",\"b\":\"{list}\"}}\n{{\"a\":\"2\",\"b\":\"y\"}}\n"),
    );
}

#[test]
fn endless_line_is_rejected_near_the_record_limit() {
    let fixture = Fixture::new();
    for (flags, read) in [("", "101"), ("-D ';'", "101"), ("-f '%s;'", "200")] {
        let output = fixture.run(&format!("tr '\\0' x < /dev/zero | klog produce t {flags}"));
        output.assert_failure(
            1,
            &[&format!("record 1: still incomplete after {read}"), "max.request.size"],
        );
    }
}
