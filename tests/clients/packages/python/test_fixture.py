"""The installed wheel, with confluent-kafka."""

import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer
from klog_broker import Klog, KlogError, KlogWarning


def round_trip(klog):
    producer = Producer(klog.client_properties)
    producer.produce("orders", b"tea")
    assert producer.flush(60) == 0
    consumer = Consumer({**klog.client_properties, "group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    assert consumer.poll(60).value() == b"tea"
    consumer.close()


def test_default_fixture(klog):
    assert klog.client_properties["bootstrap.servers"] == klog.brokers == klog.env["BOOTSTRAP_SERVERS"]
    round_trip(klog)


@pytest.mark.klog(nodes=3, topics={"orders": 4}, configs={"auto.create.topics.enable": False})
def test_nodes_topics_and_configs(klog):
    assert len(klog.brokers.split(",")) == 3
    klog.run("consume", "orders", "-e", "-p", 3)
    with pytest.raises(KlogError, match="missing"):
        klog.run("produce", "missing", input="x\n")


@pytest.mark.klog(tls=True, sasl="SCRAM-SHA-512", registry=True)
def test_tls_sasl_and_registry(klog, tmp_path):
    assert klog.security_protocol == "SASL_SSL"
    round_trip(klog)
    (tmp_path / "order.avsc").write_text('"string"')
    klog.run("schema", "register", "orders-value", tmp_path / "order.avsc")
    assert "orders-value" in klog.run("schema", "list", "--registry", klog.registry_url, "-X", f"basic.auth.user.info=klog:{klog.password}")


def test_file_sets_the_nodes(tmp_path):
    (tmp_path / "cluster.yaml").write_text("nodes: 2\ntopics: {orders: {}}\n")
    with Klog(file=tmp_path / "cluster.yaml") as klog:
        assert len(klog.brokers.split(",")) == 2
        assert "orders" in klog.run("topic", "list")
    assert not Path(klog.directory).exists()


def test_parallel_clusters_are_independent():
    before = dict(os.environ)
    with ThreadPoolExecutor() as pool:
        first, second = pool.map(lambda _: Klog(), range(2))
    with first, second:
        first.run("produce", "orders", input="first\n")
        second.run("produce", "orders", input=b"second\n")
        assert first.run("consume", "orders", "-e") == "first\n"
        first.run("cluster", "kill", 1)
        assert second.run("consume", "orders", "-e") == "second\n"
    assert os.environ == before


def test_start_failure_has_klogs_message():
    with pytest.raises(KlogError, match="replication factor 3 of topic 'orders' exceeds"):
        Klog(topics=["orders:1:3"])


def test_port_and_first_node_id():
    with Klog(first_node_id=0) as klog:
        assert json.loads(klog.run("cluster", "status", "--json"))["nodes"][0]["id"] == 0
        port = klog.brokers.split(":")[1]
        with pytest.raises(KlogError, match=port):
            Klog(port=int(port))


def test_warnings_of_the_start_and_of_commands():
    configs = {"node.id": 7, "log.cleanup.policy": "compact", "log.cleaner.min.compaction.lag.ms": 3600000}
    with pytest.warns(KlogWarning, match="node.id is ignored"):
        klog = Klog(configs=configs)
    with klog:
        klog.run("produce", "orders", "-k", "key", input="tea\n")
        with pytest.warns(KlogWarning, match="min.compaction.lag.ms"):
            klog.compact("orders")


def test_a_failed_test_shows_the_brokers_warnings(tmp_path):
    test = 'import pytest\n@pytest.mark.klog(configs={"num.io.threads": 1})\ndef test_fails(klog): assert False\n'
    (tmp_path / "test_failing.py").write_text(test)
    output = subprocess.run([sys.executable, "-m", "pytest", tmp_path], capture_output=True, text=True).stdout
    assert "no effect in klog: num.io.threads" in output
    assert " INFO " not in output


@pytest.mark.klog(topics=["orders"])
def test_a_fault_after_the_write(klog):
    klog.add_fault(api="Produce", error="REQUEST_TIMED_OUT", after_write=True, skip=1, times=1)
    for value in "ab":
        klog.run("produce", "orders", "-X", "enable.idempotence=false", input=value)
    assert klog.run("consume", "orders", "-e") == "a\nb\nb\n"


def test_stop_reports_a_crashed_node():
    klog = Klog()
    os.kill(json.loads(klog.run("cluster", "status", "--json"))["nodes"][0]["pid"], signal.SIGKILL)
    with pytest.raises(KlogError):
        klog.run("cluster", "status")
    with pytest.raises(KlogError, match="node 1 died"):
        klog.stop()


@pytest.mark.klog(topics=["orders"])
def test_faults_trace_and_waiting(klog):
    fault = klog.add_fault(api="Produce", error="NOT_ENOUGH_REPLICAS", times=1)
    with klog.trace(api="Produce") as requests:
        round_trip(klog)
    assert [request["result"] for request in requests] == ["NOT_ENOUGH_REPLICAS", "OK"]
    assert [(entry["id"], entry["hits"]) for entry in klog.faults()] == [(fault, 1)]
    klog.remove_fault(fault)
    klog.add_fault(client_id="billing", drop_response=True)
    klog.clear_faults()
    assert klog.faults() == []
    with pytest.raises(KlogError, match="Prodcue"), klog.trace(api="Prodcue"):
        pass
    klog.wait_for_topic("orders", 1)
    klog.wait_for_group("billing", topic="orders")
    with pytest.raises(KlogError, match="its state is Empty"):
        klog.wait_for_group("billing", ready=True, timeout=0)
    with pytest.raises(KlogError, match="orders"):
        klog.wait_for_topic("orders", 2, timeout=0.5)


@pytest.mark.klog(topics=["orders"], configs={"log.cleanup.policy": "compact,delete"})
def test_snapshots_and_log_maintenance(klog):
    klog.run("produce", "orders", "-k", "key", input="old\nnew\n")
    klog.save_snapshot("both")
    klog.compact("orders")
    assert klog.run("consume", "orders", "-e") == "new\n"
    klog.reset()
    assert klog.run("consume", "orders", "-e") == ""
    klog.restore_snapshot("both")
    assert klog.run("consume", "orders", "-e") == "old\nnew\n"
    klog.run("topic", "config", "set", "orders", "retention.ms=1", "-y")
    klog.expire("orders")
    assert klog.run("consume", "orders", "-e") == ""
