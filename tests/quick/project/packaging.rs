//! The release archive, and the commands of the systemd unit and the container image.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_yaml::Value;

use crate::support::system::unshare;
use crate::support::{TEST_TIMEOUT, skip};

const KLOG: &str = env!("CARGO_BIN_EXE_klog");
const ROOT: &str = env!("CARGO_MANIFEST_DIR");

fn read(file: &str) -> String {
    fs::read_to_string(Path::new(ROOT).join(file)).unwrap()
}

fn line_after<'a>(text: &'a str, prefix: &str) -> &'a str {
    text.lines().find_map(|line| line.strip_prefix(prefix)).unwrap()
}

fn words(list: &Value) -> Vec<&str> {
    list.as_sequence().unwrap().iter().map(|word| word.as_str().unwrap()).collect()
}

#[track_caller]
fn stdout(command: Command) -> String {
    String::from_utf8(
        assert_cmd::Command::from_std(command)
            .timeout(TEST_TIMEOUT)
            .assert()
            .success()
            .get_output()
            .stdout
            .clone(),
    )
    .unwrap()
}

/// Returns a command that runs `server` and, once it is ready, the shell commands of `client`. They
/// have their own network and process namespaces, so the default ports are free and no process
/// survives. The host name `kafka` is a loopback address other than localhost. Returns `None`, to
/// skip the test, if namespaces are unavailable.
fn isolated(directory: &Path, server: &str, client: &str) -> Option<Command> {
    let namespaces = ["--mount", "--net", "--pid", "--kill-child"];
    if !unshare(&namespaces)
        .args(["ip", "link", "set", "lo", "up"])
        .status()
        .is_ok_and(|status| status.success())
    {
        skip("network namespaces and the ip program");
        return None;
    }
    fs::write(directory.join("hosts"), "127.0.0.1 localhost\n127.0.0.2 kafka\n").unwrap();
    let script = format!(
        "ip link set lo up; mount --bind hosts /etc/hosts; mkfifo ready
         {server} >ready &
         exec 3<ready; read -r line <&3
         {client}
         kill $!; wait $!"
    );
    let path = format!(
        "{}:{}",
        Path::new(KLOG).parent().unwrap().display(),
        std::env::var("PATH").unwrap()
    );
    let mut command = unshare(&namespaces);
    command
        .args(["sh", "-ec", &script])
        .current_dir(directory)
        .env_clear()
        .env("PATH", path)
        .env("HOME", directory);
    Some(command)
}

#[test]
fn the_entrypoint_serves_the_compose_example() {
    let directory = tempfile::tempdir().unwrap();
    let dockerfile = read("packaging/Dockerfile");
    let entrypoint: Value = serde_yaml::from_str(line_after(&dockerfile, "ENTRYPOINT ")).unwrap();
    let compose: Value = serde_yaml::from_str(&read("examples/compose.yaml")).unwrap();
    let service = &compose["services"]["kafka"];
    let server = [words(&entrypoint), words(&service["command"])].concat().join(" ");
    let client = format!(
        "{} >/dev/null
         echo '\"string\"' >order.avsc
         echo '\"lamp\"' | klog produce orders -b kafka:29092 --registry http://kafka:8081 --value-schema order.avsc
         klog consume orders -b localhost:9092 --registry http://localhost:8081 -s value=avro -g billing -o start -c 1",
        words(&service["healthcheck"]["test"])[1..].join(" ")
    );
    let Some(mut command) = isolated(directory.path(), &server, &client) else { return };
    for (name, value) in service["environment"].as_mapping().unwrap() {
        command.env(name.as_str().unwrap(), value.as_str().unwrap());
    }
    let (variable, volume) = line_after(&dockerfile, "ENV ").split_once('=').unwrap();
    assert_eq!(words(&service["volumes"]), [format!("data:{volume}")]);
    command.env(variable, directory.path().join("volume"));
    assert_eq!(stdout(command), "lamp\n");
    assert!(directory.path().join("volume/orders-2").is_dir());
}

#[test]
fn the_unit_stores_data_in_its_working_directory_and_does_not_retry_a_bad_config() {
    let directory = tempfile::tempdir().unwrap();
    let unit = read("packaging/klog.service");
    let server = line_after(&unit, "ExecStart=/usr/local/bin/").replace("/etc/klog/", "");
    fs::write(directory.path().join("klog.yaml"), "listen: 127.0.0.1:9092\n").unwrap();
    let client =
        format!("echo lamp | klog produce orders; echo 'lisen: x' >klog.yaml; {server} || echo $?");
    let Some(command) = isolated(directory.path(), &server, &client) else { return };
    assert_eq!(stdout(command).trim(), line_after(&unit, "RestartPreventExitStatus="));
    assert!(directory.path().join("klog-data/orders-0").is_dir());
}

#[test]
fn the_archive_matches_its_checksum_and_extracts_into_a_prefix() {
    let directory = tempfile::tempdir().unwrap();
    // A wrapper stands in for the debug binary, which is slow to compress.
    let script = r#"
        printf '#!/bin/sh\nexec "$KLOG" "$@"\n' >wrapper; chmod +x wrapper
        archive=$(KLOG_BINARY=./wrapper "$ROOT/packaging/archive" 'out put')
        (cd 'out put'; sha256sum --check --quiet klog-*.tar.gz.sha256)
        tar --extract --strip-components 1 --file "$archive"
        diff -r "$ROOT/man" share/man/man1
        cmp "$ROOT/completions/klog.bash" share/bash-completion/completions/klog
        ls share/zsh/site-functions/_klog share/fish/vendor_completions.d/klog.fish lib/systemd/system/klog.service >/dev/null
        bin/klog --version"#;
    let mut command = Command::new("sh");
    command.args(["-ec", script]).current_dir(directory.path()).env("KLOG", KLOG).env("ROOT", ROOT);
    assert_eq!(stdout(command), format!("klog {}\n", env!("CARGO_PKG_VERSION")));
}
