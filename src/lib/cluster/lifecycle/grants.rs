//! Remembers the users and ACLs that a cluster file created, so that they can be removed when a
//! later file lacks them.

use std::collections::BTreeSet;
use std::io;

use serde::{Deserialize, Serialize};

use crate::client::Acl;
use crate::cluster::store::home::{GRANTS, Home, io_error_at};
use crate::cluster::{ClusterError, Environment};
use crate::resources::entries::{AclEntry, Binding};

/// The content of [`GRANTS`].
#[derive(Debug, Default, PartialEq)]
pub struct Grants {
    pub users: BTreeSet<String>,
    pub acls: BTreeSet<Acl>,
}

/// [`Grants`] as JSON.
#[derive(Deserialize, Serialize)]
struct StoredGrants {
    users: BTreeSet<String>,
    acls: Vec<Binding>,
}

impl Grants {
    pub fn of(environment: &Environment) -> Grants {
        Grants {
            users: environment.users.iter().map(|user| user.name.clone()).collect(),
            acls: environment.acls.iter().flat_map(AclEntry::acls).collect(),
        }
    }

    pub fn read(home: &Home) -> Result<Grants, ClusterError> {
        let text = home.read_text(GRANTS)?.unwrap_or_default();
        Grants::parse(&text).map_err(io_error_at(&home.dir().join(GRANTS)))
    }

    pub fn write(&self, home: &Home) -> Result<(), ClusterError> {
        home.write_private(GRANTS, &self.to_json())
    }

    pub fn is_empty(&self) -> bool {
        self.users.is_empty() && self.acls.is_empty()
    }

    fn to_json(&self) -> String {
        let acls = self.acls.iter().map(Binding::of).collect();
        serde_json::json!(StoredGrants { users: self.users.clone(), acls }).to_string()
    }

    fn parse(text: &str) -> io::Result<Grants> {
        if !text.starts_with('{') {
            return Ok(Grants::from_command_lines(text));
        }
        let StoredGrants { users, acls } = serde_json::from_str(text)?;
        let acls: Result<_, String> = acls.iter().map(Binding::to_acl).collect();
        Ok(Grants { users, acls: acls.map_err(io::Error::other)? })
    }

    /// Reads the format of earlier releases, which has a command line for each entry of the file.
    fn from_command_lines(text: &str) -> Grants {
        let mut grants = Grants::default();
        for line in text.lines() {
            if let Some(user) = line.strip_prefix("user create ") {
                grants.users.insert(user.to_owned());
            } else if let Some(entry) = acl_entry(line) {
                grants.acls.extend(entry.acls());
            }
        }
        grants
    }
}

/// Parses `acl binding JSON` or `acl add --FLAG[=VALUE]... -- OPERATION...`.
fn acl_entry(line: &str) -> Option<AclEntry> {
    let mut entry = AclEntry::default();
    if let Some(json) = line.strip_prefix("acl binding ") {
        entry.binding = Some(serde_json::from_str(json).ok()?);
        return Some(entry);
    }

    let (flags, operations) = line.strip_prefix("acl add --")?.rsplit_once(" -- ")?;
    entry.allow = operations.split(' ').map(str::to_owned).collect();
    // Values are not quoted and may have spaces, so only the next flag ends one.
    for flag in flags.split(" --") {
        let (name, value) = flag.split_once('=').unwrap_or((flag, ""));
        match name {
            "cluster" => entry.cluster = true,
            "deny" => entry.deny.append(&mut entry.allow),
            "user" => entry.user.push(value.to_owned()),
            "topic" => entry.topic.push(value.to_owned()),
            "group" => entry.group.push(value.to_owned()),
            "txn-id" => entry.txn_id.push(value.to_owned()),
            "from" => entry.from = Some(value.to_owned()),
            _ => return None,
        }
    }
    Some(entry)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::resources::Resources;

    #[test]
    fn command_lines_of_earlier_releases_give_the_acls_of_their_file() {
        let binding = r#"{"principal":"Group:ops","permission":"allow","operation":"read","resource":"topic","name":"a*","pattern":"literal","host":"*"}"#;
        let stored = format!(
            "user create app\n\
             acl add --user=app --user=CN=a b,O=c --topic=shop-* --group=g -- read write\n\
             acl add --cluster --deny --user=* --txn-id=t --from=::1 -- describe\n\
             acl binding {binding}"
        );
        let file = format!(
            "acls:\n\
             - {{user: [app, 'CN=a b,O=c'], topic: shop-*, group: g, allow: [read, write]}}\n\
             - {{user: '*', cluster: true, txn-id: t, from: '::1', deny: describe}}\n\
             - {{binding: {binding}}}"
        );
        let entries = Resources::parse(&file).unwrap().acls.unwrap();
        let acls: BTreeSet<Acl> = entries.iter().flat_map(AclEntry::acls).collect();
        assert_eq!(acls.len(), 9);

        let grants = Grants::parse(&stored).unwrap();
        assert_eq!(grants, Grants { users: ["app".to_owned()].into(), acls });
        assert_eq!(Grants::parse(&grants.to_json()).unwrap(), grants);
        assert!(Grants::parse("").unwrap().is_empty());
    }
}
