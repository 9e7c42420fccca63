//! The console's scanner and decoders without HTTP, for `klog browse`. It never joins a group or
//! writes.

mod reader;
mod record;

use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::BoxFuture;

pub use super::formats::{FORMATS, Formats};
pub use super::query::Search;
use crate::client::{Client, ClientConfig, ClientError, Cluster, Isolation, Topics};
use crate::console::command::CommandLine;
use crate::console::error::PageError;
use crate::records::offset_expr::OffsetExpr;
use crate::records::time::format_time;
use crate::registry::RegistryClient;
use crate::types::TopicName;
pub use reader::{Batch, Cursor, ReadEnd, ReadError, Reader, Request};
pub use record::{Fragment, Payload, Record, Syntax};

/// What a [`Browser`] connects to, and how it decodes records.
pub struct BrowserConfig {
    pub client: ClientConfig,
    pub registry: Option<RegistryClient>,
    pub formats: Formats,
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
    pub topic: TopicName,
    /// `None` selects all partitions.
    pub partition: Option<i32>,
    /// A jq expression selects the records for which it has a result other than `false` and `null`.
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
        super::configure_client(&mut config.client);
        Browser { config: Arc::new(config) }
    }

    /// Fetches the metadata of all topics, or returns the message of the error.
    pub fn topics(&self) -> BoxFuture<'static, Result<Arc<Cluster>, String>> {
        let client = self.connect();
        let fetch = async move { client.await?.metadata(Topics::All).await };
        Box::pin(async move { fetch.await.map_err(|error| PageError::from(error).message) })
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
        let command = match &selection.search {
            Search::All => command,
            Search::Grep(text) => command.flag("--grep", text),
            Search::Jq(code) => command.flag("--jq", &selecting_expression(code)),
        };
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
        self.config.formats.add_decoding_flags(self.config.registry.is_some(), command)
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

/// Returns the expression with which `--jq` prints each record that `code` selects, once.
fn selecting_expression(code: &str) -> String {
    // The newline ends a comment.
    let end = if code.contains('#') { "\n" } else { "" };
    let is_one_select = code.starts_with("select(") && !code.contains(['|', ',', '[']);
    if is_one_select {
        format!("try ({code}{end})")
    } else {
        format!("try first(select({code}{end}))")
    }
}
