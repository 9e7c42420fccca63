//! Fetches the offsets of consumer groups and share groups, and commits them in another cluster.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;

use super::format::{SavedGroup, SavedGroups};
use crate::client::{
    Client, ClientError, CommittedOffset, ErrorCode, GroupKind, GroupListing, TopicInfo,
    concurrently,
};
use crate::records::error::Context as _;
use crate::tools::admin::groups::fetch_configs;
use crate::tools::admin::topic_config::Configs;
use crate::tools::checkpoint::CheckpointOwner;
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::{TopicName, TopicPartition};

pub(super) type Offsets = BTreeMap<TopicPartition, CommittedOffset>;

/// The groups of a cluster.
#[derive(Default)]
pub(super) struct FetchedGroups {
    by_topic: BTreeMap<TopicName, SavedGroups>,
    /// The groups whose offsets were fetched, if any group may be missing for another reason than
    /// its deletion.
    only: Option<Vec<String>>,
    pub errors: Vec<ToolError>,
}

/// Returns whether the patterns of `--groups` select a group. No pattern selects all.
pub(super) fn is_selected(patterns: &[(String, Regex)], group: &str) -> bool {
    patterns.is_empty() || patterns.iter().any(|(_, pattern)| pattern.is_match(group))
}

impl FetchedGroups {
    pub async fn fetch(
        client: &Client,
        patterns: &[(String, Regex)],
    ) -> Result<FetchedGroups, ToolError> {
        let (mut listed, failed) =
            client.admin().list_groups().await.context("cannot list groups")?;
        let mut groups = FetchedGroups::default();
        let unlisted = |error| ToolError::from(error).context("cannot list all groups");
        groups.errors.extend(failed.into_values().take(1).map(unlisted));
        listed.retain(|listing| is_selected(patterns, &listing.group));

        let is_share = |listing: &GroupListing| listing.kind == GroupKind::Share;
        let requests = listed.iter().map(|it| fetch_offsets(client, &it.group, is_share(it)));
        let mut fetched = Vec::new();
        for (listing, offsets) in listed.iter().zip(concurrently(requests).await) {
            let group = &listing.group;
            match offsets.with_context(|| format!("cannot fetch the offsets of group '{group}'")) {
                Ok(offsets) => {
                    groups.add(group, is_share(listing), offsets);
                    fetched.push(group.clone());
                }
                Err(error) => groups.errors.push(error),
            }
        }
        fetched.sort();
        groups.only = (!groups.errors.is_empty()).then_some(fetched);
        Ok(groups)
    }

    fn add(&mut self, group: &str, is_share: bool, offsets: Offsets) {
        // The checkpoint of a copy or mirror is valid only for the topic with its id.
        for (tp, at) in
            offsets.into_iter().filter(|(_, at)| CheckpointOwner::of(&at.metadata).is_none())
        {
            let saved = self.by_topic.entry(tp.topic).or_default().entry(group.to_owned());
            let saved = saved.or_insert_with(|| SavedGroup { is_share, ..SavedGroup::default() });
            saved.offsets.insert(tp.partition.get().unsigned_abs(), (at.offset.get(), at.metadata));
        }
    }

    /// Adds the configs of the groups that have offsets in `topics`.
    pub async fn add_configs(&mut self, client: &Client, topics: &[TopicInfo]) {
        let mut groups = BTreeMap::new();
        for saved in topics.iter().filter_map(|topic| self.by_topic.get(&topic.name)) {
            groups.extend(saved.iter().map(|(name, group)| (name.clone(), group.is_share)));
        }
        if groups.is_empty() {
            return;
        }
        let mut known = BTreeMap::new();
        match client.admin().groups_with_configs().await.map(BTreeSet::from_iter) {
            Ok(listed) => {
                let without = groups.extract_if(.., |name, _| !listed.contains(name));
                known.extend(without.map(|(name, _)| (name, Configs::new())));
            }
            // The list needs a permission on the cluster, and Kafka 4.1. Only the configs of a share
            // group decide which records it gets, so only they are worth a request and an error.
            Err(_) => groups.retain(|_, is_share| *is_share),
        }
        let requests = groups.keys().map(|group| fetch_configs(client, group));
        for (group, configs) in groups.keys().zip(concurrently(requests).await) {
            match configs.with_context(|| format!("cannot save the configs of group '{group}'")) {
                Ok(configs) => drop(known.insert(group.clone(), configs)),
                Err(error) => self.errors.push(error.hint(
                    "get 'describe-configs' on it, or leave them out with --without group-configs",
                )),
            }
        }
        for (name, group) in self.by_topic.values_mut().flatten() {
            group.configs = known.get(name).cloned();
        }
    }

    /// Updates the groups of a topic. What was not fetched stays as it is.
    pub fn update(
        &mut self,
        topic: &TopicName,
        saved: &mut SavedGroups,
        patterns: &[(String, Regex)],
    ) {
        let mut fetched = self.by_topic.remove(topic).unwrap_or_default();
        for (name, group) in fetched.iter_mut().filter(|(_, group)| group.configs.is_none()) {
            group.configs = saved.get(name).and_then(|earlier| earlier.configs.clone());
        }
        saved.retain(|group, _| match &self.only {
            Some(names) => names.binary_search(group).is_err(),
            None => !is_selected(patterns, group),
        });
        saved.extend(fetched);
    }
}

pub(super) async fn fetch_offsets(
    client: &Client,
    group: &str,
    is_share: bool,
) -> Result<Offsets, ClientError> {
    let admin = client.admin();
    if !is_share {
        return admin.group_offsets(group, None).await;
    }
    let offsets = admin.share_group_offsets(group).await?.into_iter();
    Ok(offsets.filter_map(|(tp, at)| Some((tp, CommittedOffset::at(at.start?)))).collect())
}

pub(super) async fn commit_offsets(
    client: &Client,
    group: &str,
    is_share: bool,
    offsets: Offsets,
) -> Result<(), ToolError> {
    let admin = client.admin();
    let outcomes = if is_share {
        let starts = Vec::from_iter(offsets.into_iter().map(|(tp, at)| (tp, at.offset)));
        admin.alter_share_group_offsets(group, &starts).await
    } else {
        admin.commit_group_offsets(group, &Vec::from_iter(offsets), None).await
    };
    match outcomes.and_then(|outcomes| outcomes.into_iter().try_for_each(|(_, outcome)| outcome)) {
        Err(error)
            if matches!(
                error.code(),
                Some(ErrorCode::UnknownMemberId | ErrorCode::NonEmptyGroup)
            ) =>
        {
            Err(ToolError::new(ToolErrorKind::GroupActive, "it has active members")
                .hint("stop its consumers, and run the same command again"))
        }
        committed => Ok(committed?),
    }
}
