"""Compares `klog topic count` with DuckDB on generated records, and runs the SQL of docs/recipes.md.

Usage: analytics.py KLOG BROKER
"""

import json
import os
import random
import re
import subprocess
import sys
import tempfile
from datetime import datetime
from decimal import Decimal
from pathlib import Path

import duckdb

RECIPES = Path(__file__).resolve().parents[2] / "docs/recipes.md"
RECORDS_COUNT = 20_000
ZONE = "Europe/Berlin"
START_MS = 1_792_700_000_000  # two days before summer time ends there
SPAN_MS = 12 * 86_400_000
TIMEOUT_S = 120
NUMBERS = {".value.total": "total", ".value.id": "id"}


def generate():
    """Returns records in the form of -J, out of time order, with tombstones, missing fields and integers past 2^53."""
    rng = random.Random(1)
    for _ in range(RECORDS_COUNT):
        fields = [f'"shop":"shöp {rng.randrange(30)}"', f'"paid":{rng.choice(["true", "false"])}', f'"id":{rng.randrange(2**62)}']
        if rng.random() < 0.9:
            fields.append(f'"total":{Decimal(rng.randrange(-10_000, 10**9)).scaleb(-2)}')
        value = None if rng.random() < 0.03 else "{" + ",".join(fields) + "}"
        yield {"key": f"k{int(rng.paretovariate(1))}", "timestamp": START_MS + rng.randrange(SPAN_MS), "value": value}


def expect(got, want):
    if got != want:
        raise AssertionError(f"want {want!r:.300} got {got!r:.300}")


class Lane:
    def __init__(self, binary, broker):
        self.binary, self.broker = binary, broker
        self.db = duckdb.connect(config={"autoinstall_known_extensions": False})
        self.passed = self.failed = 0

    def klog(self, *arguments):
        command = [self.binary, *arguments, "-q", "-b", self.broker]
        env = os.environ | {"TZ": ZONE}
        return subprocess.run(command, env=env, stdout=subprocess.PIPE, encoding="utf-8", timeout=TIMEOUT_S, check=True).stdout

    def load(self):
        """Gives the same input to both, so that DuckDB's answers do not depend on what klog reads."""
        Path("input.jsonl").write_text("".join(json.dumps(record) + "\n" for record in generate()))
        self.klog("topic", "create", "orders", "-p", "4", "-c", "retention.ms=-1", "-c", f"message.timestamp.after.max.ms={2**62}")
        self.klog("produce", "orders", "-J", "-l", "input.jsonl", "-z", "lz4")
        self.db.execute(f"SET TimeZone = '{ZONE}'")
        self.db.execute("""
            CREATE TABLE input AS SELECT key, value, "timestamp" AS ms, value->>'shop' AS shop, (value->>'paid')::BOOLEAN AS paid,
                nullif(regexp_extract(value, '"total":([-0-9.]+)', 1), '')::DECIMAL(18, 2) AS total, (value->>'id')::BIGINT AS id
            FROM read_json('input.jsonl', columns = {key: 'VARCHAR', "timestamp": 'BIGINT', value: 'VARCHAR'})""")

    def count(self, flags):
        aggregates = [word for name in ("sum", "min", "max", "avg") for code in NUMBERS for word in (f"--{name}", code)]
        return json.loads(self.klog("topic", "count", "orders", "--json", *aggregates, *flags), parse_float=Decimal)

    def same_counts(self, flags, columns, condition="true"):
        totals = "count(*), sum(strlen(key) + coalesce(strlen(value), 0)), count(*) - count(value), min(ms), max(ms)"
        exact = [f"{name}({column})" for name in ("sum", "min", "max") for column in NUMBERS.values()]
        means = [f"avg({column})" for column in NUMBERS.values()]
        rows = self.db.execute(f"SELECT {', '.join([*columns, totals, *exact, *means])} FROM input WHERE {condition} GROUP BY ALL")
        wanted = {row[: len(columns)]: row[len(columns) :] for row in rows.fetchall()}
        result = self.count(flags)
        groups = [group for group in result["groups"] if group["records"]] if columns else [result]
        expect(len(groups), len(wanted))
        for group in groups:
            period = [int(datetime.fromisoformat(group["period"]).timestamp()) * 1000] if group.get("period") else []
            want = wanted[(*period, *group.get("by", {}).values())]
            got = [group[name] for name in ("records", "bytes", "tombstones", "oldest_timestamp", "newest_timestamp")]
            got += [group[name][code] for name in ("sum", "min", "max") for code in NUMBERS]
            expect(tuple(got), want[: len(got)])
            for code, mean in zip(NUMBERS, want[len(got) :], strict=True):
                own = group["avg"][code]
                if own is None or mean is None or abs(float(own) - mean) > abs(mean) * 1e-12:
                    expect(own, mean)

    def recipes(self):
        query, to_parquet = re.findall(r"```sql\n(.*?)```", RECIPES.read_text(), re.DOTALL)
        [export] = re.findall(r"^klog (.*) > orders.jsonl$", RECIPES.read_text(), re.MULTILINE)
        Path("orders.jsonl").write_text(self.klog(*export.split()), encoding="utf-8")
        wanted = self.db.execute("SELECT shop, count(*), sum(total) FROM input GROUP BY ALL ORDER BY shop").fetchall()
        expect(self.db.execute(query).fetchall(), wanted)
        self.db.execute(to_parquet)
        written = self.db.execute("SELECT key, epoch_ms(time), shop, id FROM 'orders.parquet' ORDER BY ALL").fetchall()
        expect(written, self.db.execute("SELECT key, ms, shop, id FROM input ORDER BY ALL").fetchall())

    def check(self, name, function, *arguments):
        try:
            function(*arguments)
        except (AssertionError, KeyError, duckdb.Error, subprocess.SubprocessError) as error:
            self.failed += 1
            print(f"FAIL duckdb: {name} -- {error!r}")
        else:
            self.passed += 1
            print(f"PASS duckdb: {name}")

    def run(self):
        self.load()
        start, end = START_MS + SPAN_MS // 4, START_MS + SPAN_MS // 2
        self.check("totals", self.same_counts, [], [])
        self.check("by key", self.same_counts, ["--by", ".key"], ["key"])
        self.check("by two fields", self.same_counts, ["--by", ".value.shop", "--by", ".value.paid"], ["shop", "paid"])
        selection = ["--where", ".value.paid", "-o", f"@{start}:@{end}", "--by", ".value.shop"]
        self.check("a filter and a time range", self.same_counts, selection, ["shop"], f"paid AND ms >= {start} AND ms < {end}")
        self.check("every 1h", self.same_counts, ["--every", "1h"], ["ms - ms % 3600000"])
        for period, unit in ("1d", "day"), ("1w", "week"), ("1mo", "month"):
            columns = [f"epoch_ms(date_trunc('{unit}', to_timestamp(ms // 1000)))", "shop"]
            self.check(f"every {period}", self.same_counts, ["--every", period, "--by", ".value.shop"], columns)
        self.check("the recipes", self.recipes)


def main():
    with tempfile.TemporaryDirectory() as directory:
        lane = Lane(os.path.abspath(sys.argv[1]), sys.argv[2])
        os.chdir(directory)
        lane.run()
    print(f"{lane.passed} passed, {lane.failed} failed")
    return 1 if lane.failed else 0


if __name__ == "__main__":
    sys.exit(main())
