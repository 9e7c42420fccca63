#!/usr/bin/env python3
"""Measures schema decoding, the start of a cluster with a registry, and the registry's reload, on temporary loopback clusters.

Run it with the Python that tests/clients/setup installs, by default ~/.cache/klog/clients/venv-serializers/bin/python.
The comparison favors Confluent's consumer: its time excludes startup and printing, and klog's includes both.
With --encode, it measures `klog produce` with and without a schema instead, which needs no Confluent client.
Exits with 1 if a target is missed.
"""

import argparse
import base64
import http.client
import json
import os
import select
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from input import Cost, compare, cost_of, generate, median_cost, order

TIMEOUT_S = 60
BLOCK_RECORDS = 1000
PYTHON_SECONDS_MAX = 2
REGISTER_SECONDS_MAX = 35

# The fields of `order`, with their Avro, Protobuf and JSON Schema types.
FIELDS: list[tuple[str, object, str, object]] = [
    ("id", "string", "string", "string"),
    ("created", {"type": "long", "logicalType": "timestamp-millis"}, "google.protobuf.Timestamp", "string"),
    ("email", "string", "string", "string"),
    ("city", "string", "string", "string"),
    ("total", "double", "double", "number"),
    ("quantity", "int", "int32", "integer"),
    ("note", ["null", "string"], "optional string", ["null", "string"]),
]
AVRO = {"type": "record", "name": "Order", "fields": [{"name": name, "type": kind} for name, kind, _, _ in FIELDS]}
JSON_SCHEMA = {"title": "Order", "type": "object", "properties": {name: {"type": kind} for name, _, _, kind in FIELDS}}
PROTOBUF_FIELDS = " ".join(f"{kind} {name} = {number};" for number, (name, _, kind, _) in enumerate(FIELDS, 1))
SCHEMA_FILES = {
    "avro": ("order.avsc", json.dumps(AVRO)),
    "protobuf": ("order.proto", f'syntax = "proto3"; import "google/protobuf/timestamp.proto"; message Order {{ {PROTOBUF_FIELDS} }}'),
    "json-schema": ("order.json", json.dumps(JSON_SCHEMA)),
}

Target = tuple[str, bool]


class Cluster:
    """A local cluster in its own directory, apart from the user's clusters, profiles and variables."""

    def __init__(self, binary: str, directory: str) -> None:
        self.binary = binary
        self.directory = Path(directory)
        self.env = {"PATH": os.environ["PATH"], "HOME": directory}
        self.start_seconds = 0.0

    def run(self, *args: str, stdin: bytes = b"", stdout: int = subprocess.PIPE) -> bytes:
        command = [self.binary, *args]
        result = subprocess.run(command, input=stdin, stdout=stdout, stderr=subprocess.PIPE, env=self.env, timeout=TIMEOUT_S, check=False)
        if result.returncode:
            raise SystemExit(f"klog {' '.join(args)}: {result.stderr.decode()}")
        return result.stdout

    def timed(self, *args: str) -> float:
        started = time.monotonic()
        self.run(*args, stdout=subprocess.DEVNULL)
        return time.monotonic() - started

    @contextmanager
    def registry(self) -> Iterator[str]:
        """Starts a registry and yields its URL."""
        command = [self.binary, "schema", "serve", "-q", "--listen", "127.0.0.1:0"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, env=self.env, text=True) as process:
            try:
                assert process.stdout
                if not select.select([process.stdout], [], [], TIMEOUT_S)[0] or not (url := process.stdout.readline().strip()):
                    raise SystemExit("the registry did not start")
                yield url
            finally:
                process.kill()


@contextmanager
def local_cluster(binary: str, *flags: str) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(binary, directory)
        try:
            cluster.start_seconds = cluster.timed("cluster", "up", "-d", "--port", "auto", *flags)
            cluster.env["KLOG_BROKERS"] = json.loads(cluster.run("cluster", "status", "--json"))["brokers"]
            yield cluster
        finally:
            subprocess.run([binary, "cluster", "down"], env=cluster.env, capture_output=True, timeout=TIMEOUT_S, check=False)


def request(url: str, path: str, body: object = None) -> Any:
    with closing(http.client.HTTPConnection(url.removeprefix("http://"), timeout=TIMEOUT_S)) as connection:
        connection.request("POST" if body else "GET", path, json.dumps(body) if body else None, {"Content-Type": "application/json"})
        response = connection.getresponse()
        if response.status != http.HTTPStatus.OK:
            raise SystemExit(f"{path}: {response.read().decode()}")
        return json.load(response)


def confluent_deserializer(kind: str, url: str) -> Any:
    client = import_module("confluent_kafka.schema_registry").SchemaRegistryClient({"url": url})
    module = import_module("confluent_kafka.schema_registry." + kind.replace("-", "_"))
    if kind == "avro":
        return module.AvroDeserializer(client)
    if kind == "json-schema":
        return module.JSONDeserializer(None, schema_registry_client=client)
    import_module("google.protobuf.timestamp_pb2")
    descriptor = base64.b64decode(request(url, "/subjects/protobuf-value/versions/1?format=serialized")["schema"])
    file = import_module("google.protobuf.descriptor_pool").Default().AddSerializedFile(descriptor)
    order_class = import_module("google.protobuf.message_factory").GetMessageClass(file.message_types_by_name["Order"])
    return module.ProtobufDeserializer(order_class, schema_registry_client=client)


def confluent_rate(brokers: str, topic: str, deserialize: Any, records: int) -> float:
    """Returns records per second, counted from the end of the first batch."""
    kafka = import_module("confluent_kafka")
    context = import_module("confluent_kafka.serialization").SerializationContext(topic, "value")
    # By default the consumer stops fetching for a second whenever its queue is full.
    config = {"bootstrap.servers": brokers, "group.id": "bench", "enable.auto.commit": False, "fetch.queue.backoff.ms": 10}
    with closing(kafka.Consumer(config)) as consumer:
        consumer.assign([kafka.TopicPartition(topic, 0, 0)])
        batch_ends: list[float] = []
        for _ in range(records // BLOCK_RECORDS):
            if len([deserialize(message.value(), context) for message in consumer.consume(BLOCK_RECORDS, TIMEOUT_S)]) != BLOCK_RECORDS:
                raise SystemExit(f"{topic}: Confluent's consumer timed out")
            batch_ends.append(time.monotonic())
            if batch_ends[-1] - batch_ends[0] > PYTHON_SECONDS_MAX:
                break
    return (len(batch_ends) - 1) * BLOCK_RECORDS / (batch_ends[-1] - batch_ends[0])


def decoding(binary: str, kind: str, records: int, rounds: int) -> Target:
    blocks = max(2, records // BLOCK_RECORDS)
    records = blocks * BLOCK_RECORDS
    block = "".join(json.dumps(order(number), ensure_ascii=False) + "\n" for number in range(BLOCK_RECORDS)).encode()
    name, schema = SCHEMA_FILES[kind]
    with local_cluster(binary, "-n", "1") as cluster, cluster.registry() as url:
        path = cluster.directory / name
        path.write_text(schema)
        cluster.run("produce", kind, "--create=1", "--registry", url, "--value-schema", str(path), stdin=block * blocks)
        consume = ["consume", kind, "-o", "beginning", "-e", "--registry", url, "-s", kind]
        if (printed := cluster.run(*consume).count(b'"email":"customer')) != records:
            raise SystemExit(f"{kind}: decoded {printed} of {records} records")
        ours = records / statistics.median(cluster.timed(*consume) for _ in range(rounds))
        deserialize = confluent_deserializer(kind, url)
        theirs = statistics.median(confluent_rate(cluster.env["KLOG_BROKERS"], kind, deserialize, records) for _ in range(rounds))
    return f"{kind}: {ours:,.0f} records/s, {ours / theirs:.1f} times Confluent's {theirs:,.0f} (target: 10)", ours >= 10 * theirs


def write_orders(path: Path, layout: str, records: int) -> str:
    block = generate(path, layout, 0)
    return str(generate(path, layout, path.stat().st_size / 1e6 * records / block.records).path)


def encoding(programs: dict[str, str], records: int, rounds: int) -> Iterator[Target]:
    """Loads about this many records with each program, input format and schema. The programs take turns."""
    kinds = ["avro", "protobuf"]
    with local_cluster(programs["klog"], "-n", "1") as cluster, cluster.registry() as url:
        lines, table = (write_orders(cluster.directory / layout, layout, records) for layout in ("lines", "csv"))
        inputs = {"lines": ["-l", lines], "json": ["-l", lines, "--input", "json"], "csv": ["-l", table, "--input", "csv"]}
        schemas = {"raw": "raw"}
        for kind in kinds:
            file_name, text = SCHEMA_FILES[kind]
            schemas[kind] = str(cluster.directory / file_name)
            Path(schemas[kind]).write_text(text)
        costs: dict[tuple[str, str, str], list[Cost]] = {(name, form, kind): [] for form in inputs for kind in schemas for name in programs}
        for _ in range(rounds):
            for (name, form, kind), runs in costs.items():
                cluster.run("topic", "create", kind, "-p", "1")
                command = [programs[name], "produce", kind, "-q", *inputs[form], "--registry", url, "--value-schema", schemas[kind]]
                runs.append(cost_of(partial(subprocess.run, command, env=cluster.env, check=True, timeout=TIMEOUT_S)))
                cluster.run("topic", "delete", kind, "--yes")

    medians = {key: median_cost(runs) for key, runs in costs.items()}
    for (name, form, kind), cost in medians.items():
        print(f"{name:<10}{form:<7}{kind:<10}{compare(cost, medians[name, form, 'raw'])}")
    for kind in kinds:
        ratio = medians["klog", "csv", kind].seconds / medians["klog", "json", kind].seconds
        yield f"{kind}: CSV takes {ratio:.2f} times as long as JSON (target: 1.05, allowing for noise)", ratio <= 1.05


def startup(binary: str, rounds: int) -> Target:
    times = []
    for _ in range(rounds):
        with local_cluster(binary, "-n", "3", "--with", "registry") as cluster:
            cluster.run("schema", "register", "orders-value", "-", "--type", "avro", stdin=json.dumps(AVRO).encode())
            times.append(cluster.start_seconds)
    millis = 1000 * statistics.median(times)
    return f"three new nodes and a registry: ready in {millis:.0f} ms (target: under 300)", millis < 300


def fill_registry(cluster: Cluster, schemas: int) -> int:
    """Registers schemas for a limited time and returns how many. Writes the rest to the topic, without their transaction markers."""
    lines = []
    deadline = time.monotonic() + REGISTER_SECONDS_MAX
    with cluster.registry() as url:
        for number in range(1, schemas + 1):
            subject, schema = f"orders{number}-value", json.dumps(AVRO | {"name": f"Order{number}"})
            if time.monotonic() < deadline:
                request(url, f"/subjects/{subject}/versions", {"schema": schema})
            else:
                key = {"keytype": "SCHEMA", "subject": subject, "version": 1, "magic": 1}
                value = {"subject": subject, "version": 1, "id": number, "schema": schema, "deleted": False}
                lines.append(f"{json.dumps(key)}|{json.dumps(value)}\n")
    if lines:
        cluster.run("produce", "_schemas", "-K", "|", stdin="".join(lines).encode())
    return schemas - len(lines)


def reload(binary: str, schemas: int, rounds: int) -> Target:
    times = []
    with local_cluster(binary, "-n", "1") as cluster:
        registered = fill_registry(cluster, schemas)
        for _ in range(rounds):
            started = time.monotonic()
            with cluster.registry() as url:
                if (loaded := len(request(url, "/subjects"))) != schemas:
                    raise SystemExit(f"the registry loaded {loaded} of {schemas} schemas")
                times.append(time.monotonic() - started)
    millis = 1000 * statistics.median(times)
    return f"{schemas:,} schemas, {registered:,} written by the API: reloaded in {millis:.0f} ms (target: under 1,000)", millis < 1000


def measure(binary: str, records: int, schemas: int, rounds: int) -> Iterator[Target]:
    yield startup(binary, rounds)
    yield reload(binary, schemas, rounds)
    for kind in SCHEMA_FILES:
        yield decoding(binary, kind, records, rounds)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a release build of klog")
    parser.add_argument("--records", type=int, default=500_000, help="records to encode or decode in each format (default: %(default)s)")
    parser.add_argument("--schemas", type=int, default=10_000, help="schemas to reload (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="each figure is the median of this many runs (default: %(default)s)")
    parser.add_argument("--encode", action="store_true", help="measure the encoding of JSON and CSV")
    parser.add_argument("--baseline", help="an earlier build, to compare --encode with")
    args = parser.parse_args()
    if args.encode:
        targets = encoding({"klog": args.binary} | ({"baseline": args.baseline} if args.baseline else {}), args.records, args.rounds)
    elif find_spec("confluent_kafka"):
        targets = measure(args.binary, args.records, args.schemas, args.rounds)
    else:
        parser.error("confluent_kafka is not installed; use the Python that tests/clients/setup installs")
    is_missed = False
    for text, is_met in targets:
        print("ok    " if is_met else "MISSED", text, flush=True)
        is_missed |= not is_met
    return int(is_missed)


if __name__ == "__main__":
    raise SystemExit(main())
