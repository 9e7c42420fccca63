//! `klog links`: creates a `klog-SUBCOMMAND` symlink for each subcommand.

use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::{fs, io};

use anyhow::Context as _;
use serde_json::json;

use crate::command::Subcommand;
use crate::context::Context;
use crate::error::{self, FAILED, SilentExit};

#[derive(clap::Args)]
struct LinksArgs {
    /// Output directory, created if missing
    #[arg(id = "folder", value_name = "DIR")]
    dir: PathBuf,
}

pub fn command() -> Subcommand {
    Subcommand::new("links", "Create a klog-SUBCOMMAND symlink for each subcommand", run).examples(
        &[("klog links ~/bin", "Create klog-produce, klog-consume and the other links in ~/bin")],
    )
}

/// Keeps a link that already points to this binary, and replaces a dangling one. Any other file
/// with the name is an error.
fn run(LinksArgs { dir }: LinksArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    fs::create_dir_all(&dir).with_context(|| dir.display().to_string())?;
    let program = std::env::current_exe().context("cannot find the klog executable")?;

    let mut links = Vec::new();
    let mut created = Vec::new();
    let mut failures = Vec::new();
    for subcommand in super::root().subcommands {
        let link = dir.join(format!("klog-{}", subcommand.name));
        let name = link.display().to_string();
        if link.is_symlink() && link.try_exists().is_ok_and(|exists| !exists) {
            // If this fails, `symlink` reports the error.
            let _ = fs::remove_file(&link);
        }
        match symlink(&program, &link) {
            Ok(()) => created.push(name.clone()),
            Err(error)
                if error.kind() == io::ErrorKind::AlreadyExists
                    && fs::read_link(&link).is_ok_and(|to| to == program) => {}
            Err(error) => {
                failures.push(error::classify(&anyhow::Error::from(error).context(name)));
                continue;
            }
        }
        links.push(name);
    }

    // Print only now, so that `| head -1` cannot prevent the remaining links.
    if out.json {
        let mut object = json!({ "links": links });
        if !failures.is_empty() {
            object["errors"] = failures.iter().map(|failure| out.error_json(failure)).collect();
        }
        out.print_json(&object)?;
    } else {
        for link in &created {
            out.line(link)?;
        }
        for failure in &failures {
            out.error(failure);
        }
    }
    if failures.is_empty() { Ok(()) } else { Err(SilentExit(FAILED).into()) }
}
