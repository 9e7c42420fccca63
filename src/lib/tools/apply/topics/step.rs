//! One change to a topic, and its row in the plan.

use crate::client::{AlterConfig, AlterOp, NewTopic};
use crate::tools::apply::plan::Change;
use crate::types::TopicName;

/// One change in the plan.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    Create(NewTopic),
    Grow {
        topic: TopicName,
        from: i32,
        to: i32,
    },
    Replicas {
        topic: TopicName,
        from: usize,
        to: usize,
    },
    Set {
        topic: TopicName,
        name: String,
        from: Option<String>,
        to: String,
        retains_less: bool,
        /// Whether the topic already inherits this value.
        is_in_effect: bool,
    },
    Unset {
        topic: TopicName,
        name: String,
        from: Option<String>,
    },
    Delete {
        topic: TopicName,
    },
    /// A difference that cannot be resolved.
    Impossible {
        topic: TopicName,
        reason: String,
    },
}

impl Step {
    /// Returns the configs that this step sets.
    pub fn configs(&self) -> Vec<(&str, &str)> {
        match self {
            Step::Create(topic) => {
                topic.configs.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
            }
            Step::Set { name, to, .. } => vec![(name, to)],
            Step::Grow { .. }
            | Step::Replicas { .. }
            | Step::Unset { .. }
            | Step::Delete { .. }
            | Step::Impossible { .. } => Vec::new(),
        }
    }

    pub fn topic(&self) -> &str {
        match self {
            Step::Create(topic) => &topic.name,
            Step::Grow { topic, .. }
            | Step::Replicas { topic, .. }
            | Step::Set { topic, .. }
            | Step::Unset { topic, .. }
            | Step::Delete { topic }
            | Step::Impossible { topic, .. } => topic.as_str(),
        }
    }

    pub fn change(&self) -> Option<AlterConfig> {
        match self {
            Step::Set { name, to, .. } => {
                Some(AlterConfig { name: name.clone(), op: AlterOp::Set(to.clone()) })
            }
            Step::Unset { name, .. } => {
                Some(AlterConfig { name: name.clone(), op: AlterOp::Delete })
            }
            Step::Create(_)
            | Step::Grow { .. }
            | Step::Replicas { .. }
            | Step::Delete { .. }
            | Step::Impossible { .. } => None,
        }
    }

    /// Returns the "what", "from" and "to" columns.
    pub fn columns(&self) -> (String, Option<String>, Option<String>) {
        let some = |text: &dyn ToString| Some(text.to_string());
        match self {
            Step::Create(topic) => {
                let count = |number: Option<i64>, what: &str| {
                    number.map(|number| format!("{number} {what}"))
                };
                let counts = [
                    count(topic.partitions.map(i64::from), "partitions"),
                    count(topic.replicas.map(i64::from), "replicas"),
                ];
                let configs = topic.configs.iter().map(|(name, value)| format!("{name}={value}"));
                let all: Vec<String> = counts.into_iter().flatten().chain(configs).collect();
                ("create".to_owned(), None, Some(all.join(", ")).filter(|all| !all.is_empty()))
            }
            Step::Grow { from, to, .. } => ("partitions".to_owned(), some(from), some(to)),
            Step::Replicas { from, to, .. } => ("replicas".to_owned(), some(from), some(to)),
            Step::Set { name, from, to, .. } => (format!("set {name}"), from.clone(), some(to)),
            Step::Unset { name, from, .. } => (format!("unset {name}"), from.clone(), None),
            Step::Delete { .. } => ("delete".to_owned(), None, None),
            Step::Impossible { reason, .. } => (reason.clone(), None, None),
        }
    }

    pub fn planned(&self) -> Change {
        let (what, from, to) = self.columns();
        let done = if matches!(self, Step::Replicas { .. }) { "moving" } else { "done" };
        let is_in_effect = matches!(self, Step::Set { is_in_effect: true, .. });
        let has_untested_right = matches!(self, Step::Replicas { .. } | Step::Delete { .. });
        Change {
            done,
            is_in_effect,
            has_untested_right,
            ..Change::new(self.topic(), what, from, to)
        }
    }
}
