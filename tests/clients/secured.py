"""secured.py KLOG CLASSPATH: Java and librdkafka use a secured local cluster with the generated files, and are rejected without them."""

import contextlib
import json
import logging
import re
import subprocess
import sys
import time
from pathlib import Path

from confluent_kafka import Consumer, Producer

CLUSTERS = ["--tls", "--sasl SCRAM-SHA-256", "--tls --sasl PLAIN", "--tls --sasl SCRAM-SHA-512", "--tls --sasl OAUTHBEARER"]
SILENT = logging.Logger("librdkafka", logging.CRITICAL)


def cases(path, flags):
    """Yields a name, properties and a pattern for the outcome."""
    text = path.read_text()
    yield "generated file", text, "^delivered$"
    yield "only bootstrap.servers", text.splitlines()[0] + "\n", "TimeoutException|_TRANSPORT|_ALL_BROKERS_DOWN"
    if "--tls" in flags:
        yield "without the CA", re.sub(r"(?m)^ssl\..*\n", "", text), "SslAuthenticationException|certificate verify failed"
    if "--sasl" in flags:
        wrong = text.replace(path.with_name("password").read_text(), "wrong")
        yield "wrong password", wrong, "invalid credentials|invalid_client"


def librdkafka(text):
    """Returns the value of a record after a round trip, or the first error."""
    config = dict(line.split("=", 1) for line in text.splitlines())
    outcomes = []
    producer = Producer(config, error_cb=outcomes.append, logger=SILENT)
    producer.produce("librdkafka", "delivered", on_delivery=lambda error, _: outcomes.append(error))
    deadline = time.monotonic() + 60
    while not outcomes and time.monotonic() < deadline:
        producer.poll(0.05)
    if not outcomes or outcomes[0] is not None:
        return str(outcomes)
    with contextlib.closing(Consumer({**config, "group.id": "librdkafka", "auto.offset.reset": "earliest"})) as consumer:
        consumer.subscribe(["librdkafka"])
        record = consumer.poll(60)
        return record.value().decode() if record else "no record"


def main(klog, classpath):
    results, java_cases = [], {}
    with contextlib.ExitStack() as clusters:
        for flags in CLUSTERS:
            command = [klog, "cluster", "run", "-n", "1", *flags.split(), "--", "sh", "-c", "klog cluster status --json; cat"]
            cluster = clusters.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
            files = json.loads(cluster.stdout.readline())["client_properties"]
            for name, text, expected in cases(Path(files["librdkafka"]), flags):
                results.append((f"librdkafka, {flags}: {name}", expected, librdkafka(text)))
            for name, text, expected in cases(Path(files["java"]), flags):
                path = Path(files["java"]).with_name(name)
                # Java retries a closed connection until this timeout.
                path.write_text(text + ("max.block.ms=1000\n" if "Timeout" in expected else ""))
                java_cases[path] = (f"java, {flags}: {name}", expected)
        lines = subprocess.check_output(["java", "-cp", classpath, "SecuredClient", *java_cases], text=True).splitlines()
        results += [(*case, line) for case, line in zip(java_cases.values(), lines, strict=True)]
    failed = 0
    for name, expected, outcome in results:
        passed = re.search(expected, outcome)
        failed += not passed
        print(f"PASS secured: {name}" if passed else f"FAIL secured: {name} -- {outcome}")
    print(f"{len(results) - failed} passed, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
