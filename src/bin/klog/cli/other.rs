//! The flags of the verbs that are about klog itself.

use super::{Live, Verb, itself, plain};

pub const COMPLETIONS: Verb = Verb {
    name: "completions",
    about: "Print a shell completion script",
    more: "",
    examples: &[("klog completions bash > /etc/bash_completion.d/klog", "Install bash completion for all users")],
    flags: &[plain("shell", "SHELL", "Target shell: bash, zsh or fish").choices(&["bash", "zsh", "fish"]).required()],
    verbs: &[],
    run: Some(itself::completions),
};

pub const MAN: Verb = Verb {
    name: "man",
    about: "Write the man pages to a directory",
    more: "",
    examples: &[("klog man /usr/local/share/man/man1", "Install the pages, so that 'man klog-produce' works")],
    flags: &[plain("folder", "DIR", "Output directory, created if missing").live(Live::Folders).required()],
    verbs: &[],
    run: Some(itself::man),
};

pub const LINKS: Verb = Verb {
    name: "links",
    about: "Create a klog-SUBCOMMAND symlink for each subcommand",
    more: "",
    examples: &[("klog links ~/bin", "Create klog-produce, klog-consume and the other links in ~/bin")],
    flags: &[plain("folder", "DIR", "Output directory, created if missing").live(Live::Folders).required()],
    verbs: &[],
    run: Some(itself::links),
};
