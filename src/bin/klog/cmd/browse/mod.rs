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
use klog::internal::records::payload::Style;
use klog::internal::tools::read::browse::{Browser, BrowserConfig};
use klog::internal::tools::read::pipeline::{Need, Needs, OnError};
use klog::types::TopicName;

use super::pipeline::{PipelineArgs, narrow};
use super::screen::{self, Screen};
use crate::args;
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
    #[arg(short, long, value_name = "N", requires = "topic", conflicts_with = "partitioner")]
    #[arg(value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    #[command(flatten)]
    pipeline: PipelineArgs,
    /// Isolation level [default: committed]
    ///
    /// 'committed' (read_committed) hides the records of open and aborted transactions.
    /// 'uncommitted' (read_uncommitted) shows them.
    #[arg(long, value_name = "LEVEL", value_parser = args::choice(args::ISOLATION_LEVELS))]
    isolation: Option<Isolation>,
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
             The filter flags apply to every list, together with its search. -s also takes 'text' \
             and 'hex', which show the stored bytes that way.\n\n\
             It needs a terminal. In a script, use 'klog consume'.",
        )
        .examples(&[
            ("klog browse orders", "Look at the newest records of a topic"),
            ("klog browse", "Choose the topic from a list"),
            ("klog browse orders --where '.value.total > 10'", "Look at only the large orders"),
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

    if args.pipeline.partitioner.is_some() && args.topic.is_none() {
        return Err(Failure::usage("--partitioner requires a topic").into());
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
    let mut partition = args.partition;
    if let Some(name) = &args.topic {
        session.partitions(name, args.partition.map(|index| BTreeSet::from([index])).as_ref())?;
        topic = Some(TopicName::new(name)?);
        // Only this list is narrowed, because other topics have other numbers of partitions.
        let mut pipeline = without_styles(&args.pipeline).0.parse()?;
        partition = narrow(&mut pipeline, &session, name)?.or(partition);
    }

    let mut config = session.client.config().clone();
    config.consumer.isolation = args.isolation.unwrap_or(config.consumer.isolation);
    let connection = Connection { config, known: session.client.cluster() };
    let browser = connection.browser(ctx, &args.pipeline)?;
    let result = session.block_on(browse(&browser, topic, partition, out));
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
    pub fn browser(self, ctx: &Context, args: &PipelineArgs) -> anyhow::Result<Browser> {
        let (args, styles) = without_styles(args);
        let mut pipeline = args.parse()?;
        pipeline.on_error = args.on_error.unwrap_or(OnError::Skip);
        pipeline.output.needs = Needs::both(Need::Displayed);
        pipeline.decodings.raw_internal = !args.deserializer.is_empty();
        let registry_url = args.registry.as_deref();
        let registry = session::registry::find(ctx, registry_url)?;
        // The URL on the command line may contain a password, so use the parsed one.
        let shown_url = registry_url.and(registry.as_ref()).map(|registry| registry.url());
        let connection_flags =
            ctx.out.hints.broker_flags() + &hints::format_flag("--registry", shown_url);

        let mut filter_flags = Vec::from_iter(
            args.filters().into_iter().map(|(flag, value)| (flag, value.to_owned())),
        );
        // The command has the partition of the list instead.
        filter_flags.retain(|(flag, _)| *flag != "--partitioner");
        match pipeline.on_error {
            OnError::Skip if !args.conditions.is_empty() => {
                filter_flags.push(("--on-error", "skip".to_owned()));
            }
            OnError::Raw => filter_flags.push(("--on-error", "raw".to_owned())),
            OnError::Skip | OnError::Fail => {}
        }
        let mut decoding_flags = Vec::new();
        // A pipe gets the stored bytes unless -s is given.
        if registry.is_some() && args.deserializer.iter().all(|choice| choice.contains('=')) {
            decoding_flags.push(("-s", "auto".to_owned()));
        }
        decoding_flags.extend(args.deserializer.iter().map(|choice| ("-s", choice.clone())));
        decoding_flags.extend(args.proto_path.iter().map(|dir| ("-I", dir.display().to_string())));

        pipeline.decodings.registry = registry;
        let config = BrowserConfig {
            client: self.config,
            pipeline,
            styles,
            filter_flags,
            decoding_flags,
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

/// Replaces `text` and `hex` in `-s` with `raw`, and returns how keys and values are then shown.
fn without_styles(args: &PipelineArgs) -> (PipelineArgs, [Style; 2]) {
    let mut args = args.clone();
    let mut key = None;
    let mut value = None;
    let mut both = Style::Detect;
    for choice in &mut args.deserializer {
        let (prefix, name) = choice.split_at(choice.find('=').map_or(0, |at| at + 1));
        let style = match name {
            "text" => Style::Text,
            "hex" => Style::Hex,
            _ => Style::Detect,
        };
        match prefix {
            "key=" => key = Some(style),
            "value=" => value = Some(style),
            "" => both = style,
            _ => {}
        }
        if !matches!(style, Style::Detect) {
            *choice = format!("{prefix}raw");
        }
    }
    (args, [key.unwrap_or(both), value.unwrap_or(both)])
}
