//! `klog browse`: shows the records of a topic in the terminal.
//!
//! `Reader (scans on its own thread) → RecordList (the loaded records) → TopicPage (keys) → draw`
//!
//! The loops here wait only for the next key or the next result, so the network cannot block them.

mod detail;
mod draw;
mod list;
mod page;
mod picker;
mod prompt;
mod query;
mod shell;
mod status;

use std::collections::BTreeSet;
use std::io::{self, IsTerminal as _};
use std::sync::Arc;
use std::time::Duration;

use klog::client::{ClientConfig, Cluster, Isolation};
use klog::internal::console::browse::{Browser, BrowserConfig, FORMATS, Formats};
use klog::types::TopicName;

use super::screen::{self, Screen};
use crate::args::{self, InvalidValue};
use crate::command::{Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::{Failure, hints};
use crate::output::Output;
use crate::session::{self, CommandProperties, Session};
pub use page::Exit;
use page::TopicPage;
use picker::{Choice, Picker};

/// Long enough for a leader election.
const API_TIMEOUT: Duration = Duration::from_secs(20);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(clap::Args)]
struct BrowseArgs {
    /// Topic to open [default: choose from a list]
    #[arg(value_name = "TOPIC")]
    topic: Option<String>,
    /// Only this partition
    #[arg(short, long, value_name = "N", requires = "topic")]
    #[arg(value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// Decode records: raw, hex, int64, … [default: auto]
    ///
    /// Write key=TYPE or value=TYPE to decode only that part (repeatable). TYPE is auto, raw, text,
    /// hex, avro, protobuf, json-schema, int16, int32, int64, float, double or uuid. 'auto' decodes
    /// the records that name a schema in the registry.
    #[arg(short = 's', long, value_name = "TYPE", value_parser = parse_format)]
    deserializer: Vec<PartFormat>,
    /// Schema registry
    ///
    /// Defaults to the first of: schema.registry.url in -X or the -F file,
    /// KLOG_SCHEMA_REGISTRY_URL, the profile, the local cluster's registry.
    /// KLOG_SCHEMA_REGISTRY_USER_INFO=USER:PASSWORD sets basic authentication.
    #[arg(long, value_name = "URL", value_parser = args::non_empty)]
    registry: Option<String>,
    /// Isolation level [default: committed]
    ///
    /// 'committed' (read_committed) hides the records of open and aborted transactions.
    /// 'uncommitted' (read_uncommitted) shows them.
    #[arg(long, value_name = "LEVEL", value_parser = args::choice(args::ISOLATION_LEVELS))]
    isolation: Option<Isolation>,
}

/// One value of `-s`.
#[derive(Clone, Copy)]
enum PartFormat {
    Key(&'static str),
    Value(&'static str),
    Both(&'static str),
}

pub fn command() -> Subcommand {
    Subcommand::new("browse", "Look at, search and follow records in the terminal", run)
        .details(
            "Lists the records of a topic, newest first, with the headers and formatted value of \
             the selected one. It reads only what it shows or searches, and never joins a group \
             or writes. Times are in the local time zone.\n\n\
             Enter  show the selected record on the whole screen\n\
             /      search by text or jq; Esc cancels\n\
             f      follow new records\n\
             t, o   jump to a time or an offset\n\
             c      show the equal 'klog consume' command\n\
             ?      list all keys\n\
             q      quit\n\n\
             It needs a terminal. In a script, use 'klog consume'.",
        )
        .examples(&[
            ("klog browse orders", "Look at the newest records of a topic"),
            ("klog browse", "Choose the topic from a list"),
            ("klog browse counts -s value=int64", "Show the values as 64-bit integers"),
        ])
        .acls(&[(Resource::Topic, "read")])
        .scope(Scope::Brokers)
}

fn run(args: BrowseArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    if out.json || !screen::can_draw() || !io::stdin().is_terminal() {
        return Err(needs_terminal(args.topic.as_deref(), out).into());
    }

    let request_timeout_ms = REQUEST_TIMEOUT.as_millis().to_string();
    let api_timeout_ms = API_TIMEOUT.as_millis().to_string();
    let defaults = &[
        ("request.timeout.ms", request_timeout_ms.as_str()),
        ("default.api.timeout.ms", api_timeout_ms.as_str()),
    ];
    let config = session::config_with(ctx, CommandProperties { defaults, required: &[] })?;
    let session = Session::open_parallel(config)?;
    // These mistakes are reported before the screen opens, with their hints.
    let mut topic = None;
    if let Some(name) = &args.topic {
        session.partitions(name, args.partition.map(|index| BTreeSet::from([index])).as_ref())?;
        topic = Some(TopicName::new(name)?);
    }

    let mut config = session.client.config().clone();
    config.consumer.isolation = args.isolation.unwrap_or(config.consumer.isolation);
    let connection = Connection { config, known: session.client.cluster() };
    let browser = connection.browser(ctx, args.registry.as_deref(), formats(&args.deserializer))?;
    let result = session.block_on(browse(&browser, topic, args.partition, out));
    // Do not wait for requests in flight.
    session.shutdown_background();
    Ok(result?)
}

fn needs_terminal(topic: Option<&str>, out: Output) -> Failure {
    let message = if out.json {
        "browse is interactive, and has no JSON output"
    } else {
        "browse needs a terminal"
    };
    let topic = topic.map_or_else(|| "TOPIC".to_owned(), hints::shell_quote);
    Failure::usage(message)
        .hint(format!("to print the newest records, run 'klog consume {topic} --tail 20 -e -J'"))
}

/// How a [`Browser`] reaches the brokers.
pub struct Connection {
    pub config: ClientConfig,
    /// The metadata that the command has already fetched.
    pub known: Arc<Cluster>,
}

impl Connection {
    /// Finds the schema registry and creates the browser.
    pub fn browser(
        self,
        ctx: &Context,
        registry_url: Option<&str>,
        formats: Formats,
    ) -> anyhow::Result<Browser> {
        let registry = session::registry::find(ctx, registry_url)?;
        // The URL on the command line may contain a password, so use the parsed one.
        let shown_url = registry_url.and(registry.as_ref()).map(|registry| registry.url());
        let connection_flags =
            ctx.out.hints.broker_flags() + &hints::format_flag("--registry", shown_url);
        let config = BrowserConfig {
            client: self.config,
            registry,
            formats,
            program: super::cluster::current_exe()?,
            connection_flags,
        };
        Ok(Browser::new(config, &self.known))
    }
}

/// Raises the timeouts of another command's config to the defaults of this one.
pub fn lengthen_timeouts(config: &mut ClientConfig) {
    config.request_timeout = config.request_timeout.max(REQUEST_TIMEOUT);
    config.api_timeout = config.api_timeout.max(API_TIMEOUT);
}

/// Alternates between the topic list and a topic.
async fn browse(
    browser: &Browser,
    topic: Option<TopicName>,
    partition: Option<i32>,
    out: Output,
) -> io::Result<()> {
    let mut screen = Screen::open(out)?;
    let mut picker = Picker::default();
    let mut page = topic.map(|topic| TopicPage::new(browser, topic, partition, Exit::Quit));
    loop {
        if let Some(page) = page
            && show_page(&mut screen, page).await? == Exit::Quit
        {
            return Ok(());
        }
        page = match picker.choose(&mut screen, browser).await? {
            Choice::Topic(topic) => Some(TopicPage::new(browser, topic, None, Exit::Quit)),
            Choice::Quit => return Ok(()),
        };
    }
}

/// Shows a topic within another command, to which both Esc and q return.
pub async fn show_topic(
    screen: &mut Screen,
    browser: &Browser,
    topic: TopicName,
) -> io::Result<Exit> {
    show_page(screen, TopicPage::new(browser, topic, None, Exit::Back)).await
}

async fn show_page(screen: &mut Screen, mut page: TopicPage) -> io::Result<Exit> {
    loop {
        page.list.request_pages();
        screen.draw(&mut |frame| draw::draw(frame, &mut page))?;
        // Neither branch has priority: a key that is held down must not keep records from loading.
        tokio::select! {
            input = screen.next() => {
                if let Some(exit) = page.handle(input?) {
                    return Ok(exit);
                }
            }
            () = page.list.receive() => {}
        }
    }
}

fn parse_format(text: &str) -> Result<PartFormat, InvalidValue> {
    let (part, name): (fn(&'static str) -> PartFormat, &str) = match text.split_once('=') {
        Some(("key", name)) => (PartFormat::Key, name),
        Some(("value", name)) => (PartFormat::Value, name),
        _ => (PartFormat::Both, text),
    };
    let names = Vec::from_iter(FORMATS.iter().map(|(name, _)| *name));
    match names.iter().find(|known| **known == name) {
        Some(name) => Ok(part(name)),
        None => Err(InvalidValue::new("unknown type")
            .hint(format!("use TYPE, key=TYPE or value=TYPE with one of {}", names.join(", ")))),
    }
}

/// `key=` and `value=` override a type without a prefix, as in `klog consume`.
fn formats(arguments: &[PartFormat]) -> Formats {
    let mut key = None;
    let mut value = None;
    let mut both = "auto";
    for argument in arguments {
        match *argument {
            PartFormat::Key(name) => key = Some(name),
            PartFormat::Value(name) => value = Some(name),
            PartFormat::Both(name) => both = name,
        }
    }
    Formats([key.unwrap_or(both), value.unwrap_or(both)])
}
