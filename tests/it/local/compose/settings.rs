//! What a Compose project sets is applied or named, wherever the project puts it.

use std::fs;

use super::{BROKER, Project, assert_contains, topics};

const DRY_RUN: &str = "cluster up -f compose.yml --dry-run";
const CREATE: &str = "kafka-topics.sh --create --topic";

/// Adds a service with port `P1`, and with `config` as the file `config` of the project.
fn with_service(image: &str, attribute: &str, config: &str) -> Project {
    Project::new(&format!(
        "{BROKER}  other:\n    image: {image}\n    ports: ['${{P1}}:8080']\n    {attribute}\n"
    ))
    .file("config", config)
}

#[test]
fn ui_login_read_only_mode_and_tls_are_found_in_any_source() {
    const OPEN: &str = "by klog's console";
    const TOKEN: &str = "by klog's console, with a token in its URL instead of the login";
    const READ_ONLY: &str = "by klog's console, read-only";
    const MOUNTED: &str = "volumes: ['./config:/etc/kafkaui/dynamic_config.yaml']";
    for (image, attribute, config, expected) in [
        ("kafka-ui", "environment: {AUTH_TYPE: LOGIN_FORM}", "", TOKEN),
        ("kafka-ui", "environment: {auth.type: LOGIN_FORM}", "", TOKEN),
        ("kafka-ui", "environment: {JAVA_OPTS: -Xmx1g -Dauth.type=LDAP}", "", TOKEN),
        (
            "kafka-ui",
            r#"environment: {SPRING_APPLICATION_JSON: '{"auth": {"type": "OAUTH2"}}'}"#,
            "",
            TOKEN,
        ),
        (
            "kafka-ui",
            MOUNTED,
            "auth: {type: LOGIN_FORM}\nspring.security.user.password: s3cret",
            TOKEN,
        ),
        ("kafka-ui", MOUNTED, "auth:\n  type: ${AUTH:DISABLED}", OPEN),
        ("kafka-ui", MOUNTED, "password: s3cret: [", TOKEN),
        (
            "kafka-ui",
            &format!("{MOUNTED}\n    environment: [AUTH_TYPE=DISABLED]"),
            "auth.type: LOGIN_FORM",
            OPEN,
        ),
        (
            "kafka-ui",
            MOUNTED,
            "kafka:\n  clusters:\n    - name: a\n      readOnly: true",
            READ_ONLY,
        ),
        ("kafka-ui", "environment: ['kafka.clusters[0].read-only=true']", "", READ_ONLY),
        (
            "kafka-ui",
            "configs: [{source: c, target: /a.yml}]\nconfigs: {c: {content: 'auth.type: LDAP'}}",
            "",
            TOKEN,
        ),
        (
            "kafka-ui",
            "environment: [KAFKA_CLUSTERS_0_PROPERTIES_SASL_LOGIN_CALLBACK_HANDLER_CLASS=a.B]",
            "",
            OPEN,
        ),
        ("kafka-ui", "environment: [KAFKA_CLUSTERS_0_SSL_KEYSTORELOCATION=/a.jks]", "", OPEN),
        (
            "kafka-ui",
            MOUNTED,
            "server.ssl.key-store: /a.jks",
            "klog cannot apply its TLS setting server.ssl.key-store",
        ),
        ("kafka-ui", MOUNTED, "server.ssl: {key-store: /a.jks, enabled: false}", OPEN),
        (
            "akhq",
            r#"environment: {AKHQ_CONFIGURATION: "micronaut:\n  security:\n    enabled: true"}"#,
            "",
            TOKEN,
        ),
        (
            "akhq",
            "volumes: ['./config:/app/application.yml']",
            "akhq.security.default-group: reader",
            READ_ONLY,
        ),
        ("kafdrop", "environment: {CMD_ARGS: --topic.deleteEnabled=false}", "", READ_ONLY),
        (
            "redpandadata/console",
            "volumes: ['./config:/c']\n    environment: [CONFIG_FILEPATH=/c]",
            "login: {enabled: true}",
            TOKEN,
        ),
    ] {
        let plan = with_service(image, attribute, config).plan("", "");
        assert_eq!(plan["compose"][1]["detail"], expected, "{attribute} {config}");
    }
}

#[test]
fn registry_security_is_an_error_in_any_source() {
    const MOUNTED: &str = "volumes: ['./config:/etc/schema-registry/schema-registry.properties']";
    for (image, attribute, config, name) in [
        ("cp-schema-registry", MOUNTED, "authentication.method=BASIC", "authentication.method"),
        ("cp-schema-registry", MOUNTED, "listeners=https://0.0.0.0:8080", "listeners"),
        (
            "cp-schema-registry",
            "environment: [schema.registry.authentication.method=BASIC]",
            "",
            "schema.registry.authentication.method",
        ),
        (
            "karapace",
            "volumes: ['./config:/karapace.json']",
            r#"{"registry_authfile": "/users"}"#,
            "registry_authfile",
        ),
        (
            "karapace",
            "environment: [KARAPACE_SERVER_TLS_CERTFILE=/a.pem]",
            "",
            "KARAPACE_SERVER_TLS_CERTFILE",
        ),
    ] {
        let project = with_service(image, attribute, config);
        project
            .klog(DRY_RUN)
            .assert_failure(2, &[&format!("cannot apply the security setting {name}")]);
        assert_eq!(project.plan("", "--without registry")["compose"][1]["action"], "skipped");
    }
    let client_side = with_service(
        "cp-schema-registry",
        MOUNTED,
        "kafkastore.ssl.key.password=s3cret\nauthentication.method=NONE",
    );
    assert_eq!(client_side.plan("", "")["compose"][1]["action"], "replaced");
}

#[test]
fn redpanda_security_is_recognized_by_whole_names() {
    let text = "services:\n  rp:\n    image: redpanda\n    ports: ['${P0}:9092', \
         '${P1}:8081']\n    command: redpanda start --set $SET";
    let project = Project::new(text);
    for setting in
        ["cloud_storage_disable_tls=true", "http_authentication=BASIC", "kafka_api_tls[0].name=a"]
    {
        let output = project.klog(&format!("SET=redpanda.{setting} {DRY_RUN}")).assert_success();
        assert_contains(&output.stderr, &["have no effect in klog"]);
    }
    project
        .klog(&format!("SET=redpanda.kafka_api_tls[0].enabled=true {DRY_RUN}"))
        .assert_failure(2, &["kafka_api_tls.0.enabled"]);
    let login = "SET=schema_registry.schema_registry_api[0].authentication_method=http_basic";
    project
        .klog(&format!("{login} {DRY_RUN}"))
        .assert_failure(2, &["authentication_method", "--without registry"]);
    project.plan(login, "--without registry");
}

#[test]
fn topics_are_created_or_reported_wherever_the_project_defines_them() {
    const UNCALLED: &str =
        "klog finds no command that runs /x/init, so topics or users may be missing";
    let inline = format!(
        "configs: [{{source: c, target: /i.sh}}]\nconfigs: {{c: {{content: 't=$U; {CREATE} \
         $$t'}}}}"
    );
    for (attributes, expected, warning) in [
        ("command: init\n    volumes: ['./config:/usr/local/bin/init']".to_owned(), "a/0", ""),
        (
            "command: bash -c 'sleep 1; init'\n    volumes: ['./config:/usr/bin/init']".to_owned(),
            "a/0",
            "",
        ),
        (
            "command: init\n    environment: [PATH=/x:/bin]\n    volumes: ['./config:/x/init']"
                .to_owned(),
            "a/0",
            "",
        ),
        (format!("command: sh /i.sh\n    {inline}"), "b/0", ""),
        (
            format!("command: sleep 9\n    healthcheck: {{test: [CMD-SHELL, '{CREATE} c']}}"),
            "c/0",
            "",
        ),
        ("command: init\n    volumes: ['./config:/x/init']".to_owned(), "", UNCALLED),
        ("command: timeout 9 /x/init\n    volumes: ['./config:/x/init']".to_owned(), "", UNCALLED),
        (
            "command: init\n    environment: ['CREATE_TOPICS=a:1:1']".to_owned(),
            "",
            "what this service does with CREATE_TOPICS",
        ),
    ] {
        let project = with_service("apache/kafka", &attributes, &format!("{CREATE} a"));
        let output = project.klog(&format!("U=b {DRY_RUN} --json")).assert_success();
        assert_eq!(topics(&output.json()), expected, "{attributes}");
        assert!(
            output.stderr.contains(warning) && output.stderr.is_empty() == warning.is_empty(),
            "{attributes}: {}",
            output.stderr
        );
        assert!(!output.stdout.contains("creates no topics"), "{}", output.stdout);
    }
    let debezium = BROKER.replace("apache/kafka", "quay.io/debezium/kafka:2.7")
        + "    environment: ['CREATE_TOPICS=a:2:1,b:1:1:compact']";
    assert_eq!(topics(&Project::new(&debezium).plan("", "")), "a/2 b/1 cleanup.policy=compact");
}

#[test]
fn broker_reads_an_inline_config() {
    let config = "configs: [{source: c, target: /mnt/shared/config/server.properties}]\nconfigs: \
         {c: {content: num.partitions=7}}";
    assert_eq!(
        Project::new(&format!("{BROKER}    {config}")).plan("", "")["nodes"][0]["configs"]["num.partitions"],
        "7"
    );
}

/// The expected values are those of `docker-compose config`.
#[test]
fn env_files_of_an_include_and_the_project_name_are_interpolated() {
    let include = "include: [{path: infra/kafka.yml, env_file: [a.env, b.env]}]\n";
    let rack = "$A|$B|$C|$D|$E|$TOP|${COMPOSE_PROJECT_NAME}";
    let project = Project::new(include)
        .file("infra/kafka.yml", format!("{BROKER}    environment: ['KAFKA_BROKER_RACK={rack}']"))
        .file("infra/.env", "A=own\nC=own")
        .file(".env", "TOP=top")
        .file("a.env", "A=a\nB=a\nTOP=a\nE=$COMPOSE_PROJECT_NAME")
        .file("b.env", "B=b\nD=${A}x");
    let rack = || project.plan("", "")["nodes"][0]["configs"]["broker.rack"].clone();
    assert_eq!(rack(), "a|b||ax|myshop|top|myshop");
    fs::write(project.path("compose.yml"), format!("{include}name: My_$TOP")).unwrap();
    assert_eq!(rack(), "a|b||ax|my_top|top|my_top");
    fs::remove_file(project.path("b.env")).unwrap();
    project.klog(DRY_RUN).assert_failure(2, &["cannot read", "b.env"]);
}

fn with_listener_for_containers() -> Project {
    Project::new(
        "services:
  kafka:
    image: apache/kafka
    ports: ['${P0}:9092', '${P1}:29092']
    environment:
      KAFKA_LISTENERS: HOST://:9092,DOCKER://:29092
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:${P0},DOCKER://host.docker.internal:${P1}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:${PROTOCOL:-PLAINTEXT},DOCKER:PLAINTEXT
      KAFKA_SASL_ENABLED_MECHANISMS: ${PROTOCOL:+PLAIN}",
    )
}

#[test]
fn config_of_a_listener_that_does_not_exist_or_is_not_served_is_a_warning() {
    let dry_run = |listeners: &str, variable: &str| {
        Project::new(&format!(
            "{BROKER}    environment:
      KAFKA_LISTENERS: EXTERNAL://:9092{listeners}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: EXTERNAL:PLAINTEXT,INTERNAL:PLAINTEXT
      KAFKA_LISTENER_NAME_{variable}: PLAIN"
        ))
        .klog(DRY_RUN)
    };
    for listeners in ["", ",INTERNAL://:29092"] {
        for variable in ["INTERNAL_SASL_ENABLED_MECHANISMS", "INTERNAL_SECURITY_PROTOCOL"] {
            let output = dry_run(listeners, variable).assert_success();
            assert_contains(&output.stderr, &["listener.name.internal."]);
        }
    }
    for (variable, expected) in [
        ("EXTERNAL_SASL_ENABLED_MECHANISMS", "applies to no listener"),
        ("EXTRNAL_SASL_ENABLED_MECHANISMS", "matches no listener"),
        ("EXTERNAL_SASL_ENABLD_MECHANISMS", "could weaken security"),
    ] {
        dry_run("", variable).assert_failure(2, &[expected]);
    }
}

#[test]
fn published_listener_that_is_not_served_is_named() {
    let project = with_listener_for_containers();
    let output = project.klog(DRY_RUN).assert_success();
    assert_contains(
        &output.stderr,
        &[
            "listener DOCKER is not served, because it advertises host.docker.internal",
            "add --expose HOST",
        ],
    );
    let secured = project
        .klog(&format!("PROTOCOL=SASL_PLAINTEXT {DRY_RUN} --expose 127.0.0.2"))
        .assert_success();
    assert_contains(
        &secured.stderr,
        &["listener DOCKER is not served", "with SASL if the project is secured"],
    );
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the address 127.0.0.2")]
fn expose_serves_the_listener_for_containers_on_its_port() {
    let project = with_listener_for_containers();
    let exposed = project.address(1).replace("127.0.0.1", "127.0.0.2");
    let up = "cluster up -d -f compose.yml";
    assert_contains(
        &project.klog(&format!("{up} --expose 127.0.0.2")).assert_success().stderr,
        &[&exposed, "DOCKER is for containers"],
    );
    project.klog(&format!("topic create orders -b {exposed}")).assert_success();
    project.shows(&format!("topic list -b {}", project.address(0)), "orders");
    assert!(!project.is_listening(1), "only the exposed address is bound");

    // The option is saved.
    assert_contains(
        &project.klog(up).assert_success().stderr,
        &["already running", "DOCKER is for containers"],
    );
    project.klog("cluster down myshop").assert_success();
    project.klog("cluster up -d myshop --without expose").assert_success();
    assert!(std::net::TcpStream::connect(&exposed).is_err() && !project.is_listening(1));
}

#[test]
fn ui_that_masks_fields_is_skipped() {
    let masking = "environment: [KAFKA_CLUSTERS_0_MASKING_0_TYPE=REMOVE]";
    let output = with_service("kafka-ui", masking, "").klog(DRY_RUN).assert_success();
    assert_contains(&output.stdout, &["skipped", "cannot apply its masking setting"]);
}

#[test]
fn registry_keeps_its_default_compatibility_level() {
    let level = "environment: [SCHEMA_REGISTRY_SCHEMA_COMPATIBILITY_LEVEL=full, \
         'SCHEMA_REGISTRY_LISTENERS=http://0.0.0.0:8080']";
    let project = with_service("cp-schema-registry", level, "");
    project.klog(&DRY_RUN.replace("--dry-run", "-d")).assert_success();
    assert_contains(&project.klog("schema compatibility").assert_success().stdout, &["FULL"]);
}

#[test]
fn settings_that_klog_cannot_apply_are_named() {
    for (image, name, value) in [
        ("cp-schema-registry", "SCHEMA_REGISTRY_LEADER_ELIGIBILITY", "false"),
        ("cp-schema-registry", "SCHEMA_REGISTRY_KAFKASTORE_TOPIC", "other"),
    ] {
        let output = with_service(image, &format!("environment: [{name}={value}]"), "")
            .klog(DRY_RUN)
            .assert_success();
        assert!(output.stderr.contains(&format!("{name} is not applied")), "{}", output.stderr);
    }
}

#[test]
fn a_broker_command_that_edits_its_properties_causes_a_warning() {
    for (command, is_edit) in [
        (
            "echo log.retention.ms=-1 >> /etc/kafka/kafka.properties.template && \
             /etc/kafka/docker/run",
            true,
        ),
        ("sed -i s/a/b/ /server.properties; /etc/kafka/docker/run", true),
        (
            "echo kafka-storage format -c /kafka.properties >> /ensure && kafka-server-start.sh \
             /kafka.properties",
            false,
        ),
    ] {
        let text = format!(
            "services:\n  kafka:\n    image: apache/kafka\n    ports: ['${{P0}}:9092']\n    \
             command: [sh, -c, '{command}']"
        );
        let output = Project::new(&text).klog(DRY_RUN).assert_success();
        assert_eq!(
            output.stderr.contains("edits a properties file"),
            is_edit,
            "{command}: {}",
            output.stderr
        );
    }
}
