//! AWS Glue Schema Registry, as a mock. `tests/clients/glue` checks the format and the signatures.

use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::support::Node;
use crate::support::console::Console;
use crate::support::mock_http::MockServer;
use crate::support::sandbox::{CommandOutput, Sandbox};

const GLUE: &str = "--registry glue://eu-west-1/shop";
const UUID: &str = "0b7e6c52-3f0a-4c59-9d1e-5a8f2b6c7d90";
const TOKEN: &str = "session/t0ken";
const HEX_LINES: &str = r"%v{hex}\n";
const OK: &str = "200 OK";
const BAD: &str = "400 Bad Request";
const SCHEMA: &str = r#"{"type":"record","name":"R","fields":[{"name":"id","type":"int"}]}"#;
/// `{"id":1}` as hex digits, without and with zlib.
const PLAIN: &str = "03000b7e6c523f0a4c599d1e5a8f2b6c7d9002";
const ZLIB: &str = "03050b7e6c523f0a4c599d1e5a8f2b6c7d90789c63020000030003";

struct Scene {
    sandbox: Sandbox,
    glue: MockServer,
    node: Option<Node>,
}

impl Scene {
    /// Glue gives these responses in turn, and then always the last.
    fn new(responses: Vec<(&'static str, Value)>) -> Scene {
        let glue = MockServer::start(None, move |count, _| {
            let (status, body) = &responses[count.min(responses.len() - 1)];
            (*status, body.to_string())
        });
        Scene { sandbox: Sandbox::new(), glue, node: None }
    }

    fn with_broker() -> Scene {
        Scene { node: Some(Node::start()), ..Scene::new(vec![version(1, "AVAILABLE")]) }
    }

    fn run(&self, words: &str) -> CommandOutput {
        self.run_with_input(words, "")
    }

    fn run_with_input(&self, words: &str, input: &str) -> CommandOutput {
        let output = assert_cmd::Command::from_std(self.command(words)).write_stdin(input).output();
        CommandOutput::from_output(&output.unwrap())
    }

    fn command(&self, words: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        let home = self.sandbox.path("");
        command.env_clear().env("HOME", &home).current_dir(&home).envs([
            ("AWS_ENDPOINT_URL", self.glue.url.as_str()),
            ("AWS_ACCESS_KEY_ID", "KEY"),
            ("AWS_SECRET_ACCESS_KEY", "s3cret"),
            ("AWS_SESSION_TOKEN", TOKEN),
            ("AWS_REGION", "eu-west-1"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ]);
        if let Some(node) = &self.node {
            command.args(["-b", node.address()]);
        }
        command.args(words.split(' '));
        command
    }

    #[track_caller]
    fn ok(&self, words: &str) -> CommandOutput {
        self.run(words).assert_success()
    }

    fn store(&self, topic: &str, values: &[&str]) {
        let words = format!("produce {topic} --create=1 -f {HEX_LINES}");
        self.run_with_input(&words, &(values.join("\n") + "\n")).assert_success();
    }

    fn stored(&self, topic: &str) -> Vec<String> {
        let output = self.ok(&format!("consume {topic} -o beginning -e -f {HEX_LINES}"));
        output.stdout.lines().map(str::to_owned).collect()
    }

    fn inputs(&self) -> Vec<Value> {
        self.glue.requests().iter().map(|request| request.body.parse().unwrap()).collect()
    }
}

fn version(number: i32, status: &str) -> (&'static str, Value) {
    let output = json!({
        "SchemaVersionId": UUID,
        "SchemaDefinition": SCHEMA,
        "DataFormat": "AVRO",
        "VersionNumber": number,
        "Status": status,
    });
    (OK, output)
}

fn error(status: &'static str, name: &str, message: &str) -> (&'static str, Value) {
    (status, json!({ "__type": name, "Message": message }))
}

#[test]
fn list_follows_every_page() {
    let scene = Scene::new(vec![
        (OK, json!({ "Schemas": [{ "SchemaName": "b" }], "NextToken": "one" })),
        (OK, json!({ "Schemas": [], "NextToken": "two" })),
        (OK, json!({ "Schemas": [{ "SchemaName": "a" }] })),
        version(3, "AVAILABLE"),
    ]);
    let listed = scene.ok(&format!("schema list --json {GLUE}")).json();
    let row = |name: &str| json!({ "subject": name, "version": 3, "id": null, "guid": UUID, "type": "AVRO", "deleted": false });
    assert_eq!(listed["schemas"], json!([row("a"), row("b")]));
    let inputs = scene.inputs();
    let tokens = Vec::from_iter(inputs[..3].iter().map(|input| input["NextToken"].as_str()));
    assert_eq!(tokens, [None, Some("one"), Some("two")]);
    assert_eq!(inputs[0]["RegistryId"]["RegistryName"], "shop");
}

#[test]
fn latest_version_is_one_that_producers_may_use() {
    let item = |number: i32, status: &str| json!({ "VersionNumber": number, "Status": status });
    let items = [item(3, "FAILURE"), item(2, "AVAILABLE"), item(1, "AVAILABLE")];
    let scene = Scene::new(vec![
        version(3, "FAILURE"),
        (OK, json!({ "Schemas": items })),
        version(2, "AVAILABLE"),
        version(3, "FAILURE"),
    ]);
    assert_eq!(scene.ok(&format!("schema get a --json {GLUE}")).json()["version"], 2);
    assert_eq!(scene.inputs()[2]["SchemaVersionNumber"], json!({ "VersionNumber": 2 }));
    scene.run(&format!("schema get a:3 {GLUE}")).assert_failure(1, &["the status FAILURE"]);
}

#[test]
fn throttled_and_failed_requests_are_retried() {
    let scene = Scene::new(vec![
        error(BAD, "com.amazonaws.glue#ThrottlingException", "Rate exceeded"),
        error("500 Internal Server Error", "InternalServiceException", ""),
        version(1, "AVAILABLE"),
    ]);
    assert_eq!(scene.ok(&format!("schema get a {GLUE}")).stdout.trim(), SCHEMA);
    assert_eq!(scene.inputs().len(), 3);
}

#[test]
fn errors_name_the_cause_and_hide_the_token() {
    let throttled = "400 Bad Request\r\nRetry-After: 300";
    for (status, name, words) in [
        (BAD, "AccessDeniedException", ["glue:GetSchemaVersion", "from the environment"]),
        (BAD, "ExpiredTokenException", ["get-caller-identity", "from the environment"]),
        (BAD, "EntityNotFoundException", ["klog schema list", "glue://eu-west-1/shop"]),
        (throttled, "ThrottlingException", ["try again later", "ThrottlingException"]),
        ("404 Not Found", "", ["HTTP 404", "glue://eu-west-1/shop"]),
    ] {
        let scene = Scene::new(vec![error(status, name, &format!("got {TOKEN}"))]);
        let output = scene.run(&format!("schema get a {GLUE}")).assert_failure(1, &words);
        assert!(!output.stderr.contains(TOKEN), "{output:?}");
        assert_eq!(scene.inputs().len(), 1, "{name}");
    }
}

#[test]
fn other_schema_commands_send_nothing() {
    let scene = Scene::new(vec![version(1, "AVAILABLE")]);
    for words in ["register a a.avsc", "check a a.avsc", "delete a --dry-run", "compatibility a"] {
        scene.run(&format!("schema {words} {GLUE}")).assert_failure(1, &["read-only in klog"]);
    }
    assert!(scene.inputs().is_empty());
}

#[test]
fn requests_are_signed_as_the_aws_profile_of_the_brokers() {
    let scene = Scene::new(vec![version(1, "AVAILABLE")]);
    let keys = "[work]\naws_access_key_id = WORK\naws_secret_access_key = x\n";
    std::fs::create_dir(scene.sandbox.path(".aws")).unwrap();
    std::fs::write(scene.sandbox.path(".aws/credentials"), keys).unwrap();
    scene.ok("schema get a -X sasl.aws.profile=work --registry glue://us-east-2/shop");
    let authorization = &scene.glue.requests()[0].authorization;
    assert!(authorization.contains("Credential=WORK/"), "{authorization}");
    assert!(authorization.contains("/us-east-2/glue/aws4_request"), "{authorization}");
}

#[test]
fn records_pass_through_the_pipeline() {
    let scene = Scene::with_broker();
    scene.store("t", &[PLAIN, ZLIB]);
    let consume = "consume t -o beginning -e";
    let both = "{\"id\":1}\n{\"id\":1}\n";
    assert_eq!(scene.ok(&format!("{consume} -s auto --where .value.id==1 {GLUE}")).stdout, both);
    assert_eq!(scene.inputs(), [json!({ "SchemaVersionId": UUID })]);
    std::fs::write(scene.sandbox.path("r.avsc"), SCHEMA).unwrap();
    assert_eq!(scene.ok(&format!("{consume} -s value=r.avsc")).stdout, both);

    scene.store("swapped", &[ZLIB, PLAIN]);
    scene.ok(&format!("topic diff t swapped --ignore timestamps {GLUE}"));
    scene.ok(&format!("topic copy t edited --map .value.id=2 {GLUE}"));
    let edited = scene.ok(&format!("consume edited -o beginning -e -s auto {GLUE}"));
    assert_eq!(edited.stdout, both.replace('1', "2"));
    assert!(scene.stored("edited")[1].starts_with("0305"));
    scene.run(&format!("topic diff t edited {GLUE}")).assert_failure(1, &[]);

    let words = format!("produce keyed --create=1 -K = --key-schema k --value-schema raw {GLUE}");
    scene.run_with_input(&words, "{\"id\":1}=a\n{\"id\":2}=b\n").assert_success();
    let found = scene.ok(&format!("consume keyed -o beginning -e --key {{\"id\":2}} {GLUE}"));
    assert_eq!(found.stdout, "b\n");

    scene.store("torn", &[&ZLIB[..ZLIB.len() - 4]]);
    let torn = scene.run(&format!("consume torn -o beginning -e -s auto {GLUE}"));
    torn.assert_failure(1, &["zlib", "--on-error"]);
}

#[test]
fn records_without_their_registry_name_glue() {
    let scene = Scene::with_broker();
    scene.store("t", &[PLAIN]);
    let confluent = format!("consume t -o beginning -e -s auto --registry {}", scene.glue.url);
    for words in [
        "consume t -o beginning -e --where .value.id==1",
        "topic copy t masked --map .value.id=0",
        &confluent,
    ] {
        let output = scene.run(words);
        assert_ne!(output.code, 0, "{output:?}");
        assert!(output.stderr.contains("glue://REGION/REGISTRY"), "{output:?}");
    }
    assert!(scene.inputs().is_empty());

    scene.run_with_input("produce t", "{\"id\":2}").assert_failure(1, &["AWS Glue"]);
    scene.run_with_input(&format!("produce t {GLUE}"), "{\"id\":1}").assert_success();
    assert_eq!(scene.inputs()[0]["SchemaId"]["SchemaName"], "t");
    let words = format!("produce t -f {HEX_LINES} {GLUE}");
    scene.run_with_input(&words, &format!("{ZLIB}\n")).assert_success();
    assert_eq!(scene.stored("t"), [PLAIN, PLAIN, ZLIB]);
}

#[test]
fn errors_say_that_the_registry_is_of_the_other_kind() {
    let scene = Scene::with_broker();
    scene.store("glue", &[PLAIN]);
    scene.store("confluent", &["000000000102"]);
    let confluent = format!("--registry {}", scene.glue.url);
    for (topic, registry, needed) in
        [("glue", &*confluent, "glue://REGION/REGISTRY"), ("confluent", GLUE, "Confluent registry")]
    {
        for words in [
            format!("consume {topic} -o beginning -e -s auto"),
            format!("topic copy {topic} {topic}-set --map .value.id=0"),
            format!("topic copy {topic} {topic}-del --map del(.value.id)"),
            format!("produce {topic}"),
        ] {
            let output = scene.run_with_input(&format!("{words} {registry}"), "{\"id\":1}");
            output.assert_failure(1, &[needed, "switch"]);
        }
        assert!(scene.stored(&format!("{topic}-del")).is_empty());
    }
}

#[test]
fn copy_fails_unless_the_named_target_registry_has_the_schema() {
    let missing = error(BAD, "EntityNotFoundException", "");
    let found = version(1, "AVAILABLE");
    let scene = Scene { node: Some(Node::start()), ..Scene::new(vec![missing, found]) };
    scene.store("t", &[PLAIN, ZLIB]);
    scene.store("confluent", &["000000000102"]);
    scene.store("plain", &["7b7d"]);
    let to = format!("--to {} --to-registry", scene.node.as_ref().unwrap().address());
    let other = "glue://us-east-2/other";
    for (topics, target) in [
        (format!("t a {GLUE}"), other),
        (format!("t b {GLUE}"), scene.glue.url.as_str()),
        ("confluent c".to_owned(), other),
    ] {
        let output = scene.run(&format!("topic copy {topics} {to} {target}"));
        output.assert_failure(1, &[&format!("is not in {target}"), "--keep-schema-ids"]);
    }
    for topic in ["a", "b", "c"] {
        assert!(scene.stored(topic).is_empty(), "{topic}");
    }

    // Now the target has the version too.
    scene.ok(&format!("topic copy t shared {GLUE} {to} {other}"));
    assert_eq!(scene.stored("shared"), [PLAIN, ZLIB]);
    scene.ok(&format!("topic copy confluent kept {to} {other} --keep-schema-ids"));
    scene.ok(&format!("topic copy plain as-is {GLUE} {to} {other}"));

    // A 64-bit key can start like one of Confluent's ids.
    let produce = r"produce keyed --create=1 -f %k{hex}=%v\n";
    scene.run_with_input(produce, "0000018f2b6c7d90={\"id\":1}\n").assert_success();
    scene.ok(&format!("topic copy keyed encoded {to} {other} --value-schema s"));
    assert_eq!(scene.stored("encoded"), [PLAIN]);
}

#[test]
fn compressed_records_are_not_searched_as_stored() {
    let scene = Scene::with_broker();
    scene.store("t", &[ZLIB]);
    let grep = "consume t -o beginning -e --grep id -f %o";
    scene.run(grep).assert_failure(1, &["glue://REGION/REGISTRY"]);
    assert_eq!(scene.ok(&format!("{grep} {GLUE}")).stdout, "0");
    assert_eq!(scene.ok(&format!("{grep} -s raw")).stdout, "");

    scene.store("plain", &[PLAIN, &ZLIB.replace("789c", "6964")]);
    assert_eq!(scene.ok("consume plain -o beginning -e --grep id -f %o").stdout, "1");
}

#[test]
fn diff_decodes_with_glue_on_either_side() {
    let scene = Scene::with_broker();
    scene.store("a", &[PLAIN, ZLIB]);
    scene.store("b", &[PLAIN, PLAIN]);
    scene.store("edited", &[PLAIN, &PLAIN.replace("9002", "9004")]);
    let to = format!("--ignore timestamps --to {}", scene.node.as_ref().unwrap().address());
    let [glue, confluent] = ["glue://eu-west-1/shop", scene.glue.url.as_str()];
    for [first, second] in [[glue, confluent], [confluent, glue]] {
        let flags = format!("{to} --registry {first} --to-registry {second}");
        scene.ok(&format!("topic diff a b {flags}"));
        let output = scene.run(&format!("topic diff a edited {flags}")).assert_failure(1, &[]);
        assert!(output.stdout.contains("1 changed"), "{output:?}");
    }
}

#[test]
fn copies_and_backups_keep_the_bytes() {
    let scene = Scene::with_broker();
    scene.store("t", &[PLAIN, ZLIB]);
    scene.ok(&format!("topic copy t copy {GLUE}"));
    for words in ["backup without -t t".to_owned(), format!("backup with -t t {GLUE}")] {
        let output = scene.ok(&words);
        assert_eq!(output.stderr.matches("the schemas stay in AWS Glue").count(), 1, "{output:?}");
    }
    scene.ok(&format!("restore with --prefix old. {GLUE}"));
    for topic in ["copy", "old.t"] {
        assert_eq!(scene.stored(topic), [PLAIN, ZLIB], "{topic}");
    }
    assert!(scene.inputs().is_empty());
}

#[test]
fn console_decodes_and_encodes_behind_its_token() {
    const CONSOLE_TOKEN: &str = "0123456789abcdef";
    let scene = Scene::with_broker();
    scene.store("t", &[ZLIB]);
    let mut command = scene.command(&format!("console --listen 127.0.0.1:0 {GLUE}"));
    command.env("KLOG_CONSOLE_TOKEN", CONSOLE_TOKEN);
    let console = Console::spawn(command);
    let (_, reply) = console.send("POST", "/login", &format!("token={CONSOLE_TOKEN}"));
    let reply: Value = reply.parse().unwrap();
    let user_info = STANDARD.encode(format!("browser:{}", reply["secret"].as_str().unwrap()));
    let header = format!("Authorization: Basic {user_info}");

    for (path, text) in [
        ("/topics/t/records/0/0", format!("version {UUID}")),
        ("/topics/t/produce?partition=0&offset=0", format!("guid:{UUID}")),
        ("/schemas/show?name=t", UUID.to_owned()),
    ] {
        let (status, page) = console.exchange("GET", path, &header, "");
        assert!(status == 200 && page.contains(&text), "{path}: {page}");
    }
    for schema in [String::new(), format!("guid:{UUID}")] {
        let value = format!("value_encoding=schema&value_schema={schema}&value={{\"id\":1}}");
        let form = format!("topic=t&key=&key_encoding=null&{value}");
        let (status, page) = console.exchange("POST", "/produce", &header, &form);
        assert_eq!(status, 200, "{page}");
    }
    assert_eq!(scene.stored("t"), [ZLIB, PLAIN, PLAIN]);
}

#[test]
fn piped_values_with_a_schema_id_get_one_hint() {
    let scene = Scene::with_broker();
    let hints_count = |topic: &str, flags: &str| {
        let words = format!("consume {topic} -o beginning -e{flags}");
        let output = scene.command(&words).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        (String::from_utf8_lossy(&output.stderr).matches("-s auto").count(), output.stdout)
    };
    scene.store("confluent", &["000000000102", "000000000102"]);
    assert_eq!(hints_count("confluent", ""), (1, b"\0\0\0\0\x01\x02\n".repeat(2)));
    assert_eq!(hints_count("confluent", " --sample 100%").0, 1);
    for flags in [" -s raw", " -q", " -J"] {
        assert_eq!(hints_count("confluent", flags).0, 0, "{flags}");
    }
    scene.store("glue", &[PLAIN, ZLIB]);
    assert_eq!(hints_count("glue", "").0, 1);
    scene.store("numbers", &["0000018f2b6c7d90", "7b7d"]);
    assert_eq!(hints_count("numbers", "").0, 0);
}
