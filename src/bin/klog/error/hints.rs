//! Renders hints for the current invocation.
//!
//! A suggested command gets the `--name`, `-b`, `--profile` or `-F` flag that selects the current
//! cluster. Without it, the command could change or delete something in another cluster.

use std::sync::{Mutex, OnceLock, PoisonError};

use klog::client::AuthFailure;
use klog::cluster::Home;
use klog::internal::cluster::{DEFAULT_NAME, named_by_environment};
pub use klog::internal::records::text::shell_quote;

use super::connection;
use super::spelling::Spelling;
pub use klog::internal::tools::admin::required_acls::ASK_ADMIN;
use klog::internal::tools::admin::required_acls::{RequiredAcls, Resource};

/// What the user can do about a failure. [`HintContext::render`] turns it into text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hint {
    Text(String),
    /// The broker denied access to a resource of this type.
    MissingAcl(Resource),
    /// Authentication with a broker or a token endpoint failed.
    AuthFailed(Option<AuthFailure>),
    NoController,
}

impl<T: Into<String>> From<T> for Hint {
    fn from(text: T) -> Hint {
        Hint::Text(text.into())
    }
}

/// How a subcommand selects its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// With `--name`.
    LocalCluster,
    /// With `-b`, `--profile` or `-F`.
    Brokers,
    /// It does not use exactly one cluster.
    None,
}

/// What hints need to know about the invocation. Some of it becomes known only while the subcommand
/// runs.
#[derive(Debug, Default)]
pub struct HintContext {
    pub spelling: Spelling,
    /// The path of every subcommand, such as `topic list`, with its scope.
    scopes: Vec<(String, Scope)>,
    acls: RequiredAcls,
    broker_flags: OnceLock<BrokerFlags>,
    local_cluster: OnceLock<LocalCluster>,
    password_hint: OnceLock<&'static str>,
    /// The hint for what was last found wrong with the cluster.
    cause: Mutex<Option<Hint>>,
}

/// The flags that selected the brokers, each with a leading space.
#[derive(Debug)]
struct BrokerFlags {
    for_user: String,
    /// Has placeholders for the profile and the file, which hold the credentials of the denied
    /// user.
    for_admin: String,
}

#[derive(Debug)]
struct LocalCluster {
    home: Home,
    /// `None` if subcommands select this cluster by default.
    name: Option<String>,
    default_brokers: fn() -> Option<String>,
}

impl HintContext {
    pub fn new(scopes: Vec<(String, Scope)>, acls: RequiredAcls) -> HintContext {
        HintContext { scopes, acls, ..HintContext::default() }
    }

    /// Records the flags that selected the brokers. `-X` properties are never repeated, because
    /// they may be secrets. `route` has the formatted flags for a proxy and an address map.
    pub fn set_broker_flags(
        &self,
        brokers: Option<&str>,
        profile: Option<&str>,
        file: Option<&str>,
        route: &str,
    ) {
        let flags = |profile, file| {
            [format_flag("-b", brokers), format_flag("--profile", profile), format_flag("-F", file)]
                .concat()
                + route
        };
        let for_user = flags(profile, file);
        if !for_user.is_empty() {
            let for_admin = flags(profile.and(Some("ADMIN")), file.and(Some("ADMIN.properties")));
            self.broker_flags.get_or_init(|| BrokerFlags { for_user, for_admin });
        }
    }

    /// Records the local cluster in use. `explicit` is the name or path on the command line, and
    /// `default_brokers` returns the brokers of a command without flags.
    pub fn set_local_cluster(
        &self,
        home: &Home,
        explicit: Option<&str>,
        default_brokers: fn() -> Option<String>,
    ) {
        let name = match named_by_environment() {
            Some(_) => explicit.map(str::to_owned),
            None => Some(explicit.map_or_else(|| home.name(), str::to_owned))
                .filter(|name| name != DEFAULT_NAME),
        };
        self.local_cluster.get_or_init(|| LocalCluster {
            home: home.clone(),
            name,
            default_brokers,
        });
    }

    /// Records the hint for rejected credentials if the password is missing or was overridden.
    pub fn set_password_hint(&self, hint: &'static str) {
        self.password_hint.get_or_init(|| hint);
    }

    /// Records the hint for what is wrong with the cluster, or that nothing is.
    pub fn set_cause(&self, hint: Option<Hint>) {
        *self.cause.lock().unwrap_or_else(PoisonError::into_inner) = hint;
    }

    /// Returns the hint from [`HintContext::set_cause`].
    pub fn cause(&self) -> Option<Hint> {
        self.cause.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub fn render(&self, hint: &Hint) -> String {
        self.add_cluster_flags(&match hint {
            Hint::Text(text) => text.clone(),
            Hint::MissingAcl(resource) => self.acls.hint(*resource),
            Hint::AuthFailed(cause) => {
                connection::auth_hint(*cause, self.password_hint.get().copied()).to_owned()
            }
            Hint::NoController => format!(
                "a majority of the voters must be running and able to reach each other (a voter \
                 with a new disk does not count){}",
                // Explicit brokers may not belong to a local cluster.
                if self.broker_flags.get().is_some() { "" } else { "; see 'klog cluster status'" }
            ),
        })
    }

    /// Adds the flags that select the current cluster to each `klog` command in `text`.
    pub fn add_cluster_flags(&self, text: &str) -> String {
        if !text.contains("klog ") {
            return text.to_owned();
        }
        let name_flag =
            format_flag("--name", self.local_cluster.get().and_then(|local| local.name.as_deref()));
        match self.broker_flags.get() {
            Some(flags) if text.contains(ASK_ADMIN) => {
                self.insert_flags(text, &name_flag, &flags.for_admin)
            }
            _ => self.insert_flags(text, &name_flag, &self.broker_flags()),
        }
    }

    /// Makes the commands in `text` use other brokers than the current ones.
    pub fn add_broker_flags(&self, text: &str, flags: &str) -> String {
        self.insert_flags(text, "", flags)
    }

    /// Returns the flags, each with a leading space, that another command needs to reach the
    /// current brokers.
    pub fn broker_flags(&self) -> String {
        if let Some(flags) = self.broker_flags.get() {
            return flags.for_user.clone();
        }
        let Some(local) = self.local_cluster.get() else { return String::new() };
        let Ok(Some(state)) = local.home.read() else { return String::new() };
        let brokers = state.brokers();
        let default = (local.default_brokers)();
        if default.as_ref() == Some(&brokers) {
            String::new()
        } else {
            format_flag("-b", Some(&brokers))
        }
    }

    fn insert_flags(&self, text: &str, name_flag: &str, broker_flags: &str) -> String {
        let mut parts = text.split("klog ");
        let mut result = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (path, scope) = self.leading_subcommand(part);
            let rest = &part[path.len()..];
            let own_flags = [
                " --name ",
                " -b ",
                " --profile ",
                " -F ",
                " --proxy ",
                " --address-map ",
                " --help",
            ];
            let has_own_flag = own_flags.iter().any(|flag| rest.starts_with(flag));
            let flags = match scope {
                _ if has_own_flag => "",
                Scope::LocalCluster => name_flag,
                Scope::Brokers => broker_flags,
                Scope::None => "",
            };
            result += &format!("klog {path}{flags}{rest}");
        }
        result
    }

    /// Returns the longest subcommand path that `text` starts with, and its scope.
    fn leading_subcommand(&self, text: &str) -> (&str, Scope) {
        let is_prefix = |path: &str| {
            text.strip_prefix(path)
                .is_some_and(|rest| !rest.starts_with(|c: char| c.is_alphanumeric() || c == '-'))
        };
        let longest = self
            .scopes
            .iter()
            .filter(|(path, _)| is_prefix(path))
            .max_by_key(|(path, _)| path.len());
        longest.map_or(("", Scope::None), |(path, scope)| (path, *scope))
    }
}

/// Formats a flag with a leading space and a shell-quoted value. Returns an empty string if there
/// is no value.
pub fn format_flag(flag: &str, value: Option<&str>) -> String {
    value.map_or_else(String::new, |value| format!(" {flag} {}", shell_quote(value)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn context() -> HintContext {
        HintContext::new(crate::cli::scopes(&crate::cli::root()), RequiredAcls::default())
    }

    #[test]
    fn flags_follow_the_full_subcommand_path() {
        let context = context();
        for (text, expected) in [
            (
                "klog topic delete t or klog cluster start 2",
                "klog topic delete -b h:1 t or klog cluster start --name big 2",
            ),
            ("klog topic config set t a=b", "klog topic config set -b h:1 t a=b"),
            ("the limit: klog topic config", "the limit: klog topic config -b h:1"),
            (
                "(klog group describe); klog cluster quorum, too",
                "(klog group describe -b h:1); klog cluster quorum -b h:1, too",
            ),
            ("klog consume TOPIC", "klog consume -b h:1 TOPIC"),
        ] {
            assert_eq!(context.insert_flags(text, " --name big", " -b h:1"), expected);
            assert_eq!(context.insert_flags(expected, " --name other", " -b other"), expected);
            assert_eq!(context.insert_flags(text, "", ""), text);
        }
    }

    #[test]
    fn commands_without_a_cluster_get_no_flags() {
        let text = "klog serve starts one, klog cluster list and klog profile properties list, \
             klog topic --help helps, klog topics";
        assert_eq!(context().insert_flags(text, " --name big", " -b h:1"), text);
        assert_eq!(
            context().insert_flags("a klog cluster has nodes", " --name big", " -b h:1"),
            "a klog cluster has nodes"
        );
    }

    #[test]
    fn values_are_quoted_as_one_shell_word() {
        assert_eq!(format_flag("-b", Some("a:1,b:2")), " -b a:1,b:2");
        assert_eq!(format_flag("-b", Some("[::1]:1")), " -b '[::1]:1'");
        assert_eq!(format_flag("--name", Some("it's mine")), r" --name 'it'\''s mine'");
        assert_eq!(shell_quote("klog topic list"), r"$'klog\x20topic list'");
        assert_eq!(shell_quote("a\\'$(b)\n\u{202e}"), r"$'a\x5c\x27$(b)\n\u202e'");
    }
}
