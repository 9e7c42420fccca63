//! `klog cluster info`: shows the brokers, quorum and features of any cluster.

use klog::client::Feature;
use serde_json::{Value, json};

use super::quorum::{controller_timeout, fetch_quorum, print_quorum, quorum_json};
use crate::command::{Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::cluster::no_controller;
use crate::error::{FAILED, SilentExit};
use crate::output::report::{OldReport, or_dash};
use crate::session::Session;

#[derive(clap::Args)]
struct InfoArgs {
    /// Also list the API versions that each broker supports
    #[arg(long)]
    apis: bool,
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
    let mut report = OldReport::new(out, "brokers", &["broker", "address", "rack", "controller"]);
    let mut brokers = Vec::new();
    let mut apis = Vec::new();
    for broker in &cluster.brokers {
        let is_controller = cluster.controller == Some(broker.id);
        report.add(
            vec![
                broker.id.to_string(),
                broker.address.clone(),
                or_dash(broker.rack.as_ref()),
                yes_or_dash(is_controller),
            ],
            Value::Null,
        );
        // An unresponsive broker does not prevent the rest of the output.
        let (ranges, features) = (
            session.block_on(admin.supported_apis(broker.id)),
            session.block_on(admin.features(broker.id)),
        );
        let failed = ranges.as_ref().err().map(ToString::to_string);
        let ranges = ranges.unwrap_or_default();
        let features = features.unwrap_or_default();
        let mut object = json!({
            "id": broker.id.get(), "address": broker.address, "rack": broker.rack, "controller": is_controller,
            "features": features.iter().map(feature_json).collect::<Vec<_>>(),
            "apis": ranges.iter().map(|(api, (min, max))| json!({ "api": api.name(), "min": min, "max": max })).collect::<Vec<_>>(),
        });
        if let Some(reason) = &failed {
            object["error"] = json!({ "code": "unreachable", "message": reason });
        }
        brokers.push(object);
        apis.push((broker.id, ranges, features, failed));
    }
    // Send this request last. While a broker looks for a controller, later requests on the
    // connection wait behind it.
    let quorum = fetch_quorum(&session);
    let has_no_controller = matches!(quorum, Ok(None));
    let quorum = quorum.ok().flatten();
    let result = || {
        if has_no_controller || apis.iter().any(|(.., failed)| failed.is_some()) {
            Err(SilentExit(FAILED).into())
        } else {
            Ok(())
        }
    };
    if out.json {
        let quorum = quorum.as_ref().map_or(Value::Null, quorum_json);
        out.print_json(&json!({
            "id": cluster.id, "controller": cluster.controller.map(|id| id.get()), "brokers": brokers, "quorum": quorum,
        }))?;
        return result();
    }
    out.line(format!("cluster {}", cluster.id.escape_debug()))?;
    report.finish()?;
    if let Some(quorum) = &quorum {
        out.line("")?;
        print_quorum(quorum, out)?;
    }
    let features = apis.iter().flat_map(|(id, _, features, _)| {
        features.iter().map(move |feature| feature_row(id.get(), feature))
    });
    let features: Vec<Vec<String>> = features.collect();
    if !features.is_empty() {
        out.line("")?;
        out.table(&["broker", "feature", "supported", "in use"], &features)?;
    }
    if args.apis {
        out.line("")?;
        let rows = apis.iter().flat_map(|(id, ranges, ..)| {
            ranges.iter().map(move |(api, (min, max))| {
                vec![id.to_string(), api.name().to_owned(), min.to_string(), max.to_string()]
            })
        });
        out.table(&["broker", "api", "from", "to"], &rows.collect::<Vec<_>>())?;
    }
    if has_no_controller {
        let failure = no_controller(controller_timeout(&session));
        out.warn(format!("{failure}: {}", out.hint(&failure).unwrap_or_default()));
    }
    for (id, _, _, failed) in &apis {
        if let Some(reason) = failed {
            out.warn(format!("broker {id}: {reason}"));
        }
    }
    result()
}

fn yes_or_dash(yes: bool) -> String {
    if yes { "yes".to_owned() } else { "-".to_owned() }
}

fn feature_json(feature: &Feature) -> Value {
    json!({
        "name": feature.name, "min": feature.supported.map(|(min, _)| min), "max": feature.supported.map(|(_, max)| max),
        "finalized": feature.finalized,
    })
}

fn feature_row(broker: i32, feature: &Feature) -> Vec<String> {
    let supported = feature.supported.map(|(min, max)| format!("{min}-{max}"));
    vec![broker.to_string(), feature.name.clone(), or_dash(supported), or_dash(feature.finalized)]
}
