//! The export of a random cluster, applied to an empty one, gives the same export and the same
//! configs in effect.
//!
//! `KLOG_TEST_SOURCE` or `KLOG_TEST_TARGET` can name the properties file of an empty external cluster
//! with SCRAM and ACLs. Such a run leaves out the schemas.

use std::fs;

use fastrand::Rng;

use super::apply::secured;
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::{TEST_TIMEOUT, until};

const ROUNDS: u64 = 3;
/// Names that YAML would take for something else.
const NAMES: [&str; 6] = ["1e3", "1.50", "true", "null", "010", "0x1F"];
/// The source's defaults for all topics, each with the topic config that inherits it.
const DEFAULTS: [(&str, &str); 4] = [
    ("log.retention.ms=-1", "retention.ms"),
    ("log.retention.bytes=5000000000", "retention.bytes"),
    ("log.cleanup.policy=compact,delete", "cleanup.policy"),
    ("log.cleaner.delete.retention.ms=999000000", "delete.retention.ms"),
];
const ODD_NAMES: [&str; 6] = ["a: b", "# c", "~", "[d]", " é ", "<<"];

struct Side {
    sandbox: Sandbox,
    flags: Vec<String>,
}

impl Side {
    fn new(variable: &str) -> Side {
        match std::env::var(variable) {
            Ok(file) => Side { sandbox: Sandbox::new(), flags: vec!["-F".to_owned(), file] },
            Err(_) => Side { sandbox: secured(), flags: Vec::new() },
        }
    }

    fn run(&self, words: &[&str]) -> CommandOutput {
        let flags = self.flags.iter().map(String::as_str);
        self.sandbox.klog(&Vec::from_iter(flags.chain(words.iter().copied())))
    }

    #[track_caller]
    fn ok(&self, words: &[&str]) -> String {
        self.run(words).assert_success().stdout
    }

    /// Returns the values in effect of the configs in [`DEFAULTS`], wherever they are set.
    fn retention_of(&self, topic: &str) -> Vec<String> {
        let mut words = vec!["topic", "config", "get", "--no-headers", topic];
        words.extend(DEFAULTS.map(|(_, name)| name));
        let rows = self.ok(&words);
        rows.lines().map(|row| row.split('\t').nth(1).unwrap().to_owned()).collect()
    }

    fn write(&self, name: &str, text: &str) -> String {
        fs::write(self.sandbox.path(name), text).unwrap();
        self.sandbox.path(name).display().to_string()
    }
}

fn pick<'a>(rng: &mut Rng, choices: &[&'a str]) -> &'a str {
    choices[rng.usize(..choices.len())]
}

/// Adds one thing of each kind with the commands for that kind. Returns the new user.
fn add_random(source: &Side, rng: &mut Rng, number: usize) -> String {
    let name = NAMES[number];
    let odd = ODD_NAMES[number % ODD_NAMES.len()];
    let config = pick(
        rng,
        &[
            "retention.ms=-1",
            "min.cleanable.dirty.ratio=0.25",
            "cleanup.policy=compact,delete",
            "preallocate=true",
        ],
    );
    source.ok(&["topic", "create", "-p", &rng.u8(1..4).to_string(), "-c", config, "--", name]);

    let mut words = vec!["user", "create", name, "--password-stdin"];
    words.extend(
        pick(rng, &["", "--mechanism=SCRAM-SHA-512", "--iterations=4100"]).split_terminator(' '),
    );
    let password = fs::File::open(source.write("password", "pw")).unwrap();
    let flags = source.flags.iter().map(String::as_str);
    let output =
        source.sandbox.command(&Vec::from_iter(flags.chain(words))).stdin(password).output();
    CommandOutput::from_output(&output.unwrap()).assert_success();

    let (user, group) = (format!("--user={name}"), format!("--group={odd}"));
    for _ in 0..3 {
        let resource =
            pick(rng, &["--topic=*", "--topic=shop-*", "--cluster", "--txn-id=7", &group]);
        let mut words = vec!["acl", "add", pick(rng, &["describe", "all"]), &user, resource];
        words.extend(pick(rng, &["", "--deny", "--from=10.0.0.7"]).split_terminator(' '));
        source.ok(&words);
    }
    let entity = pick(rng, &[&user, "--user-defaults", "--client-defaults", "--client-id=007"]);
    let limit = pick(rng, &["producer_byte_rate=1GiB", "request_percentage=9000.5"]);
    source.ok(&["quota", "set", entity, limit]);
    let config =
        pick(rng, &["share.isolation.level=read_committed", "consumer.session.timeout.ms=50s"]);
    source.ok(&["group", "config", "set", odd, config]);
    name.to_owned()
}

fn add_schemas(source: &Side, round: u64) {
    let proto = |imported: &str, fields: &str| {
        format!("syntax = \"proto3\";\n{imported}\nmessage {fields}\n")
    };
    source.write("z.proto", &proto("", "Z { int32 a = 1; }"));
    let order = source.write(
        "order.proto",
        &proto("import \"z.proto\";", &format!("Order {{ Z z = 1; int64 n = {}; }}", round + 2)),
    );
    source.ok(&["schema", "register", "orders-value", &order]);
    let json = source.write("any.json", r#"{"type": "object", "description": "a: 'b' # é\n"}"#);
    source.ok(&["schema", "register", NAMES[round as usize + 1], &json]);
    source.ok(&[
        "schema",
        "compatibility",
        "orders-value",
        ["FULL", "NONE", "FORWARD"][round as usize],
    ]);
}

#[test]
fn export_survives_a_round_trip() {
    let source = Side::new("KLOG_TEST_SOURCE");
    let target = Side::new("KLOG_TEST_TARGET");
    let has_registries = source.flags.is_empty() && target.flags.is_empty();
    let export: &[&str] =
        if has_registries { &["export"] } else { &["export", "--without=schemas"] };
    let mut rng =
        Rng::with_seed(std::env::var("KLOG_TEST_SEED").map_or(1, |seed| seed.parse().unwrap()));

    // Only other clients can create this ACL.
    let binding = "acls: [{binding: {principal: 'Group:ops', permission: allow, operation: read, \
        resource: group, name: 'a*b', pattern: literal, host: '*'}}]";
    source.ok(&["apply", "-f", &source.write("binding.yaml", binding)]);

    for (default, _) in DEFAULTS {
        source.ok(&["config", "set", "-y", default]);
    }
    if has_registries {
        source.ok(&["schema", "compatibility", "--global", "FULL_TRANSITIVE"]);
    }

    let mut passwords = "users:\n".to_owned();
    for round in 0..ROUNDS {
        for number in [0, 1].map(|index| round as usize * 2 + index) {
            passwords +=
                &format!("- {{name: '{}', password: pw}}\n", add_random(&source, &mut rng, number));
        }
        if has_registries {
            add_schemas(&source, round);
        }
        let exported = source.ok(export);
        let file = target.write("exported.yaml", &exported);
        target.ok(&["apply", "-y", "-f", &file, "-f", &target.write("passwords.yaml", &passwords)]);
        // Apache Kafka shows a change some time after its response.
        until("both exports are equal", TEST_TIMEOUT, || {
            (target.ok(export) == exported).then_some(())
        });
        for side in [&source, &target] {
            side.ok(&["apply", "--prune", "--check", "-f", &file]);
        }
        // These do not share the export's code.
        for kind in ["acl", "quota"] {
            assert_eq!(source.ok(&[kind, "list"]), target.ok(&[kind, "list"]));
        }
        let topic = NAMES[round as usize * 2];
        assert_eq!(source.retention_of(topic), target.retention_of(topic));
        assert!(target.retention_of(topic).contains(&"-1".to_owned()));
        if has_registries {
            let level = target.ok(&["schema", "compatibility", "z.proto"]);
            assert!(level.contains("FULL_TRANSITIVE"), "{level}");
        }
    }
}
