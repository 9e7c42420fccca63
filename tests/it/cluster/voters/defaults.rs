//! The replication of topics that configure none.

use crate::support::serve_cluster::ServeCluster;

/// Returns a topic's replication factor and `min.insync.replicas`.
fn replication(cluster: &ServeCluster, topic: &str) -> (usize, String) {
    let factor = cluster.partitions(topic)[0]["replicas"].as_array().unwrap().len();
    let min_isr =
        cluster.klog(&format!("topic config get {topic} min.insync.replicas --no-headers"));
    (factor, min_isr.assert_success().stdout.split('\t').nth(1).unwrap().to_owned())
}

#[tokio::test]
async fn topics_get_up_to_three_replicas_and_then_need_two() {
    let mut cluster = ServeCluster::new(&[1], &[]);
    for (node, factor, min_isr) in [(1, 1, "1"), (2, 2, "1"), (3, 3, "2"), (4, 3, "2")] {
        cluster.start(&[node]);
        let topic = format!("t{node}");
        cluster.produce(&topic, "a\n");
        assert_eq!(replication(&cluster, &topic), (factor, min_isr.to_owned()));
    }

    cluster.klog("topic replicas t1 -r 3 -y").assert_success();
    cluster.await_in_sync("t1", 3);
    assert_eq!(replication(&cluster, "t1"), (3, "2".to_owned()));
    cluster.klog("config set min.insync.replicas=1").assert_success();
    assert_eq!(replication(&cluster, "t1"), (3, "1".to_owned()));
}

#[tokio::test]
async fn a_node_that_is_down_lowers_no_default() {
    let mut cluster = ServeCluster::of_three(&[]);
    cluster.stop(&[3]);
    cluster.produce("t", "a\n");
    assert_eq!(replication(&cluster, "t"), (3, "2".to_owned()));
}

#[tokio::test]
async fn explicit_configs_win() {
    let cluster =
        ServeCluster::of_three(&["default.replication.factor=1", "min.insync.replicas=1"]);
    cluster.klog("topic create t").assert_success();
    assert_eq!(replication(&cluster, "t"), (1, "1".to_owned()));
    cluster.klog("topic create u -r 3").assert_success();
    assert_eq!(replication(&cluster, "u"), (3, "1".to_owned()));
}
