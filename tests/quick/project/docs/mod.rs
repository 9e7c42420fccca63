//! Runs the shell examples of the README and `docs/`, and checks their flags and links.
//! CONTRIBUTING.md describes the markers.

mod completeness;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;
use std::thread;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use regex::{Captures, Regex};
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{LONG_SESSION, TEST_TIMEOUT, until};

const KLOG: &str = env!("CARGO_BIN_EXE_klog");
const REPO: &str = env!("CARGO_MANIFEST_DIR");

/// A `host:port`, or a host in the reserved `.example` domain.
static ADDRESS: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(localhost|[\w-]+(\.[\w-]+)+):\d+|[\w-]+:9\d{3}\b|\w+\.example\b").unwrap()
});

static QUOTED_OR_COMMENT: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"'[^']*'|"[^"]*"| #.*"#).unwrap());

/// A `klog` command in a line of shell. The group holds its arguments.
static INVOCATION: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?:^|[|&;(]|\s--\s)\s*(?:\w+=\S*\s+)*(?:klog|cargo run --) ([^|&;()<>]*)").unwrap()
});

#[test]
fn examples_run_and_print_what_is_shown() {
    let pages = match std::env::var("KLOG_DOC_PAGES") {
        Ok(names) => names.split(',').map(|name| Path::new(REPO).join(name)).collect(),
        Err(_) => manual(),
    };
    let mut failed = Vec::new();
    for path in pages {
        // A thread per page, so that one run reports every broken page.
        let page = Page::read(&path);
        if thread::Builder::new()
            .name(path.display().to_string())
            .spawn(move || page.run())
            .unwrap()
            .join()
            .is_err()
        {
            failed.push(path);
        }
    }
    assert!(failed.is_empty(), "examples failed in {failed:?}");
}

#[test]
fn subcommands_and_flags_exist() {
    let help = help_json();
    let mut checked = 0;
    let mut errors = Vec::new();
    for path in manual() {
        for arguments in Page::read(&path).invocations() {
            checked += 1;
            if let Some(word) = unknown_word(&help, &arguments) {
                errors.push(format!("{}: unknown '{word}' in: klog {arguments}", path.display()));
            }
        }
    }
    assert!(checked > 100, "found only {checked} commands");
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

#[test]
fn relative_links_resolve() {
    let link = Regex::new(r"\]\(([^):#]*)(?:#([^)]*))?\)").unwrap();
    let others = [
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "benches/compare/README.md",
        "examples/fixture/README.md",
        "tests/conformance/README.md",
    ];
    let mut errors = Vec::new();
    for path in manual().into_iter().chain(others.map(|name| Path::new(REPO).join(name))) {
        for found in link.captures_iter(&Page::read(&path).prose) {
            let target =
                if found[1].is_empty() { path.clone() } else { path.with_file_name(&found[1]) };
            if !target.exists()
                || found
                    .get(2)
                    .is_some_and(|anchor| !Page::read(&target).has_anchor(anchor.as_str()))
            {
                errors.push(format!("{}: broken link {}", path.display(), &found[0]));
            }
        }
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

/// A link from a packaged page must not lead to a file that `include` in Cargo.toml leaves out.
#[test]
fn packaged_pages_link_only_to_packaged_files() {
    let manifest = fs::read_to_string(Path::new(REPO).join("Cargo.toml")).unwrap();
    let include = manifest.lines().find(|line| line.starts_with("include = ")).unwrap();
    let root = Path::new(REPO).canonicalize().unwrap();
    let link = Regex::new(r"\]\(([^):#]+)[#)]").unwrap();
    let mut errors = Vec::new();
    for path in
        manual().into_iter().chain(["CHANGELOG.md", "CONTRIBUTING.md"].map(|name| root.join(name)))
    {
        for found in link.captures_iter(&Page::read(&path).prose) {
            let target = path.with_file_name(&found[1]).canonicalize().unwrap();
            let top = target.strip_prefix(&root).unwrap().iter().next().unwrap().to_str().unwrap();
            if !top.ends_with(".md") && !include.contains(&format!("\"/{top}\"")) {
                errors.push(format!("{}: {}", path.display(), &found[1]));
            }
        }
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

/// The README and every page under `docs/`.
fn manual() -> Vec<PathBuf> {
    let mut pages = vec![Path::new(REPO).join("README.md")];
    pages.extend(files_under("docs", "md"));
    pages
}

/// The files with an extension, at any depth under a directory of the repository, sorted by path.
fn files_under(dir: &str, extension: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut pending = vec![Path::new(REPO).join(dir)];
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|found| found == extension) {
            files.push(path);
        }
    }
    files.sort();
    files
}

fn help_json() -> Value {
    let output = Command::new(KLOG).arg("--help-json").output().unwrap();
    serde_json::from_slice(&output.stdout).unwrap()
}

/// The first subcommand or flag in `arguments` that `--help-json` does not list.
fn unknown_word<'a>(help: &Value, arguments: &'a str) -> Option<&'a str> {
    let mut subcommand = help;
    let mut words = arguments.split_whitespace().take_while(|word| *word != "--").peekable();
    while let Some(word) = words.next() {
        let children = subcommand["verbs"].as_array().unwrap();
        if ["-", "-h", "--help", "--help-json", "--version"].contains(&word) {
            continue;
        }
        if word.starts_with('-') {
            let (field, name, has_value) = match word.strip_prefix("--") {
                Some(long) => ("name", long.split('=').next().unwrap(), long.contains('=')),
                None => ("short", &word[1..2], word.len() > 2),
            };
            let mut flags =
                [subcommand, help].into_iter().flat_map(|owner| owner["flags"].as_array().unwrap());
            let Some(flag) = flags.find(|flag| flag[field] == name && flag["plain"] == false)
            else {
                return Some(word);
            };
            words.next_if(|next| {
                !has_value
                    && !next.starts_with("--")
                    && flag["value"].is_string()
                    && flag["without_value"].is_null()
            });
        } else if !children.is_empty() {
            let Some(child) = children.iter().find(|child| child["name"] == word) else {
                return Some(word);
            };
            subcommand = child;
        }
    }
    None
}

/// A Markdown file, split into fenced code blocks and the text around them.
struct Page {
    prose: String,
    blocks: Vec<Block>,
}

impl Page {
    fn read(path: &Path) -> Page {
        let text = fs::read_to_string(path).unwrap();
        let mut page = Page { prose: String::new(), blocks: Vec::new() };
        let mut lines = text.lines();
        let mut marker = None;
        while let Some(line) = lines.next().map(str::trim) {
            if let Some(language) = line.strip_prefix("```") {
                let body = lines
                    .by_ref()
                    .take_while(|line| line.trim() != "```")
                    .flat_map(|line| [line, "\n"])
                    .collect();
                page.blocks.push(Block {
                    language: language.to_owned(),
                    marker: marker.take().unwrap_or_default(),
                    body,
                });
            } else {
                assert!(
                    marker.is_none(),
                    "{}: marker {marker:?} must be directly above a code block",
                    path.display()
                );
                marker = line
                    .strip_prefix("<!-- test:")
                    .map(|rest| rest.trim_end_matches("-->").trim().to_owned());
                page.prose.extend([line, "\n"]);
            }
        }
        page
    }

    fn inline_code(&self) -> impl Iterator<Item = &str> {
        self.prose.split('`').skip(1).step_by(2)
    }

    /// The arguments of each `klog` command in the examples and the inline code, with `_` in place
    /// of quoted text.
    fn invocations(&self) -> Vec<String> {
        let examples = self.blocks.iter().flat_map(Block::examples).map(|example| example.command);
        let mut invocations = Vec::new();
        for command in examples.chain(self.inline_code().map(str::to_owned)) {
            for found in INVOCATION.captures_iter(&QUOTED_OR_COMMENT.replace_all(&command, "_")) {
                invocations.push(found[1].to_owned());
            }
        }
        invocations
    }

    /// Whether GitHub derives this anchor from one of the headings.
    fn has_anchor(&self, anchor: &str) -> bool {
        self.prose.lines().filter(|line| line.starts_with('#')).any(|heading| {
            let words = heading
                .to_lowercase()
                .replace(|c: char| !c.is_alphanumeric() && !" -_".contains(c), "");
            words.trim().replace(' ', "-") == anchor
        })
    }

    fn run(&self) {
        let mut shell = Shell::new();
        for block in &self.blocks {
            match block.marker.split_once(' ').unwrap_or((&block.marker, "")) {
                ("skip", "") => continue,
                ("file", name) => fs::write(shell.path("work").join(name), &block.body).unwrap(),
                ("setup", command) => _ = shell.run(command),
                ("" | "varies", "") => {}
                _ => panic!("unknown marker '{}'", block.marker),
            }
            for Example { command, stdout } in block.examples() {
                let actual = shell.run(&command);
                if block.language == "console" && block.marker != "varies" {
                    assert_eq!(rows(&actual), rows(&stdout), "stdout of: {command}");
                }
            }
        }
    }
}

/// Ignores spacing, because tables are aligned on a terminal and tab-separated in a pipe.
fn rows(text: &str) -> Vec<String> {
    text.lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
        .filter(|row| !row.is_empty())
        .collect()
}

struct Block {
    language: String,
    /// The text of the `<!-- test: … -->` comment above the block, or empty.
    marker: String,
    body: String,
}

struct Example {
    command: String,
    stdout: String,
}

impl Block {
    fn examples(&self) -> Vec<Example> {
        let prompt = match self.language.as_str() {
            "console" => "$ ",
            "sh" | "bash" | "shell" => "",
            _ => return Vec::new(),
        };
        let mut examples = Vec::new();
        for line in
            self.body.replace("\\\n", "").lines().map(str::trim).filter(|line| !line.is_empty())
        {
            if let Some(command) = line.strip_prefix(prompt) {
                examples.push(Example { command: command.to_owned(), stdout: String::new() });
            } else if !line.starts_with("klog: ") && !line.starts_with("hint: ") {
                examples
                    .last_mut()
                    .expect("a console block starts with '$ '")
                    .stdout
                    .extend([line, "\n"]);
            }
        }
        examples
    }
}

/// Drops the `KLOG_CLUSTER` of [`Shell::command`] once a page has selected other brokers.
const DESELECT_CLUSTER: &str = r#"
if [ "$KLOG_CLUSTER" = dev ] && { [ -n "$KLOG_BROKERS" ] || grep -qs ^current: ~/klog/config.yaml; }
then unset KLOG_CLUSTER; fi"#;

/// Runs the commands of one page in a temporary directory. Dropping it stops everything that they
/// started.
struct Shell {
    home: TempDir,
    children: Vec<Child>,
    /// Maps the `--listen` address shown for a broker to the one that it really has.
    addresses: BTreeMap<String, String>,
}

impl Shell {
    fn new() -> Shell {
        let shell = Shell {
            home: tempfile::tempdir().unwrap(),
            children: Vec::new(),
            addresses: BTreeMap::new(),
        };
        fs::create_dir(shell.path("work")).unwrap();
        symlink(Path::new(REPO).join("examples"), shell.path("work/examples")).unwrap();
        fs::write(shell.path("exports"), "").unwrap();
        shell
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Runs a command, which must succeed, and returns its stdout.
    fn run(&mut self, command: &str) -> String {
        if command.contains("klog serve") {
            return self.serve(command);
        }
        let real = |shown: &Captures| match self.addresses.get(&shown[0]) {
            Some(address) => address.clone(),
            None => panic!(
                "this page started no broker at {}; mark the block <!-- test: skip -->: {command}",
                &shown[0]
            ),
        };
        // The long session keeps a busy machine from fencing healthy nodes.
        let up = format!("cluster up --port auto --set {LONG_SESSION}");
        let script = ADDRESS
            .replace_all(command, real)
            .replace(" --port auto", "")
            .replace("cluster up", &up);
        let child =
            self.spawn(&format!("{script}\nstatus=$?; export -p > ~/exports; exit $status"));
        let status = until(command, TEST_TIMEOUT * 2, || child.try_wait().unwrap());
        assert!(
            status.success(),
            "{command}\n{status}\n{}{}",
            self.output("stdout"),
            self.output("stderr")
        );
        self.output("stdout")
    }

    /// Starts a broker on free ports and waits for its ready line.
    fn serve(&mut self, command: &str) -> String {
        let word_after = |text: &str, prefix: &str| {
            Some(text.split_once(prefix)?.1.split_once(char::is_whitespace)?.0.to_owned())
        };
        let (Some(shown), Some(script)) =
            (word_after(command, "--listen "), command.strip_suffix('&'))
        else {
            panic!(
                "write 'klog serve --listen 127.0.0.1:PORT … &', or mark the block <!-- test: \
                 skip -->: {command}"
            );
        };
        self.spawn(
            &ADDRESS.replace_all(script, "127.0.0.1:0").replace("klog serve", "exec klog serve"),
        );
        let address = until(command, TEST_TIMEOUT, || {
            assert!(
                self.children.last_mut().unwrap().try_wait().unwrap().is_none(),
                "{command}\n{}",
                self.output("stderr")
            );
            word_after(&self.output("stdout"), "ready on ")
        });
        self.addresses.insert(shown, address);
        if let Some(shown) = word_after(command, "--http ") {
            let logged = || word_after(&self.output("stdout"), "metrics http://");
            let url = until("the HTTP address is logged", TEST_TIMEOUT, logged);
            self.addresses.insert(shown, url.split('/').next().unwrap().to_owned());
        }
        self.output("stdout")
    }

    fn spawn(&mut self, script: &str) -> &mut Child {
        let file = |stream: &str| {
            File::create(self.path(&format!("{}.{stream}", self.children.len() + 1))).unwrap()
        };
        let mut bash = self.command("bash");
        bash.args(["-o", "pipefail", "-c", &format!(". ~/exports\n{DESELECT_CLUSTER}\n{script}")])
            .stdout(file("stdout"))
            .stderr(file("stderr"));
        self.children.push(bash.process_group(0).spawn().unwrap());
        self.children.last_mut().unwrap()
    }

    /// What the latest command has written to a stream.
    fn output(&self, stream: &str) -> String {
        String::from_utf8_lossy(
            &fs::read(self.path(&format!("{}.{stream}", self.children.len()))).unwrap(),
        )
        .into_owned()
    }

    fn command(&self, program: &str) -> Command {
        let path = format!(
            "{}:{}",
            Path::new(KLOG).parent().unwrap().display(),
            std::env::var("PATH").unwrap()
        );
        let mut command = Command::new(program);
        command.current_dir(self.path("work")).stdin(Stdio::null()).env_clear();
        command.envs(
            ["HOME", "TMPDIR", "XDG_DATA_HOME", "XDG_CONFIG_HOME"]
                .map(|name| (name, self.home.path())),
        );
        for name in ["LD_PRELOAD", "SLOW_SYNC_US"] {
            if let Some(value) = std::env::var_os(name) {
                command.env(name, value);
            }
        }
        // With KLOG_CLUSTER set, a page that starts no cluster fails instead of reaching the
        // developer's localhost:9092.
        command.envs([
            ("PATH", path.as_str()),
            ("REPO", REPO),
            ("TZ", "UTC"),
            ("KLOG_CLUSTER", "dev"),
        ]);
        command
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        for child in &mut self.children {
            if matches!(child.try_wait(), Ok(None)) {
                let _ = killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL);
                let _ = child.wait();
            }
        }
        for cluster in fs::read_dir(self.path("klog/clusters")).into_iter().flatten().flatten() {
            let down =
                self.command(KLOG).args(["cluster", "down"]).arg(cluster.file_name()).output();
            assert!(
                thread::panicking() || down.as_ref().is_ok_and(|output| output.status.success()),
                "{down:?}"
            );
        }
    }
}
