//! Looks up a topic that dead letters are sent to, and checks records against its configs.

use super::{ErrorHeaders, RedriveParams, RedriveRules, cannot_redrive, is_reserved};
use crate::client::{Compression, NewRecord, ProducerConfig, TopicInfo};
use crate::tools::admin::topic_config::{policy_of, value_in};
use crate::tools::write::target::{Origin, Target, TargetRules};
use crate::tools::{Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::TopicName;

/// The configs that limit the size of a batch.
const SIZE_CONFIGS: [&str; 2] = ["max.message.bytes", "segment.bytes"];

/// A topic that records may be sent to.
#[derive(Debug)]
pub struct Destination {
    pub info: TopicInfo,
    pub is_compacted: bool,
    /// The lowest of the [`SIZE_CONFIGS`], with its name.
    batch_bytes_max: Option<(usize, &'static str)>,
    /// The codec to which the broker converts batches.
    compression: Option<Compression>,
}

impl Destination {
    /// Fetches the metadata and the configs. Never creates the topic. If the broker refuses to
    /// describe the configs, fails unless `params` allow overwriting newer state.
    pub fn find(
        endpoint: Endpoint<'_>,
        name: &TopicName,
        source: &TopicInfo,
        params: &RedriveParams,
        reporter: &dyn Reporter,
    ) -> Result<Destination, ToolError> {
        let internal = || cannot_redrive(format!("the target '{name}' is an internal topic"));
        if *name == source.name {
            return Err(cannot_redrive(format!(
                "the target '{name}' is the dead-letter topic itself"
            )));
        }
        if is_reserved(name) {
            return Err(internal());
        }

        let info = endpoint.wait(endpoint.client.refresh_topic(name, false))?;
        if info.internal {
            return Err(internal());
        }
        let configs = match endpoint.wait(endpoint.client.admin().topic_configs(name.as_str())) {
            Ok(configs) => configs,
            Err(error) if error.is_retriable() => return Err(error.into()),
            Err(error) if !params.overwrite => {
                return Err(ToolError::from(error)
                    .context(format!("cannot check whether '{name}' is compacted"))
                    .hint(
                        "get 'describe-configs' on it, or send without the check with --overwrite",
                    ));
            }
            Err(error) => {
                reporter.warn(&format!(
                    "cannot check whether '{name}' rejects a record, or is compacted and has \
                     newer state: {error}"
                ));
                Vec::new()
            }
        };

        let limit = |config: &'static str| {
            Some((value_in(&configs, config)?.parse::<usize>().ok()?, config))
        };
        let compression = match value_in(&configs, "compression.type") {
            Some("uncompressed") => Some(Compression::None),
            codec_name => {
                Compression::ALL.into_iter().find(|codec| Some(codec.name()) == codec_name)
            }
        };
        Ok(Destination {
            info,
            is_compacted: policy_of(&configs).contains("compact"),
            batch_bytes_max: SIZE_CONFIGS.into_iter().filter_map(limit).min(),
            compression,
        })
    }

    /// Returns the guards of the topic.
    pub fn target<'a>(
        &self,
        endpoint: Endpoint<'a>,
        params: &RedriveParams,
        reporter: &'a dyn Reporter,
    ) -> Target<'a> {
        let RedriveRules { allows_loss, names_partitioner } = params.rules;
        // Without `to`, every record returns to a topic that has had the same bytes.
        let unspecified_schemas = [params.to.is_some(); 2];
        let rules = TargetRules {
            allows_loss,
            names_partitioner,
            unspecified_schemas,
            ..TargetRules::default()
        };
        Target::new(endpoint, self.info.name.clone(), rules, reporter)
    }

    /// Returns why the producer or the broker would reject the record. `compression` is the codec
    /// of the dead letter.
    pub fn rejection(
        &self,
        record: &NewRecord<'_>,
        compression: Compression,
        producer: &ProducerConfig,
    ) -> Option<String> {
        let name = &self.info.name;
        if self.is_compacted && record.key.is_none() {
            return Some(format!("it has no key, and the target '{name}' is compacted"));
        }
        let bytes_len = record.buffered_len();
        if bytes_len > producer.request_bytes_max {
            return Some(format!(
                "it has {bytes_len} bytes, more than {} (-X max.request.size)",
                producer.request_bytes_max
            ));
        }
        let (bytes_max, config) = self.batch_bytes_max?;
        // Only a record near the limit is worth compressing. The margin covers the batch header and
        // a codec that expands the data.
        if bytes_len.saturating_mul(4) < bytes_max {
            return None;
        }
        let sent_len = record.sent_len(producer, compression);
        let batch_len =
            self.compression.map_or(sent_len, |codec| sent_len.max(record.stored_len(codec)));
        (batch_len > bytes_max).then(|| {
            format!("it needs {batch_len} bytes, but the target '{name}' has {config}={bytes_max}")
        })
    }
}

/// Passes a dead letter's contents through the guards of their target.
pub fn admit(
    target: &mut Target<'_>,
    record: &mut NewRecord<'_>,
    errors: &ErrorHeaders<'_>,
) -> Result<(), ToolError> {
    if errors.topic == Some(target.name().as_str().as_bytes()) {
        target.allow_plain();
    }
    match target.admit(record, Origin::default()) {
        Err(error) if matches!(error.kind, ToolErrorKind::SchemaConflict) => Err(error.hint(
            "encode them with 'klog topic copy --append --value-schema SUBJECT', or send the raw \
             bytes with --allow-loss",
        )),
        admitted => admitted,
    }
}
