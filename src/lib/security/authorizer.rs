//! Indexes a cluster's ACLs and decides whether a request is authorized, with the semantics of
//! Kafka's `StandardAuthorizer`.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Bound;
use std::sync::LazyLock;

use equivalent::{Comparable, Equivalent};
use imbl::{OrdMap, OrdSet};

use super::acl::{
    ANY, Acl, AclEntry, AclFilter, AclOperation, PatternFilter, PatternType, Permission,
    ResourceKind, USER_PREFIX,
};
use crate::types::persistent::update_or_remove;
use crate::types::{Subnet, host_addresses};

/// The ACLs of a cluster, indexed by resource. Clones share the ACLs that they have in common.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acls {
    literal: AclIndex,
    prefixed: AclIndex,
}

type AclIndex = BTreeMap<ResourceKind, OrdMap<String, OrdSet<AclEntry>>>;

impl Acls {
    /// Adds an ACL.
    pub fn insert(&mut self, acl: &Acl) {
        let by_name = self.index_mut(acl.pattern).entry(acl.kind).or_default();
        by_name.entry(acl.name.clone()).or_default().insert(acl.rule.clone());
    }

    /// Removes an ACL, along with any index entries that become empty.
    pub fn remove(&mut self, acl: &Acl) {
        let Some(by_name) = self.index_mut(acl.pattern).get_mut(&acl.kind) else { return };
        update_or_remove(by_name, &acl.name, |rules| _ = rules.remove(&acl.rule));
        self.literal.retain(|_, by_name| !by_name.is_empty());
        self.prefixed.retain(|_, by_name| !by_name.is_empty());
    }

    fn index_mut(&mut self, pattern: PatternType) -> &mut AclIndex {
        match pattern {
            PatternType::Literal => &mut self.literal,
            PatternType::Prefixed => &mut self.prefixed,
        }
    }

    /// Returns whether there are no ACLs.
    pub fn is_empty(&self) -> bool {
        self.literal.is_empty() && self.prefixed.is_empty()
    }

    /// Returns whether this exact ACL exists.
    pub fn contains(&self, acl: &Acl) -> bool {
        let by_name =
            if acl.pattern == PatternType::Literal { &self.literal } else { &self.prefixed };
        by_name
            .get(&acl.kind)
            .and_then(|by_name| by_name.get(&acl.name))
            .is_some_and(|rules| rules.contains(&acl.rule))
    }

    /// Iterates over all ACLs, grouped by resource pattern.
    pub fn iter(&self) -> impl Iterator<Item = Acl> {
        static ALL: LazyLock<AclFilter> = LazyLock::new(AclFilter::default);
        self.find(&ALL)
    }

    /// Iterates over the ACLs that match `filter`, in the order of [`Acls::iter`]. An exact name or
    /// principal is an index lookup, not a scan.
    pub fn find(&self, filter: &AclFilter) -> impl Iterator<Item = Acl> {
        let both = [(PatternType::Literal, &self.literal), (PatternType::Prefixed, &self.prefixed)];
        let kinds = both.into_iter().flat_map(|(pattern, kinds)| {
            kinds.iter().map(move |(kind, by_name)| (pattern, *kind, by_name))
        });
        let only = match filter.pattern {
            PatternFilter::Any | PatternFilter::Exactly(_) => filter.name.as_deref(),
            PatternFilter::Match => None,
        };
        let principal = filter.principal.as_deref().map(|name| Principal { prefix: "", name });
        let from = only.map_or(Bound::Unbounded, Bound::Included);
        kinds
            .filter(|(_, kind, _)| filter.kind.is_none_or(|requested| requested == *kind))
            .flat_map(move |(pattern, kind, by_name)| {
                by_name
                    .range::<_, str>((from, Bound::Unbounded))
                    .take_while(move |(name, _)| only.is_none_or(|only| only == name.as_str()))
                    .filter(move |(name, _)| filter.matches_name(pattern, name))
                    .flat_map(move |(name, rules)| {
                        let rules = with_principal(rules, principal)
                            .filter(|rule| filter.matches_entry(rule));
                        rules.map(move |rule| Acl {
                            kind,
                            name: name.clone(),
                            pattern,
                            rule: rule.clone(),
                        })
                    })
            })
    }

    /// Returns the entries that apply to a resource: those for its exact name, for the wildcard,
    /// and for each prefix of its name.
    fn entries_for<'a>(
        &'a self,
        kind: ResourceKind,
        name: &'a str,
    ) -> impl Iterator<Item = &'a OrdSet<AclEntry>> {
        let literal = self.literal.get(&kind);
        let own = literal.and_then(|by_name| by_name.get(name));
        let wildcard =
            if name == ANY { None } else { literal.and_then(|by_name| by_name.get(ANY)) };
        let prefixes = self
            .prefixed
            .get(&kind)
            .into_iter()
            .flat_map(move |by_name| prefix_matches(by_name, name));
        own.into_iter().chain(wildcard).chain(prefixes)
    }
}

/// Returns the entries for `user` and for `User:*`. This avoids a scan when many users each have an
/// ACL on the same resource.
fn entries_for_user<'a>(
    rules: &'a OrdSet<AclEntry>,
    user: &'a str,
) -> impl Iterator<Item = &'a AclEntry> {
    [user, ANY]
        .into_iter()
        .flat_map(|name| with_principal(rules, Some(Principal { prefix: USER_PREFIX, name })))
}

/// Returns the entries with this principal, or all entries if it is `None`.
fn with_principal<'a>(
    rules: &'a OrdSet<AclEntry>,
    principal: Option<Principal<'_>>,
) -> impl Iterator<Item = &'a AclEntry> {
    let first = principal.map_or(Bound::Unbounded, Bound::Included);
    rules.range((first, Bound::Unbounded)).take_while(move |rule| {
        principal.is_none_or(|it| rule.principal.strip_prefix(it.prefix) == Some(it.name))
    })
}

/// A search key that sorts just before the entries of the principal `prefix` + `name`. The parts
/// are not joined, because every produce and fetch would then allocate.
#[derive(Clone, Copy)]
struct Principal<'a> {
    prefix: &'a str,
    name: &'a str,
}

impl Comparable<AclEntry> for Principal<'_> {
    fn compare(&self, rule: &AclEntry) -> Ordering {
        match rule.principal.strip_prefix(self.prefix) {
            Some(name) => self.name.cmp(name).then(Ordering::Less),
            None => self.prefix.cmp(rule.principal.as_str()),
        }
    }
}

impl Equivalent<AclEntry> for Principal<'_> {
    fn equivalent(&self, _: &AclEntry) -> bool {
        false
    }
}

/// Returns the values whose key is a prefix of `name`, longest first.
///
/// The search walks backwards from `name`. At a key that is not a prefix, it jumps to the common
/// prefix of both, because no key in between can be a prefix either.
fn prefix_matches<'a, T>(
    by_name: &'a OrdMap<String, T>,
    name: &'a str,
) -> impl Iterator<Item = &'a T> {
    let up_to = |last: &str| by_name.range::<_, str>((Bound::Unbounded, Bound::Included(last)));
    let mut candidates = up_to(name);
    std::iter::from_fn(move || {
        loop {
            let (prefix, found) = candidates.next_back()?;
            if name.starts_with(prefix) {
                return Some(found);
            }
            let same = name.bytes().zip(prefix.bytes()).take_while(|(ours, theirs)| ours == theirs);
            let common = &name[..name.floor_char_boundary(same.count())];
            if common < by_name.get_min()?.0.as_str() {
                return None;
            }
            candidates = up_to(common);
        }
    })
}

/// The identity whose request is authorized.
#[derive(Clone, Copy, Debug)]
pub struct Requester<'a> {
    /// The authenticated user name.
    pub user: &'a str,
    /// The client's IP address.
    pub host: &'a str,
}

impl AclEntry {
    fn applies_to(&self, requester: Requester<'_>) -> bool {
        let user = self.principal.strip_prefix(USER_PREFIX);
        let is_from = |host: &str| {
            host == ANY || host == requester.host || is_in_subnet(requester.host, host)
        };
        user.is_some_and(|user| user == requester.user || user == ANY) && is_from(&self.host)
    }

    fn covers(&self, operation: AclOperation) -> bool {
        self.operation == operation || self.operation == AclOperation::All
    }
}

/// Returns whether a client is in `subnet` (KIP-1276), which may be a single address.
fn is_in_subnet(client: &str, subnet: &str) -> bool {
    let (Ok(client), Some(subnet)) = (client.parse::<IpAddr>(), Subnet::parse(subnet)) else {
        return false;
    };
    host_addresses(client).any(|address| subnet.contains(address.into()))
}

/// Whether an ACL that allows `given` implicitly allows `requested`.
fn implies(given: AclOperation, requested: AclOperation) -> bool {
    match requested {
        AclOperation::Describe => {
            matches!(
                given,
                AclOperation::Read
                    | AclOperation::Write
                    | AclOperation::Delete
                    | AclOperation::Alter
            )
        }
        AclOperation::DescribeConfigs => given == AclOperation::AlterConfigs,
        _ => false,
    }
}

/// Decides whether requests are authorized.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Authorizer {
    /// The users who bypass all ACLs.
    pub super_users: BTreeSet<String>,
    /// `allow.everyone.if.no.acl.found`: whether a resource without any ACL is open to everyone.
    pub open: bool,
}

impl Authorizer {
    /// Returns whether `requester` may perform `operation` on a resource. A deny overrides any
    /// allow.
    pub fn allows(
        &self,
        acls: &Acls,
        requester: Requester<'_>,
        operation: AclOperation,
        kind: ResourceKind,
        name: &str,
    ) -> bool {
        if self.super_users.contains(requester.user) {
            return true;
        }

        let mut has_acls = false;
        let mut is_allowed = false;
        for rules in acls.entries_for(kind, name) {
            has_acls = true;
            for rule in entries_for_user(rules, requester.user) {
                match rule.permission {
                    Permission::Deny if rule.covers(operation) && rule.applies_to(requester) => {
                        return false;
                    }
                    Permission::Allow if !is_allowed => {
                        is_allowed = (rule.covers(operation) || implies(rule.operation, operation))
                            && rule.applies_to(requester);
                    }
                    Permission::Deny | Permission::Allow => (),
                }
            }
        }
        is_allowed || (self.open && !has_acls)
    }

    /// Returns whether `requester` may perform `operation` on at least one possible resource of
    /// this type (Kafka's `authorizeByResourceType`).
    pub fn allows_somewhere(
        &self,
        acls: &Acls,
        requester: Requester<'_>,
        operation: AclOperation,
        kind: ResourceKind,
    ) -> bool {
        if self.super_users.contains(requester.user) {
            return true;
        }

        let wildcard = acls.literal.get(&kind).and_then(|named| named.get(ANY));
        let decides = |rule: &AclEntry, permission: Permission| {
            rule.permission == permission && rule.covers(operation) && rule.applies_to(requester)
        };
        let is_denied =
            |rules: &OrdSet<AclEntry>| rules.iter().any(|rule| decides(rule, Permission::Deny));
        if wildcard.is_some_and(is_denied) {
            return false;
        }

        let literal = acls.literal.get(&kind);
        let prefixed = acls.prefixed.get(&kind);
        let has_no_denied_prefix =
            |name: &str| !prefixed.is_some_and(|named| prefix_matches(named, name).any(is_denied));
        let is_allowed =
            |rules: &OrdSet<AclEntry>| rules.iter().any(|rule| decides(rule, Permission::Allow));
        let by_literal = literal.into_iter().flatten().any(|(name, rules)| {
            // A denied prefix cannot cover all the names that the wildcard allows.
            is_allowed(rules) && (name == ANY || (!is_denied(rules) && has_no_denied_prefix(name)))
        });
        by_literal
            || prefixed
                .into_iter()
                .flatten()
                .any(|(name, rules)| is_allowed(rules) && has_no_denied_prefix(name))
            || (self.open && wildcard.is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the decision for alice, connecting from 10.0.0.1, and that she is always allowed as a
    /// super user.
    #[track_caller]
    fn check(rules: &[&str], operation: &str, kind: &str, name: &str, expected: bool) {
        let mut acls = Acls::default();
        rules.iter().for_each(|rule| acls.insert(&Acl::parse_for_test(rule)));
        let alice = Requester { user: "alice", host: "10.0.0.1" };
        let operation = AclOperation::of_name(operation).expect("an operation");
        let kind = ResourceKind::of_name(kind).expect("a kind");
        assert_eq!(
            Authorizer::default().allows(&acls, alice, operation, kind, name),
            expected,
            "{rules:?}"
        );
        let of_alice =
            Authorizer { super_users: BTreeSet::from(["alice".to_owned()]), open: false };
        assert!(of_alice.allows(&acls, alice, operation, kind, name));
    }

    #[test]
    fn lookup_skips_other_users_entries() {
        let mut acls = Acls::default();
        (0..1000).for_each(|number| {
            acls.insert(&Acl::parse_for_test(&format!("allow u{number} * read topic *")))
        });
        acls.insert(&Acl::parse_for_test("deny * * write topic *"));
        let rules = acls.entries_for(ResourceKind::Topic, "t").next().expect("there are some");
        assert_eq!(
            entries_for_user(rules, "u7").map(|rule| rule.principal.as_str()).collect::<Vec<_>>(),
            ["User:u7", "User:*"]
        );
    }

    /// `klog acl remove` sends one filter per ACL, and the controller is blocked while it evaluates
    /// them.
    #[test]
    fn exact_filter_does_not_scan_all_acls() {
        let of_number = |number| {
            [
                format!("allow alice * read topic t{number}"),
                format!("allow u{number} * read topic *"),
            ]
        };
        let all: Vec<Acl> =
            (0..10_000).flat_map(of_number).map(|words| Acl::parse_for_test(&words)).collect();
        let mut acls = Acls::default();
        all.iter().for_each(|acl| acls.insert(acl));
        let began = std::time::Instant::now();
        for acl in all {
            let filter = AclFilter {
                name: Some(acl.name.clone()),
                principal: Some(acl.rule.principal.clone()),
                ..AclFilter::default()
            };
            assert_eq!(acls.find(&filter).collect::<Vec<_>>(), [acl]);
            assert!(began.elapsed().as_secs() < 10, "it takes a fraction of a second");
        }
    }

    #[test]
    fn authorization_decisions() {
        check(&[], "read", "topic", "t", false);
        check(&["allow alice * read topic t"], "read", "topic", "t", true);
        check(&["allow alice * read topic t"], "read", "group", "t", false);
        check(&["allow alice * read topic t"], "write", "topic", "t", false);
        check(&["allow alice * read topic t"], "describe", "topic", "t", true);
        check(&["allow alice * alter-configs topic t"], "describe-configs", "topic", "t", true);
        check(&["allow alice * describe topic t"], "read", "topic", "t", false);
        check(&["allow alice * read topic t"], "read", "topic", "tt", false);
        check(&["allow alice * read topic *"], "read", "topic", "t", true);
        check(&["allow bob * read topic t"], "read", "topic", "t", false);
        check(&["allow * * read topic t"], "read", "topic", "t", true);
        check(&["allow * * all topic t"], "alter", "topic", "t", true);
        check(&["allow * 10.0.0.1 all topic t"], "alter", "topic", "t", true);
        check(&["allow * ::ffff:10.0.0.1 all topic t"], "alter", "topic", "t", true);
        check(&["allow * 10.0.0.2 all topic t"], "alter", "topic", "t", false);
        check(&["allow * 10.0.0.0/8 all topic t"], "alter", "topic", "t", true);
        check(&["allow * 10.0.1.0/24 all topic t"], "alter", "topic", "t", false);
        for (subnet, expected) in [("10.0.0.0/31", false), ("10.0.0.2/31", true)] {
            let deny = format!("deny * {subnet} all topic t");
            check(&["allow * 10.0.0.1 all topic t", &deny], "alter", "topic", "t", expected);
        }
        // A deny overrides an allow on any pattern, but does not extend to implied operations.
        check(
            &["allow alice * read topic t", "deny * * read topic t…"],
            "read",
            "topic",
            "t",
            false,
        );
        check(&["allow alice * all topic t", "deny * * all topic *"], "read", "topic", "t", false);
        check(
            &["allow alice * all topic t", "deny * * read topic t"],
            "describe",
            "topic",
            "t",
            true,
        );
        check(&["allow alice * all topic t", "deny bob * all topic t"], "read", "topic", "t", true);
    }

    #[test]
    fn the_two_loopback_addresses_are_one_host() {
        let reads = |rules: &[&str], host| {
            let mut acls = Acls::default();
            rules.iter().for_each(|rule| acls.insert(&Acl::parse_for_test(rule)));
            Authorizer::default().allows(
                &acls,
                Requester { user: "alice", host },
                AclOperation::Read,
                ResourceKind::Topic,
                "t",
            )
        };
        for (named, from) in [("127.0.0.1", "::1"), ("0:0:0:0:0:0:0:1", "127.0.0.1")] {
            assert!(reads(&[&format!("allow * {named} read topic t")], from));
            assert!(!reads(
                &["allow * * read topic t", &format!("deny * {named} read topic t")],
                from
            ));
            assert!(!reads(&[&format!("allow * {named} read topic t")], "127.0.0.2"));
        }
        assert!(!reads(&["allow * * read topic t", "deny * 127.0.0.0/8 read topic t"], "::1"));
    }

    #[test]
    fn prefix_lookup_finds_all_prefixes_longest_first() {
        let names = ["a", "ab", "abb", "abc", "abcd", "abd", "b", "äb", "ä"];
        let by_name: OrdMap<String, &str> =
            names.into_iter().map(|name| (name.to_owned(), name)).collect();
        let found =
            |name: &str| prefix_matches(&by_name, name).copied().collect::<Vec<_>>().join(" ");
        assert_eq!(found("abcc"), "abc ab a");
        assert_eq!(found("abcd"), "abcd abc ab a");
        assert_eq!(found("äc"), "ä");
        assert_eq!(found("ba"), "b");
        assert_eq!(found("c"), "");
        assert_eq!(found(""), "");
    }

    #[test]
    fn resource_without_acls_is_open_if_configured() {
        let open = Authorizer { open: true, ..Authorizer::default() };
        let alice = Requester { user: "alice", host: "::1" };
        let mut acls = Acls::default();
        let reads = |acls: &Acls, name: &str| {
            open.allows(acls, alice, AclOperation::Read, ResourceKind::Topic, name)
        };
        assert!(reads(&acls, "t"));
        let rule = Acl::parse_for_test("allow bob * read topic t");
        acls.insert(&rule);
        assert!(!reads(&acls, "t") && reads(&acls, "u"));
        assert!(acls.contains(&rule) && !acls.is_empty());
        acls.remove(&rule);
        assert!(reads(&acls, "t") && acls.is_empty());
    }

    #[test]
    fn a_change_copies_only_its_neighbours() {
        let acl = |user: u32, topic: &str| {
            Acl::parse_for_test(&format!("allow u{user} * read topic {topic}"))
        };
        let mut before = Acls::default();
        for number in 0..2000 {
            before.insert(&acl(0, &format!("t{number}")));
            before.insert(&acl(number, "*"));
        }
        let mut after = before.clone();
        after.insert(&acl(2000, "*"));
        after.remove(&acl(0, "t7"));
        let addresses = |acls: &Acls| -> BTreeSet<usize> {
            let by_name = &acls.literal[&ResourceKind::Topic];
            let names = by_name.keys().map(|name| name.as_ptr().addr());
            let rules = by_name.values().flatten().map(|rule| rule.principal.as_ptr().addr());
            names.chain(rules).collect()
        };
        let copied_count = addresses(&after).difference(&addresses(&before)).count();
        assert!((1..100).contains(&copied_count), "{copied_count}");
    }

    /// The sets are large enough for lookups to cross the nodes of the index.
    #[test]
    fn lookups_match_a_scan() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut random_acl = || {
            let name: String = (0..random.usize(1..7)).map(|_| random.char('a'..='c')).collect();
            let prefix = if random.bool() { "…" } else { "" };
            let user = random.u8(..100);
            Acl::parse_for_test(&format!("allow u{user} * read topic {name}{prefix}"))
        };
        let mut acls = Acls::default();
        let mut all: BTreeSet<Acl> = (0..2000).map(|_| random_acl()).collect();
        for acl in &all {
            acls.insert(acl);
        }
        for _ in 0..300 {
            let probe = random_acl();
            acls.remove(&probe);
            all.remove(&probe);
            let name = Some(probe.name.clone());
            let applying = AclFilter { name, pattern: PatternFilter::Match, ..Default::default() };
            let entries = acls.entries_for(ResourceKind::Topic, &probe.name).flatten();
            assert_eq!(entries.count(), all.iter().filter(|acl| applying.fits(acl)).count());

            let principal = Some(probe.rule.principal.clone());
            let of_user = AclFilter { principal, ..applying.clone() };
            for filter in [of_user, AclFilter { pattern: PatternFilter::Any, ..applying }] {
                let found: BTreeSet<Acl> = acls.find(&filter).collect();
                assert!(found.iter().eq(all.iter().filter(|acl| filter.fits(acl))), "{filter:?}");
            }
        }
    }
}
