//! Reads the records of a topic page by page, for `klog browse`. It never joins a group or writes.

mod reader;
mod record;

use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::pipeline::{OnError, Pipeline};
pub use super::scan::Search;
use super::scan::configure_client;
use crate::client::{Client, ClientConfig, ClientError, Cluster, Isolation, Topics};
use crate::records::command_line::CommandLine;
use crate::records::offset_expr::OffsetExpr;
use crate::records::payload::Style;
use crate::records::time::format_time;
use crate::types::{TopicName, visible};
pub use reader::{Batch, Cursor, ReadEnd, ReadError, Reader, Request};
pub use record::{Fragment, Payload, Record, Syntax};

/// What a [`Browser`] connects to, and how it decodes records.
pub struct BrowserConfig {
    /// The config of each reader's client.
    pub client: ClientConfig,
    /// What every list decodes and selects.
    pub pipeline: Pipeline,
    /// How keys and values are shown.
    pub styles: [Style; 2],
    /// The flags of `klog consume` for the filters of the pipeline, with their values.
    pub filter_flags: Vec<(&'static str, String)>,
    /// The same for its deserializers.
    pub decoding_flags: Vec<(&'static str, String)>,
    /// The klog binary, which runs jq workers.
    pub program: PathBuf,
    /// The quoted flags that select the brokers and the registry in a displayed command.
    pub connection_flags: String,
}

/// Lists topics and starts readers. Each of them connects its own client, so that dropping it ends
/// its requests.
#[derive(Clone)]
pub struct Browser {
    config: Arc<BrowserConfig>,
}

/// The records that a list shows.
#[derive(Clone)]
pub struct Selection {
    /// The topic to read.
    pub topic: TopicName,
    /// `None` selects all partitions.
    pub partition: Option<i32>,
    /// Applies after the filters of the pipeline.
    pub search: Search,
}

/// The part of a selection that a command prints.
#[derive(Clone, Copy)]
pub enum Extent {
    /// This many of the newest records.
    Newest(usize),
    /// The same, and then the records that arrive.
    Following(usize),
    /// The records from a position to the end.
    From(OffsetExpr),
}

impl Browser {
    /// Creates a browser without connecting. It also bootstraps from the brokers in `known`,
    /// because the configured ones may stop.
    pub fn new(mut config: BrowserConfig, known: &Cluster) -> Browser {
        let route = &config.client.route;
        let addresses = known.brokers.values().map(|broker| route.address_of(broker));
        config.client.bootstrap_servers.extend(addresses.map(str::to_owned));
        configure_client(&mut config.client);
        Browser { config: Arc::new(config) }
    }

    /// Fetches the metadata of all topics, or returns the message of the error.
    pub fn topics(&self) -> BoxFuture<'static, Result<Arc<Cluster>, String>> {
        let client = self.connect();
        let fetch = async move { client.await?.metadata(Topics::All).await };
        Box::pin(async move { fetch.await.map_err(|error| error.to_string()) })
    }

    /// Returns the filters that apply to every list, as their flags.
    pub fn filters(&self) -> String {
        let flags = self.config.filter_flags.iter().filter(|(flag, _)| *flag != "--on-error");
        Vec::from_iter(flags.map(|(flag, value)| format!("{flag} {}", visible(value)))).join(" ")
    }

    /// Returns the `klog consume` command that prints a selection.
    pub fn list_command(&self, selection: &Selection, extent: Extent) -> String {
        let partition = selection.partition.map(|index| index.to_string()).unwrap_or_default();
        let command = self.consume(&selection.topic).flag("-p", &partition);
        let command = match extent {
            Extent::Newest(count) => command.flag("--tail", &count.to_string()).switch("-e", true),
            Extent::Following(count) => command.flag("--tail", &count.to_string()),
            Extent::From(position) => {
                command.flag("-o", &position_argument(position)).switch("-e", true)
            }
        };
        let config = &self.config;
        let command = add_all(command, &config.filter_flags);
        let is_given = config.filter_flags.iter().any(|(flag, _)| *flag == "--on-error");
        let skips = !is_given && config.pipeline.on_error == OnError::Skip;
        let on_error =
            if skips && selection.search.is_expression() { OnError::Skip } else { OnError::Fail };
        let command = selection.search.add_flags(command, on_error);
        self.add_reading_flags(command).to_string()
    }

    /// Returns the `klog consume` command that prints one record.
    pub fn record_command(&self, topic: &TopicName, record: &Record) -> String {
        let command = self
            .consume(topic)
            .flag("-p", &record.partition.to_string())
            .flag("-o", &record.offset.to_string())
            .flag("-c", "1");
        self.add_reading_flags(command).to_string()
    }

    fn consume(&self, topic: &TopicName) -> CommandLine {
        CommandLine::new("consume", self.config.connection_flags.clone()).arg(topic)
    }

    fn add_reading_flags(&self, command: CommandLine) -> CommandLine {
        let command = match self.config.client.consumer.isolation {
            Isolation::ReadCommitted => command,
            Isolation::ReadUncommitted => command.flag("--isolation", "uncommitted"),
        };
        add_all(command, &self.config.decoding_flags).switch("-J", true)
    }

    fn connect(&self) -> BoxFuture<'static, Result<Client, ClientError>> {
        Box::pin(Client::connect(self.config.client.clone()))
    }
}

/// Returns the argument of `-o`, which is empty for the default.
fn position_argument(position: OffsetExpr) -> String {
    match position {
        OffsetExpr::Start => String::new(),
        OffsetExpr::End => "end".to_owned(),
        OffsetExpr::Stored => "stored".to_owned(),
        OffsetExpr::At(offset) => offset.to_string(),
        OffsetExpr::AfterStart(count) => format!("+{count}"),
        OffsetExpr::BeforeEnd(count) => format!("-{count}"),
        OffsetExpr::Time(ms) => format!("@{}", format_time(ms)),
    }
}

fn add_all(command: CommandLine, flags: &[(&str, String)]) -> CommandLine {
    flags.iter().fold(command, |command, (flag, value)| command.flag(flag, value))
}
