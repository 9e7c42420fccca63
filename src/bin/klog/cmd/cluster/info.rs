//! `klog cluster info`: shows the brokers, quorum and features of any cluster.

use klog::client::{BrokerInfo, Feature};
use serde::Serialize;
use serde_json::json;

use super::quorum::{QuorumJson, controller_timeout, fetch_quorum, print_quorum};
use crate::command::{Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::cluster::no_controller;
use crate::error::{Code, FAILED, SilentExit};
use crate::output::Output;
use crate::output::report::{Report, Row, or_dash};
use crate::session::Session;

#[derive(clap::Args)]
struct InfoArgs {
    /// Also list the API versions that each broker supports
    #[arg(long)]
    apis: bool,
}

/// The result for `--json`.
#[derive(Serialize)]
struct ClusterJson<'a> {
    id: &'a str,
    controller: Option<i32>,
    brokers: &'a [BrokerRow],
    quorum: Option<QuorumJson>,
}

/// A broker and what it supports.
#[derive(Serialize)]
struct BrokerRow {
    id: i32,
    address: String,
    rack: Option<String>,
    controller: bool,
    features: Vec<FeatureRow>,
    apis: Vec<ApiRow>,
    /// Why the API versions are unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<BrokerError>,
}

impl Row for &BrokerRow {
    const HEADERS: &'static [&'static str] = &["broker", "address", "rack", "controller"];

    fn cells(&self) -> Vec<String> {
        let controller = if self.controller { "yes" } else { "-" };
        vec![
            self.id.to_string(),
            self.address.clone(),
            or_dash(self.rack.as_ref()),
            controller.to_owned(),
        ]
    }
}

#[derive(Serialize)]
struct BrokerError {
    code: Code,
    message: String,
}

/// The supported and finalized levels of a feature.
#[derive(Serialize)]
struct FeatureRow {
    name: String,
    min: Option<i16>,
    max: Option<i16>,
    finalized: Option<i16>,
}

impl FeatureRow {
    const HEADERS: &[&str] = &["broker", "feature", "supported", "in use"];

    fn new(Feature { name, supported, finalized, .. }: Feature) -> FeatureRow {
        let (min, max) = supported.unzip();
        FeatureRow { name, min, max, finalized }
    }

    fn cells(&self, broker: i32) -> Vec<String> {
        let supported = self.min.zip(self.max).map(|(min, max)| format!("{min}-{max}"));
        vec![broker.to_string(), self.name.clone(), or_dash(supported), or_dash(self.finalized)]
    }
}

/// The supported versions of an API.
#[derive(Serialize)]
struct ApiRow {
    api: &'static str,
    min: i16,
    max: i16,
}

impl ApiRow {
    const HEADERS: &[&str] = &["broker", "api", "from", "to"];

    fn cells(&self, broker: i32) -> Vec<String> {
        vec![broker.to_string(), self.api.to_owned(), self.min.to_string(), self.max.to_string()]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("info", "Show any cluster's brokers, controller, features and APIs", run)
        .examples(&[(
            "klog cluster info -b kafka.example:9092",
            "Inspect a remote Apache Kafka cluster",
        )])
        .acls(&[(Resource::Cluster, "describe")])
        .scope(Scope::Brokers)
}

fn run(args: InfoArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let session = Session::open(ctx)?;
    let admin = session.client.admin();
    let cluster = session.block_on(admin.describe_cluster())?;

    let mut brokers = Vec::new();
    for broker in &cluster.brokers {
        brokers.push(describe_broker(&session, broker, cluster.controller == Some(broker.id)));
    }

    // Send this request last. While a broker looks for a controller, later requests on the
    // connection wait behind it.
    let quorum = fetch_quorum(&session);
    let has_no_controller = matches!(quorum, Ok(None));
    let quorum = quorum.ok().flatten();
    let has_failed = has_no_controller || brokers.iter().any(|broker| broker.error.is_some());
    let result = if has_failed { Err(SilentExit(FAILED).into()) } else { Ok(()) };

    if out.json {
        let described = ClusterJson {
            id: &cluster.id,
            controller: cluster.controller.map(|id| id.get()),
            brokers: &brokers,
            quorum: quorum.as_ref().map(QuorumJson::new),
        };
        out.print_json(&json!(described))?;
        return result;
    }

    out.line(format!("cluster {}", cluster.id.escape_debug()))?;
    let mut report = Report::new(out, "brokers");
    for broker in &brokers {
        report.add(broker);
    }
    report.finish()?;
    if let Some(quorum) = &quorum {
        out.line("")?;
        print_quorum(quorum, out)?;
    }
    print_features(&brokers, out)?;
    if args.apis {
        print_apis(&brokers, out)?;
    }

    if has_no_controller {
        let failure = no_controller(controller_timeout(&session));
        out.warn(format!("{failure}: {}", out.hint(&failure).unwrap_or_default()));
    }
    for broker in &brokers {
        if let Some(error) = &broker.error {
            out.warn(format!("broker {}: {}", broker.id, error.message));
        }
    }
    result
}

/// Fetches a broker's API versions and features. An unresponsive broker does not prevent the rest
/// of the output.
fn describe_broker(session: &Session, broker: &BrokerInfo, is_controller: bool) -> BrokerRow {
    let admin = session.client.admin();
    let ranges = session.block_on(admin.api_versions(broker.id));
    let features = session.block_on(admin.features(broker.id));

    let error = ranges
        .as_ref()
        .err()
        .map(|error| BrokerError { code: Code::Unreachable, message: error.to_string() });
    let apis = ranges
        .unwrap_or_default()
        .into_iter()
        .map(|(api, (min, max))| ApiRow { api: api.name(), min, max })
        .collect();
    BrokerRow {
        id: broker.id.get(),
        address: broker.address.clone(),
        rack: broker.rack.clone(),
        controller: is_controller,
        features: features.unwrap_or_default().into_iter().map(FeatureRow::new).collect(),
        apis,
        error,
    }
}

fn print_features(brokers: &[BrokerRow], out: Output) -> anyhow::Result<()> {
    let rows: Vec<Vec<String>> = brokers
        .iter()
        .flat_map(|broker| broker.features.iter().map(|feature| feature.cells(broker.id)))
        .collect();
    if !rows.is_empty() {
        out.line("")?;
        out.table(FeatureRow::HEADERS, &rows)?;
    }
    Ok(())
}

fn print_apis(brokers: &[BrokerRow], out: Output) -> anyhow::Result<()> {
    let rows: Vec<Vec<String>> = brokers
        .iter()
        .flat_map(|broker| broker.apis.iter().map(|api| api.cells(broker.id)))
        .collect();
    out.line("")?;
    out.table(ApiRow::HEADERS, &rows)?;
    Ok(())
}
