"""Checks `klog rest` with the requests that Confluent's REST Proxy quick start and Redpanda's HTTP Proxy guide teach.

Usage: rest.py KLOG BROKER

BROKER is klog or Apache Kafka. The lane starts a registry and the proxy in front of it.
"""

import json
import os
import subprocess
import sys
import urllib.error
import urllib.request
from contextlib import ExitStack

TIMEOUT_S = 60
V2 = "application/vnd.kafka.v2+json"
PREFIX = f"rest-{os.getpid()}"
USER_AVRO = json.dumps({"type": "record", "name": "User", "fields": [{"name": "name", "type": "string"}]})
USER_JSON_SCHEMA = json.dumps({"type": "object", "properties": {"name": {"type": "string"}}})
USER_PROTOBUF = 'syntax = "proto3"; message User { string name = 1; }'
# A proxy of the environment must not get requests for loopback.
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def embedded(name):
    return f"application/vnd.kafka.{name}.v2+json"


def expect(got, want):
    if got != want:
        raise AssertionError(f"want {want!r:.400} got {got!r:.400}")


def pick(document, *names):
    return [document[name] for name in names]


class Lane:
    def __init__(self, binary, broker, stack):
        self.command = [binary, "-b", broker]
        self.stack = stack
        self.passed = self.failed = 0
        registry = self.serve("schema", "serve", "--topic", f"{PREFIX}-schemas")
        self.url = self.serve("rest", "--registry", registry)

    def serve(self, *words):
        """Starts a server until the lane ends, and returns its URL."""
        command = [*self.command, *words, "--listen", "127.0.0.1:0"]
        process = self.stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
        self.stack.callback(process.terminate)
        url = process.stdout.readline().strip().rstrip("/")
        expect(url.startswith("http://127.0.0.1:"), True)
        return url

    def topic(self, name, partitions=1):
        topic = f"{PREFIX}-{name}"
        command = [*self.command, "topic", "create", topic, "-p", str(partitions)]
        subprocess.run(command, check=True, capture_output=True, timeout=TIMEOUT_S)
        return topic

    def call(self, method, path, body=None, *, content_type=V2, accept="*/*", status=200):
        """Sends a request to a path or URL, and returns the JSON of the response."""
        url = path if path.startswith(self.url) else self.url + path
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(url, data, {"Content-Type": content_type, "Accept": accept}, method=method)
        try:
            response = OPENER.open(request, timeout=TIMEOUT_S)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            text = response.read()
        if response.status != status:
            raise AssertionError(f"{method} {path}: want {status} got {response.status} {text!r:.400}")
        return json.loads(text) if text else None

    def instance(self, group, settings, topic):
        """Creates an instance that subscribes to a topic, and returns its URL."""
        created = self.call("POST", f"/consumers/{group}", {"name": "reader", "auto.offset.reset": "earliest", **settings})
        expect(created, {"instance_id": "reader", "base_uri": f"{self.url}/consumers/{group}/instances/reader"})
        self.call("POST", f"{created['base_uri']}/subscription", {"topics": [topic]}, status=204)
        return created["base_uri"]

    def round_trip(self, name, record, schemas):
        """Confluent's quick start: produce one record, and find it in the first read of a new instance."""
        topic = self.topic(f"{name}-{len(schemas)}")
        produced = self.call("POST", f"/topics/{topic}", {**schemas, "records": [record]}, content_type=embedded(name), accept=V2)
        expect(produced["offsets"], [{"partition": 0, "offset": 0, "error_code": None, "error": None}])
        for part in "key", "value":
            expect(isinstance(produced[f"{part}_schema_id"], int), f"{part}_schema" in schemas)

        instance = self.instance(topic, {"format": name}, topic)
        records = self.call("GET", f"{instance}/records", accept=embedded(name))
        expect(records, [{"topic": topic, "key": None, "partition": 0, "offset": 0, **record}])
        self.call("DELETE", instance, status=204)
        expect(self.call("GET", f"{instance}/records", accept=embedded(name), status=404)["error_code"], 40403)

    def confluent_metadata(self):
        topic = self.topic("metadata")
        expect(topic in self.call("GET", "/topics"), True)
        described = self.call("GET", f"/topics/{topic}")
        expect([described["name"], described["configs"]["cleanup.policy"]], [topic, "delete"])
        [broker] = self.call("GET", "/brokers")["brokers"]
        partitions = [{"partition": 0, "leader": broker, "replicas": [{"broker": broker, "leader": True, "in_sync": True}]}]
        expect(described["partitions"], partitions)
        expect(self.call("GET", f"/topics/{topic}/partitions"), partitions)

    def confluent_v3(self):
        [cluster] = self.call("GET", "/v3/clusters")["data"]
        topics = f"/v3/clusters/{cluster['cluster_id']}/topics"
        topic = f"{PREFIX}-v3"
        created = self.call("POST", topics, {"topic_name": topic}, content_type="application/json", status=201)
        expect(pick(created, "kind", "topic_name"), ["KafkaTopic", topic])
        record = {"value": {"type": "JSON", "data": {"name": "Ada"}}}
        produced = self.call("POST", f"{topics}/{topic}/records", record, content_type="application/json")
        expect(pick(produced, "error_code", "topic_name", "offset"), [200, topic, 0])
        expect(json.loads(self.call("GET", f"/topics/{topic}/records")["value"]), {"name": "Ada"})

    def redpanda_guide(self):
        topic = self.topic("guide", partitions=3)
        as_json = embedded("json")
        sent = [{"value": value, "partition": partition} for partition, value in enumerate(["one", "two", "three"])]
        produced = self.call("POST", f"/topics/{topic}", {"records": sent}, content_type=as_json)
        expect([pick(row, "partition", "offset") for row in produced["offsets"]], [[0, 0], [1, 0], [2, 0]])
        stored = [{"topic": topic, "key": None, "offset": 0, **record} for record in sent]
        limits = "timeout=1000&max_bytes=100000"
        expect(self.call("GET", f"/topics/{topic}/partitions/0/records?offset=0&{limits}", accept=as_json), stored[:1])

        settings = {"format": "json", "auto.commit.enable": "false", "fetch.min.bytes": "1", "consumer.request.timeout.ms": "10000"}
        instance = self.instance(topic, settings, topic)
        records = self.call("GET", f"{instance}/records?{limits}", accept=as_json)
        expect(sorted(records, key=lambda record: record["partition"]), stored)

        partitions = [{"topic": topic, "partition": partition} for partition in range(3)]
        self.call("POST", f"{instance}/offsets", {"partitions": [{**row, "offset": 0} for row in partitions]}, accept=V2, status=204)
        committed = self.call("GET", f"{instance}/offsets", {"partitions": partitions}, accept=V2)
        expect(committed, {"offsets": [{**row, "offset": 0, "metadata": ""} for row in partitions]})
        self.call("DELETE", instance, status=204)

    def check(self, name, body, *arguments):
        try:
            body(*arguments)
        except (AssertionError, LookupError, OSError, TypeError, ValueError, subprocess.SubprocessError) as error:
            self.failed += 1
            print(f"FAIL rest: {name} -- {error!r}", flush=True)
        else:
            self.passed += 1
            print(f"PASS rest: {name}", flush=True)

    def run(self):
        user = {"value": {"name": "Ada"}}
        self.check("Confluent: JSON", self.round_trip, "json", user, {})
        self.check("Confluent: binary", self.round_trip, "binary", {"value": "AP9rbG9n"}, {})
        self.check("Confluent: Avro", self.round_trip, "avro", user, {"value_schema": USER_AVRO})
        keyed = {"key_schema": json.dumps({"name": "user_id", "type": "int"}), "value_schema": USER_AVRO}
        self.check("Confluent: Avro with a key", self.round_trip, "avro", {"key": 1, **user}, keyed)
        self.check("Confluent: Protobuf", self.round_trip, "protobuf", user, {"value_schema": USER_PROTOBUF})
        self.check("Confluent: JSON Schema", self.round_trip, "jsonschema", user, {"value_schema": USER_JSON_SCHEMA})
        self.check("Confluent: topic metadata", self.confluent_metadata)
        self.check("Confluent: v3", self.confluent_v3)
        self.check("Redpanda: the guide", self.redpanda_guide)


def main():
    with ExitStack() as stack:
        lane = Lane(sys.argv[1], sys.argv[2], stack)
        lane.run()
    print(f"{lane.passed} passed, {lane.failed} failed")
    return 1 if lane.failed else 0


if __name__ == "__main__":
    sys.exit(main())
