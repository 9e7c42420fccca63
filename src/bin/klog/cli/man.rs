//! `klog man`: writes the man pages.

use std::fs;
use std::path::PathBuf;

use anyhow::Context as _;
use clap::{Arg, Command};
use clap_mangen::roff::{Roff, bold, roman};
use serde_json::json;

use crate::command::Subcommand;
use crate::context::Context;

#[derive(clap::Args)]
struct ManArgs {
    /// Output directory, created if missing
    #[arg(id = "folder", value_name = "DIR")]
    dir: PathBuf,
}

pub fn command() -> Subcommand {
    Subcommand::new("man", "Write the man pages to a directory", run).examples(&[(
        "klog man /usr/local/share/man/man1",
        "Install the pages, so that 'man klog-produce' works",
    )])
}

fn run(ManArgs { dir }: ManArgs, ctx: &Context) -> anyhow::Result<()> {
    fs::create_dir_all(&dir).with_context(|| dir.display().to_string())?;
    let root = super::root();
    let mut parser = super::help::parser(&root);
    parser.build();
    let mut pages = Vec::new();
    render_pages(&parser, &root, "klog".to_owned(), &mut pages)?;
    for (name, text) in &pages {
        let path = dir.join(name);
        fs::write(&path, text).with_context(|| path.display().to_string())?;
    }
    if ctx.out.json {
        let names: Vec<_> = pages.iter().map(|(name, _)| name).collect();
        ctx.out.print_json(&json!({ "folder": dir.to_string_lossy(), "pages": names }))?;
    } else {
        ctx.out.info(format!("wrote {} man pages to {}", pages.len(), dir.display()));
    }
    Ok(())
}

/// Appends the file name and text of the page for `command` and for each subcommand below it.
/// `parser` was built from `command`.
fn render_pages(
    parser: &Command,
    command: &Subcommand,
    name: String,
    pages: &mut Vec<(String, Vec<u8>)>,
) -> std::io::Result<()> {
    let has_hidden_args = parser.get_arguments().any(Arg::is_hide_long_help_set);
    let page = parser
        .clone()
        .mut_args(|arg| if arg.is_hide_long_help_set() { arg.hide(true) } else { arg })
        .name(name.clone())
        .display_name(name.clone())
        .disable_help_flag(true)
        .after_help(None)
        .after_long_help(None);
    let mut text = Vec::new();
    clap_mangen::Man::new(page).title(name.to_uppercase()).date("").render(&mut text)?;
    text.extend(notes_and_examples(command).bytes());
    if has_hidden_args {
        let mut roff = Roff::new();
        roff.control("SH", ["SEE ALSO"]);
        roff.text([
            bold("klog"),
            roman("(1) describes the global options, such as -b and --json."),
        ]);
        text.extend(roff.to_roff().bytes());
    }
    pages.push((format!("{name}.1"), text));
    for (parser, child) in parser.get_subcommands().zip(&command.subcommands) {
        render_pages(parser, child, format!("{name}-{}", child.name), pages)?;
    }
    Ok(())
}

/// Keeps line breaks and disables hyphenation, so that commands can be copied from the page.
fn notes_and_examples(command: &Subcommand) -> String {
    let mut roff = Roff::new();
    roff.control("nh", []).control("ad", ["l"]);
    for (number, paragraph) in command.details.split_terminator("\n\n").enumerate() {
        match number {
            0 => roff.control("SH", ["NOTES"]),
            _ => roff.control("PP", []),
        };
        for line in paragraph.lines() {
            roff.text([roman(line)]).control("br", []);
        }
    }
    if !command.examples.is_empty() {
        roff.control("SH", ["EXAMPLES"]);
    }
    for (line, description) in command.examples {
        roff.control("PP", []).control("nf", []).text([bold(*line)]).control("fi", []);
        roff.control("RS", ["4"]).text([roman(*description)]).control("RE", []);
    }
    roff.to_roff()
}
