//! Keeps the broker and the client from going around `host`, which would make a simulation depend
//! on something other than its seed.

use super::{assert_none, sources};

/// The modules that a simulated node or client runs.
const SIMULATED: &[&str] = &[
    "types",
    "security::tls",
    "net",
    "net::accept",
    "net::monitor",
    "client",
    "broker::peer",
    "broker::log",
    "broker::partition",
    "broker",
];

/// Each source of nondeterminism, and the files that may use it because no simulation runs them or
/// because the use has no effect on a run.
const BANNED: &[(&str, &[&str])] = &[
    ("tokio::select!", &[]),
    ("tokio::spawn", &[]),
    ("task::spawn", &[]),
    ("task::JoinSet", &[]),
    ("tokio::net", &["broker/server/sockets.rs"]),
    ("tokio::fs", &[]),
    ("as_raw_fd", &["broker/server/sockets.rs"]),
    ("setsockopt", &[]),
    ("getrandom", &[]),
    ("fastrand::f64", &[]),
    ("fastrand::bool", &[]),
    ("fastrand::u", &[]),
    ("Rng::new", &[]),
    ("available_parallelism", &["client/producer/compressor.rs"]),
    ("SystemTime::now", &[]),
    // Only for log lines, file names, HTTP responses and the expiry of OAuth tokens.
    (
        "Timestamp::now",
        &[
            "broker/telemetry/notices.rs",
            "broker/drivers/quorum/quarantine.rs",
            "broker/drivers/quorum/recovery.rs",
            "net/http_client/",
            "client/sasl/",
        ],
    ),
    (
        "thread::Builder",
        &[
            "broker/runtime/waker.rs",
            "broker/storage/partitions",
            "net/blocking.rs",
            "client/producer/compressor.rs",
        ],
    ),
    ("std::thread::spawn", &[]),
    (".sync_all()", &[]),
    (".sync_data()", &[]),
];

/// Like [`BANNED`], for an item of a module of the standard library.
const BANNED_IMPORTS: &[(&str, &str, &[&str])] = &[
    (
        "std::time::",
        "Instant",
        &["net/http_client/", "client/sasl/", "broker/log/producers/budget.rs"],
    ),
    ("std::collections::", "HashMap", &["broker/log/compaction/cleaner.rs"]),
    ("std::collections::", "HashSet", &[]),
];

#[test]
fn tidy_simulated_code_uses_host() {
    let mut bad = Vec::new();
    for source in sources("src/lib") {
        if !SIMULATED.contains(&source.module.as_str()) {
            continue;
        }
        let is_exempt = |files: &[&str]| {
            files.iter().any(|file| source.path.starts_with(&format!("src/lib/{file}")))
        };

        for (pattern, exempt) in BANNED {
            if !is_exempt(exempt) {
                source.ban(pattern, "cannot be simulated: use `crate::host`", &mut bad);
            }
        }
        for (module, item, exempt) in BANNED_IMPORTS {
            let code: Vec<&str> = source.code.iter().map(|(_, line)| line.as_str()).collect();
            let imported = super::modules_named(&code.join("\n"), module);
            if imported.iter().any(|name| name == item) && !is_exempt(exempt) {
                bad.push(format!("{}: use `crate::host::{item}`", source.path));
            }
        }
    }
    assert_none(bad);
}
