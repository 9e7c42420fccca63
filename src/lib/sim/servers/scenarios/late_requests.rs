//! Requests that the network delivers after their client has given up.

use std::time::Duration;

use tokio::time::sleep;

use crate::client::{Isolation, NewRecord, OffsetSpec, Producer};
use crate::host::simulated::{Machine, network};
use crate::sim::servers::plan::Plan;
use crate::sim::servers::run::start;
use crate::types::{TopicName, TopicPartition};

use super::{check, create_topic};

#[test]
fn failed_record_is_not_appended_after_a_later_one() {
    let plan = || Plan::without_faults(1);
    check(plan, |world| async move {
        start(&world).await;
        create_topic(&world, "orders", &[&[Machine(1)]]).await;
        let mut config = world.plan.client_config();
        config.producer.retries = 0;
        let client = crate::sim::servers::world::connect(config).await;
        let topic = TopicName::new("orders").expect("a valid name");
        let producer = Producer::new(&client, |_| ());
        let mut writer = producer.topic(&topic).await.expect("exists");
        writer.send(&NewRecord::default()).await.expect("is delivered");

        let stall = Duration::from_secs(30);
        for (id, _, _) in network::connections() {
            network::stall(id, stall);
        }
        writer.send(&NewRecord::default()).await.expect_err("times out");
        let (partition, _) = writer.send(&NewRecord::default()).await.expect("is delivered");
        sleep(stall).await;

        let latest = [(TopicPartition { topic, partition }, OffsetSpec::Latest)];
        let admin = world.connect().await.admin();
        let mut ends =
            admin.list_offsets(&latest, Isolation::ReadUncommitted).await.expect("lists");
        let end = ends.remove(0).1.expect("has a leader").offset;
        assert_eq!(end.map(|end| end.get()), Some(2));
    });
}
