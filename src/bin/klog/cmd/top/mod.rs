//! `klog top`: shows a live view of a cluster, or prints one snapshot.
//!
//! `Sampler (polls the cluster) → Dashboard (rates, totals, order) → draw (ratatui)`

mod dashboard;
mod draw;
mod keys;
mod view;

use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use klog::client::{Admin, Client, TopicInfo};
use klog::cluster::{self, Cluster, Home};
use klog::internal::console::sampler::{Sample, Sampler, TopicFilter};
use klog::internal::tools::admin::replicas;
use klog::internal::tools::read::browse::Browser;
use klog::types::{BrokerId, TopicName};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::browse::{self, Exit};
use super::pipeline::PipelineArgs;
use super::screen::{self, Screen};
use super::topic::{DETAILS_TIMEOUT, Missing, TopicSelector, replica_rows};
use crate::args::{self, patterns};
use crate::command::{Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::{Code, FAILED, Failure, SilentExit};
use crate::output::Output;
use crate::process::signals;
use crate::session::{self, Session};
use dashboard::{
    Dashboard, GROUP_HEADERS, GroupRow, NODE_HEADERS, NodeRow, TOPIC_HEADERS, TopicRow,
};
use keys::{Action, NodeAction};
use view::{Focus, View};

/// Over a shorter interval, rates would be mostly measurement noise.
const INTERVAL_MIN: Duration = Duration::from_millis(50);
/// One stalled node must not delay the data from the others.
const SHORT_TIMEOUTS: &[(&str, &str)] = &[
    ("socket.connection.setup.timeout.ms", "1000"),
    ("request.timeout.ms", "1000"),
    ("default.api.timeout.ms", "2000"),
];

#[derive(clap::Args)]
struct TopArgs {
    /// Show only this topic (repeatable)
    ///
    /// Defaults to all topics except internal ones.
    #[arg(short, long)]
    topic: Vec<String>,
    /// Treat topic names as regular expressions
    ///
    /// Each must match a whole name.
    #[arg(short, long)]
    regex: bool,
    /// Include internal topics
    #[arg(short, long)]
    internal: bool,
    /// Sampling and refresh interval [default: 1s]
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = args::duration)]
    interval: Duration,
    /// Print one snapshot and exit, even on a terminal
    #[arg(long)]
    once: bool,
}

pub fn command() -> Subcommand {
    Subcommand::new("top", "Monitor throughput, consumer lag, leaders and node status", run)
        .details(
            "Shows a live view if stdout is a terminal, and one snapshot otherwise.\n\n\
             Record rates count appended records. Byte rates measure how fast the leader replicas \
             grow on disk, and are unknown while records are being deleted. Lag is measured to \
             the last stable offset. (+N?) counts the records in partitions for which a group has \
             no committed offset. AGE is how old the oldest unread record is.\n\n\
             Press t or g to focus the topics or groups, and scroll with \
             Up, Down, PgUp, PgDn, Home and End. n returns to the nodes. Enter opens the selected \
             topic in 'klog browse', and v shows its replicas as bars. / \
             filters by name, and ? lists all keys.\n\n\
             Press q or Ctrl-C to quit. In a local cluster, select a node with Up, Down or a \
             digit, then press:\n\
             k  to kill it\np  to pause it\n\
             r  to resume it\nx  to stop it gracefully\n\
             s  to start it\ni  to isolate it from the other nodes\n\
             h  to heal all network faults",
        )
        .examples(&[
            ("klog top", "Monitor the current profile's brokers, or the running local cluster"),
            (
                "klog top --json -t orders --interval 5s",
                "Measure one topic for five seconds and print the result as JSON",
            ),
        ])
        .acls(&[
            (Resource::Topic, "describe"),
            (Resource::Group, "describe"),
            (Resource::Cluster, "describe"),
        ])
        .scope(Scope::Brokers)
}

fn run(args: TopArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let interval = args.interval;
    if interval < INTERVAL_MIN {
        return Err(Failure::usage(format!("--interval must be at least {INTERVAL_MIN:?}")).into());
    }
    let filter = topic_filter(&args)?;
    let selector = TopicSelector::new(&args.topic, args.regex)?;

    let properties = session::CommandProperties { defaults: SHORT_TIMEOUTS, required: &[] };
    let config = session::config_with(ctx, properties)?;
    let session = Session::open_parallel(config)?;
    let live = !out.json && !args.once && screen::can_draw();
    // The live view can wait for a topic to appear. In a snapshot, a missing topic must not be
    // mistaken for an idle one.
    let missing = if selector.is_empty() || live {
        Vec::new()
    } else {
        selector.find(&session, filter.internal)?.1
    };

    let home = find_local_cluster(&session.client);
    let sampler = Sampler::new(session.client.clone(), filter, home).with_lag_ages();
    let result = if live {
        let mut config = session.client.config().clone();
        browse::lengthen_timeouts(&mut config);
        let connection = browse::Connection { config, known: session.client.cluster() };
        // A wrong registry setting matters only once a topic is opened.
        let browser = connection.browser(&ctx.quiet(), &PipelineArgs::default());
        session.block_on(watch(&session.client, sampler, interval, browser, out))
    } else {
        session.block_on(snapshot(sampler, interval, missing, out))
    };
    // Do not wait for requests in flight.
    session.shutdown_background();
    result
}

fn topic_filter(args: &TopArgs) -> Result<TopicFilter, Failure> {
    let texts: Vec<String> = args
        .topic
        .iter()
        .map(|name| if args.regex { name.clone() } else { regex::escape(name) })
        .collect();
    // An internal topic that is named exactly needs no `-i`.
    let internal = args.internal || (!args.topic.is_empty() && !args.regex);
    Ok(TopicFilter {
        patterns: patterns(&texts)?.into_iter().map(|(_, pattern)| pattern).collect(),
        internal,
    })
}

/// Returns the local cluster that the client's brokers belong to, if any.
fn find_local_cluster(client: &Client) -> Option<Home> {
    let known = client.cluster();
    let from_environment = Home::pick(None).ok();
    let all =
        cluster::names().unwrap_or_default().into_iter().filter_map(|name| Home::named(&name).ok());
    from_environment.into_iter().chain(all).find(|home| {
        let Ok(state) = Cluster::peek(home) else { return false };
        let mut running = state.nodes.iter().filter(|node| node.alive().is_some());
        running.any(|node| known.brokers.values().any(|broker| broker.address == node.address()))
    })
}

async fn snapshot(
    mut sampler: Sampler,
    interval: Duration,
    missing: Vec<Missing>,
    out: Output,
) -> anyhow::Result<()> {
    let shutdown = signals::install(out)?;
    let sampled = async {
        let before = sampler.sample().await;
        tokio::time::sleep(interval).await;
        (before, sampler.sample().await)
    };
    let (before, now) = tokio::select! {
        samples = sampled => samples,
        () = shutdown.cancelled() => return Err(SilentExit(FAILED).into()),
    };

    let mut dashboard = Dashboard::new(Some(&before), &now);
    if dashboard.problems.is_empty() {
        // Rates depend on both samples.
        dashboard.problems = before.problems;
    }
    dashboard.problems.extend(missing.into_iter().map(|missing| missing.failure.message));

    if out.json {
        out.print_json(&dashboard.json())?;
    } else {
        out.info(&dashboard.title);
        out.table(NODE_HEADERS, &dashboard.nodes.iter().map(NodeRow::cells).collect::<Vec<_>>())?;
        out.line("")?;
        out.table(
            TOPIC_HEADERS,
            &dashboard.topics.iter().map(TopicRow::cells).collect::<Vec<_>>(),
        )?;
        out.line("")?;
        out.table(
            GROUP_HEADERS,
            &dashboard.groups.iter().map(GroupRow::cells).collect::<Vec<_>>(),
        )?;
        for problem in &dashboard.problems {
            out.warn(problem);
        }
    }
    if dashboard.problems.is_empty() { Ok(()) } else { Err(SilentExit(FAILED).into()) }
}

/// Shows the live view until the user quits.
async fn watch(
    client: &Client,
    sampler: Sampler,
    interval: Duration,
    browser: anyhow::Result<Browser>,
    out: Output,
) -> anyhow::Result<()> {
    let home = sampler.home().cloned();
    let mut view = View { has_node_actions: home.is_some(), ..View::default() };
    let mut screen = Screen::open(out)?;

    let (samples_sender, mut samples) = mpsc::channel(1);
    // A task that ends may return a message to show.
    let mut tasks: JoinSet<Option<String>> = JoinSet::new();
    tasks.spawn(sample_repeatedly(sampler, interval, samples_sender).map(|()| None).boxed());

    let mut replica_fetches = JoinSet::new();
    let mut before = None::<Sample>;
    let mut dashboard = Dashboard::default();
    loop {
        screen.draw(&mut |frame| draw::draw(frame, &dashboard, &view))?;
        tokio::select! {
            input = screen.next() => {
                let input = input?;
                if view.handle(&input, &dashboard) {
                    continue;
                }
                let selected = view.selected_node.and_then(|index| dashboard.nodes.get(index));
                let node = selected.map(|node| node.id);
                match keys::action_for(&input) {
                    Some(Action::Quit) => return Ok(()),
                    Some(Action::Browse) => {
                        let exit = open_topic(&mut screen, &browser, &mut view, &dashboard).await?;
                        if exit == Exit::Quit {
                            return Ok(());
                        }
                    }
                    Some(Action::Up) => view.select_previous_node(),
                    Some(Action::Down) => view.select_next_node(&dashboard),
                    Some(Action::Select(id)) => view.select_node(id, &dashboard),
                    Some(Action::Node(action)) => {
                        view.message = start_action(action, home.as_ref(), node, &mut tasks, out);
                    }
                    None => (),
                }
            }
            sample = samples.recv() => {
                let Some(sample) = sample else {
                    let message = "cluster polling stopped unexpectedly";
                    return Err(Failure::failed(Code::Failed, message).into());
                };
                dashboard = Dashboard::new(before.as_ref(), &sample);
                view.update(&dashboard);
                let shown = view.replicas_of.as_deref().and_then(|name| sample.topics.get(name));
                if let Some(topic) = shown
                    && replica_fetches.is_empty()
                {
                    let up = sample.brokers.keys().filter(|id| !sample.unreachable.contains(id));
                    let fetch = fetch_replicas(client.admin(), topic.info.clone(), up.copied().collect());
                    replica_fetches.spawn(fetch.boxed());
                }
                before = Some(sample);
            }
            Some(rows) = replica_fetches.join_next() => view.replicas = rows?,
            Some(done) = tasks.join_next() => {
                if let Some(message) = done? {
                    view.message = message;
                }
            }
        }
    }
}

async fn fetch_replicas(admin: Admin, topic: TopicInfo, up: Vec<BrokerId>) -> Vec<Vec<String>> {
    let partitions = Vec::from_iter(topic.partitions.iter().map(|partition| (&topic, partition)));
    let mut rows = Vec::new();
    for (tp, states) in replicas::describe(&admin.within(DETAILS_TIMEOUT), &partitions, &up).await {
        rows.extend(states.iter().map(|state| replica_rows::cells(&tp, state)));
    }
    rows
}

/// Sends a sample every `interval`, until the receiver is dropped.
async fn sample_repeatedly(
    mut sampler: Sampler,
    interval: Duration,
    samples: mpsc::Sender<Sample>,
) {
    loop {
        let started = Instant::now();
        let sample = sampler.sample().await;
        if samples.send(sample).await.is_err() {
            return;
        }
        tokio::time::sleep(interval.saturating_sub(started.elapsed())).await;
    }
}

/// Starts an action on the selected node in the background. Returns the message to show.
fn start_action(
    action: NodeAction,
    home: Option<&Home>,
    node: Option<BrokerId>,
    tasks: &mut JoinSet<Option<String>>,
    out: Output,
) -> String {
    let Some(home) = home else { return "node actions require a local cluster".to_owned() };
    let Some(id) = node else {
        return "no node selected: press ↑, ↓ or a node number".to_owned();
    };
    tasks.spawn(keys::run(home.clone(), action, id, out).map(Some).boxed());
    action.progress_message(id)
}

/// Browses the selected topic until the user leaves it. Without a selection, it focuses the topics.
async fn open_topic(
    screen: &mut Screen,
    browser: &anyhow::Result<Browser>,
    view: &mut View,
    dashboard: &Dashboard,
) -> anyhow::Result<Exit> {
    let Some((_, topic)) = view.selected_topic(dashboard) else {
        view.focus = Focus::Topics;
        return Ok(Exit::Back);
    };
    let browser = match browser {
        Ok(browser) => browser,
        Err(error) => {
            view.message = format!("cannot browse: {error:#}");
            return Ok(Exit::Back);
        }
    };
    // A key that is meant for the records, such as k, must not act on a node afterwards.
    view.selected_node = None;
    view.selected_topic = Some(topic.name.clone());
    Ok(browse::show_topic(screen, browser, TopicName::new(&topic.name)?).await?)
}
