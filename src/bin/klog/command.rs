//! The declaration of a subcommand. The parser, help, man pages, completions and hints are all
//! generated from it.

use std::cell::LazyCell;

use clap::{Arg, ArgMatches, Command};
use klog::internal::config::Scope as ConfigScope;

use crate::context::Context;
pub use crate::error::hints::Scope;
use klog::internal::tools::admin::required_acls::RequiredAcls;
pub use klog::internal::tools::admin::required_acls::Resource;

/// A node in the tree of subcommands.
pub struct Subcommand {
    pub name: &'static str,
    /// A one-line summary.
    pub about: &'static str,
    /// The paragraphs below the flags in `--help` and the man page.
    pub details: &'static str,
    /// Command lines, each with a description.
    pub examples: &'static [(&'static str, &'static str)],
    /// The heading under which the parent's help lists this subcommand.
    pub heading: Option<&'static str>,
    pub acls: RequiredAcls,
    /// `None` until it is set or inherited.
    pub scope: Option<Scope>,
    pub subcommands: Vec<Subcommand>,
    /// The arguments as clap derives them from the `Args` struct.
    pub args: LazyArgs,
    /// `None` for a group, which only has subcommands.
    pub handler: Option<Handler>,
    /// Argument ids and what the shell completes them with. The first match wins.
    completions: Vec<(&'static str, Names)>,
}

/// Builds the `Args` struct of a subcommand and runs it.
/// A command line needs the arguments of only one subcommand, so the others are never derived.
type LazyArgs = LazyCell<Vec<Arg>, Box<dyn FnOnce() -> Vec<Arg>>>;

type Handler = Box<dyn Fn(&ArgMatches, &Context) -> anyhow::Result<()>>;

/// The arguments of a subcommand that has none.
#[derive(clap::Args)]
pub struct NoArgs {}

/// What the shell completes an argument with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Names {
    None,
    Topics,
    Groups,
    Profiles,
    Clusters,
    /// The usual values of an argument that may also accept others.
    Fixed(&'static [&'static str]),
    /// Config keys, and after `KEY=` the values of that key.
    Configs(ConfigScope),
    /// Like [`Names::Configs`], for client properties.
    Properties,
    Errors,
    Apis,
}

impl Subcommand {
    /// Declares a subcommand whose arguments are the fields of `A`.
    ///
    /// The first paragraph of a field's doc comment is its summary for `-h` and completions.
    /// `--help` and the man page add the second. `hide_short_help` makes `-h` list only the flag's
    /// name.
    pub fn new<A: clap::Args + 'static>(
        name: &'static str,
        about: &'static str,
        run: fn(A, &Context) -> anyhow::Result<()>,
    ) -> Self {
        let handler: Handler = Box::new(move |matches: &ArgMatches, ctx: &Context| {
            run(A::from_arg_matches(matches)?, ctx)
        });
        Subcommand {
            args: LazyCell::new(Box::new(|| derived_args(A::augment_args))),
            handler: Some(handler),
            ..Subcommand::group(name, about)
        }
    }

    /// Declares a subcommand that only has subcommands.
    pub fn group(name: &'static str, about: &'static str) -> Self {
        Subcommand {
            name,
            about,
            details: "",
            examples: &[],
            heading: None,
            acls: RequiredAcls::default(),
            scope: None,
            subcommands: Vec::new(),
            args: LazyCell::new(Box::new(Vec::new)),
            handler: None,
            completions: Vec::new(),
        }
    }

    /// Sets the subcommands, in the order of the help.
    pub fn subcommands(self, subcommands: impl IntoIterator<Item = Subcommand>) -> Self {
        Subcommand { subcommands: subcommands.into_iter().collect(), ..self }
    }

    /// Adds subcommands that the help lists under a heading.
    pub fn section(
        mut self,
        heading: &'static str,
        subcommands: impl IntoIterator<Item = Subcommand>,
    ) -> Self {
        let under_heading = |child| Subcommand { heading: Some(heading), ..child };
        self.subcommands.extend(subcommands.into_iter().map(under_heading));
        self
    }

    /// Lists flags under headings, by their long names.
    pub fn flag_sections(self, sections: &'static [(&str, &str)]) -> Self {
        let derived = self.args;
        let args: LazyArgs = LazyCell::new(Box::new(move || under_headings(&derived, sections)));
        Subcommand { args, ..self }
    }

    pub fn details(self, details: &'static str) -> Self {
        Subcommand { details, ..self }
    }

    pub fn examples(self, examples: &'static [(&'static str, &'static str)]) -> Self {
        Subcommand { examples, ..self }
    }

    /// Sets the operations that the hint suggests after an authorization error. Subcommands inherit
    /// them.
    pub fn acls(mut self, operations: &'static [(Resource, &'static str)]) -> Self {
        self.acls.operations = operations;
        self
    }

    /// Sets text to append to the hint about a topic ACL.
    pub fn topic_acl_note(mut self, note: &'static str) -> Self {
        self.acls.topic_note = note;
        self
    }

    /// Sets which flags a hint adds when it suggests this subcommand. Subcommands inherit it.
    pub fn scope(self, scope: Scope) -> Self {
        Subcommand { scope: Some(scope), ..self }
    }

    /// Sets what the shell completes the argument `id` with. Subcommands inherit it.
    pub fn complete(mut self, id: &'static str, names: Names) -> Self {
        self.completions.push((id, names));
        self
    }

    /// Makes the shell complete the `key` and `value` arguments of all subcommands with configs.
    pub fn complete_configs(self, scope: ConfigScope) -> Self {
        self.complete("key", Names::Configs(scope)).complete("value", Names::Configs(scope))
    }

    /// Passes the inherited properties down the whole tree.
    pub fn propagate(&mut self) {
        for child in &mut self.subcommands {
            child.scope = child.scope.or(self.scope);
            child.completions.extend(&self.completions);
            if child.acls.operations.is_empty() {
                child.acls = self.acls;
            }
            child.propagate();
        }
    }

    pub fn alias(&self) -> Option<&'static str> {
        (self.name == "list").then_some("ls")
    }

    /// Finds a direct subcommand by name or alias.
    pub fn find(&self, name: &str) -> Option<&Subcommand> {
        self.subcommands.iter().find(|child| child.name == name || child.alias() == Some(name))
    }

    /// Returns what the shell completes `arg` with. The default follows from its value name.
    pub fn names_for(&self, arg: &Arg) -> Names {
        match (self.completions.iter().find(|(id, _)| arg.get_id() == id), value_name(arg)) {
            (Some((_, names)), _) => *names,
            (None, Some("TOPIC")) => Names::Topics,
            (None, Some("GROUP")) => Names::Groups,
            (None, Some("CODEC")) => Names::Fixed(&["none", "gzip", "snappy", "lz4", "zstd"]),
            (None, Some("POSITION")) => Names::Fixed(&["start", "end"]),
            (None, Some("PORT|auto")) => Names::Fixed(&["auto"]),
            (None, _) => Names::None,
        }
    }
}

/// Returns the arguments that the `augment_args` function of an `Args` struct declares.
pub fn derived_args(augment: fn(Command) -> Command) -> Vec<Arg> {
    augment(Command::new("klog")).get_arguments().cloned().collect()
}

/// Returns the placeholder for the value of `arg`, or `None` if it takes no value.
pub fn value_name(arg: &Arg) -> Option<&str> {
    if !arg.get_action().takes_values() {
        return None;
    }
    arg.get_value_names()?.first().map(|name| name.as_str())
}

/// Returns the arguments in the order of their sections, each with its heading.
fn under_headings(args: &[Arg], sections: &[(&'static str, &str)]) -> Vec<Arg> {
    let mut placed = Vec::new();
    for arg in args {
        let lists_arg = |names: &str| names.split(' ').any(|name| arg.get_long() == Some(name));
        let section = sections.iter().position(|(_, names)| lists_arg(names));
        let arg = match section {
            Some(section) => arg.clone().help_heading(sections[section].0),
            None => arg.clone(),
        };
        placed.push((section, arg));
    }
    placed.sort_by_key(|(section, _)| *section);
    placed.into_iter().map(|(_, arg)| arg).collect()
}
