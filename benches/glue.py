#!/usr/bin/env python3
"""Compares the cost of decoding the same Avro payloads with Glue's header and with Confluent's, on a temporary loopback cluster.

A stub on loopback serves the schema for both. Exits with 1 if Glue's records take more than 1.1 times the CPU.
"""

import argparse
import base64
import json
import os
import threading
import uuid
import zlib
from functools import partial
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import override

from input import Cost, compare, cost_of, median_cost, order
from schemas import AVRO, BLOCK_RECORDS, Cluster, local_cluster

VERSION_ID = uuid.UUID("0b7e6c52-3f0a-4c59-9d1e-5a8f2b6c7d90").bytes
RATIO_MAX = 1.1
BASE64_LINES = "%v{base64}\\n"


class Registry(BaseHTTPRequestHandler):
    """Responds to every request with the schema, in the fields of both APIs."""

    def do_GET(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        schema = json.dumps(AVRO)
        body = json.dumps({"schema": schema, "SchemaDefinition": schema, "DataFormat": "AVRO"}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        self.do_GET()

    @override
    def log_message(self, *_: object, **__: object) -> None:
        pass


def payloads(cluster: Cluster) -> list[bytes]:
    path = cluster.directory / "order.avsc"
    path.write_text(json.dumps(AVRO))
    lines = "".join(json.dumps(order(number)) + "\n" for number in range(BLOCK_RECORDS))
    cluster.run("produce", "bare", "--create=1", "--value-schema", f"bare:{path}", stdin=lines.encode())
    return [base64.b64decode(line) for line in cluster.run("consume", "bare", "-o", "beginning", "-e", "-f", BASE64_LINES).split()]


def measure(cluster: Cluster, endpoint: str, blocks: int, rounds: int) -> dict[str, Cost]:
    bare = payloads(cluster)
    topics = {
        "confluent": (endpoint, [b"\0\0\0\0\1" + payload for payload in bare]),
        "glue": ("glue://eu-west-1/bench", [b"\3\0" + VERSION_ID + payload for payload in bare]),
        "glue-zlib": ("glue://eu-west-1/bench", [b"\3\5" + VERSION_ID + zlib.compress(payload) for payload in bare]),
    }
    commands = {}
    for topic, (url, values) in topics.items():
        block = b"".join(base64.b64encode(value) + b"\n" for value in values)
        cluster.run("produce", topic, "--create=1", "-f", BASE64_LINES, stdin=block * blocks)
        commands[topic] = ["consume", topic, "-o", "beginning", "-e", "--registry", url, "-s", "avro"]
        printed = cluster.run(*commands[topic]).count(b'"email":"customer')
        if printed != blocks * BLOCK_RECORDS:
            raise SystemExit(f"{topic}: decoded {printed} of {blocks * BLOCK_RECORDS} records")

    costs: dict[str, list[Cost]] = {topic: [] for topic in topics}
    for _ in range(rounds):
        for topic, command in commands.items():
            costs[topic].append(cost_of(partial(cluster.timed, *command)))
    return {topic: median_cost(runs) for topic, runs in costs.items()}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=os.path.abspath, help="the klog to measure")
    parser.add_argument("--records", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=7)
    args = parser.parse_args()

    with HTTPServer(("127.0.0.1", 0), Registry) as server, local_cluster(args.binary, "-n", "1") as cluster:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        endpoint = f"http://127.0.0.1:{server.server_port}"
        cluster.env |= {"AWS_ENDPOINT_URL": endpoint, "AWS_REGION": "eu-west-1", "AWS_EC2_METADATA_DISABLED": "true"}
        cluster.env |= {"AWS_ACCESS_KEY_ID": "bench", "AWS_SECRET_ACCESS_KEY": "bench"}
        costs = measure(cluster, endpoint, max(1, args.records // BLOCK_RECORDS), args.rounds)
        server.shutdown()
    for topic, cost in costs.items():
        print(f"{topic:<11}{compare(cost, costs['confluent'])}")
    return int(costs["glue"].cpu_seconds > RATIO_MAX * costs["confluent"].cpu_seconds)


if __name__ == "__main__":
    raise SystemExit(main())
