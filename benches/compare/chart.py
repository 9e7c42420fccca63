#!/usr/bin/env python3
"""Draws klog's advantage over its peers as an SVG bar chart, from the JSON files that `durability.py` and `run` save."""

import argparse
import json
import math
from html import escape
from pathlib import Path

from rows import ROWS
from shapes import SHAPES

ROOT = Path(__file__).resolve().parents[2]
WIDTH, LEFT, RIGHT, LINE = 800, 310, 740, 22
# The chart has its own background, because a page's theme can differ from the system's.
STYLE = """text { font: 13px system-ui, sans-serif; fill: #1f2328 } .heading { font-weight: 600 }
.page { fill: #fff } .better { fill: #0969da } .worse { fill: #bc4c00 } line { stroke: #8c959f; opacity: .35 }
@media (prefers-color-scheme: dark) { text { fill: #e6edf3 } .page { fill: #0d1117 } .better { fill: #4493f8 } }"""


def figure_of(row: str) -> str:
    return f"{ROWS[row].title}, {ROWS[row].figures[0].unit}"


# heading -> the comparison of durability.py, and its loads
WRITES = [name for name, shape in SHAPES.items() if not shape.rate and not shape.fetched_batches]
DURABILITY = {
    "Throughput with syncs, relative to Apache Kafka with flush.messages=1": ("klog beside kafka-synced", WRITES),
    "Throughput without syncs, relative to Apache Kafka's default": ("klog-cached beside kafka", WRITES),
    "Throughput with both defaults: klog syncs, and Kafka does not": ("klog beside kafka", [*WRITES, "fetch"]),
}
# (heading, peer) -> label -> figure
SECTIONS = {
    ("Throughput with acks=1 and of large fetches, relative to Apache Kafka", "Kafka"): {
        "Produce, single records, acks=1": "produce-1x100B, requests/s",
        "Produce, 16 KiB, acks=1": "produce-16KiB, MB/s",
        "Produce, 1 MB, acks=1": "produce-1MB, MB/s",
        "Fetch, 1 MiB": "fetch-1MiB, MB/s",
    },
    ("Work per second of broker CPU, relative to Apache Kafka", "Kafka"): {
        "Java producer, 1 KiB records": "producer-perf 1 KiB, broker CPU s/GB",
        "Java consumer": "consumer-perf, broker CPU s/GB",
        **{row.title: figure_of(name) for name, row in ROWS.items() if row.peer == "Kafka" and row.nodes == 1},
    },
    ("Command-line speed, relative to kcat", "kcat"): {
        **{row.title: figure_of(name) for name, row in ROWS.items() if row.peer == "kcat"},
        "produce, short lines": "lines from stdin, M lines/s",
        "consume, short lines": "lines to a file, M lines/s",
    },
}


def read_ratios(files: list[Path]) -> dict[str, dict[str, float]]:
    """Returns heading -> label -> ratio, where more than 1 means that klog is better. Skips figures that were not measured."""
    runs = [json.loads(file.read_text()) for file in files]
    ratios: dict[str, dict[str, float]] = {}
    for heading, (comparison, names) in DURABILITY.items():
        loads = {name: units for run in runs for name, units in run.get("ratios", {}).get(comparison, {}).items()}
        for name in filter(loads.__contains__, names):
            ratios.setdefault(heading, {})[SHAPES[name].title] = loads[name]["requests/s"]
    for (heading, peer), bars in SECTIONS.items():
        figures = {name: figure for run in runs for name, figure in run["figures"].get(peer, {}).items() if figure[peer.lower()]}
        for label, name in bars.items():
            if figure := figures.get(name):
                ratio = figure["klog"] / figure[peer.lower()]
                ratios.setdefault(heading, {})[label] = ratio if figure["unit"].endswith("/s") else 1 / ratio
    return ratios


def draw(sections: dict[str, dict[str, float]]) -> str:
    powers = [math.log2(ratio) for bars in sections.values() for ratio in bars.values()]
    low, high = math.floor(min(0, *powers)), math.ceil(max(1, *powers))
    ticks = [2.0**power for power in range(low, high + 1)]

    def x(ratio: float) -> int:
        return round(LEFT + (math.log2(ratio) - low) / (high - low) * (RIGHT - LEFT))

    shapes, y = [], 0
    for heading, bars in sections.items():
        y += LINE + 10
        shapes.append(f'<text class="heading" x="16" y="{y}">{escape(heading)}</text>')
        shapes += [f'<line x1="{x(tick)}" x2="{x(tick)}" y1="{y + 7}" y2="{y + 7 + LINE * len(bars)}"/>' for tick in ticks]
        for label, ratio in bars.items():
            y += LINE
            start, end = sorted([x(1), x(ratio)])
            shapes += [
                f'<text x="{LEFT - 10}" y="{y}" text-anchor="end">{escape(label)}</text>',
                f'<rect class="{"better" if ratio >= 1 else "worse"}" x="{start}" y="{y - 12}" width="{end - start}" height="15"/>',
                f'<text x="{end + 6}" y="{y}">{ratio:.{int(ratio < 10)}f}×</text>',
            ]
    shapes += [f'<text x="{x(tick)}" y="{y + LINE + 4}" text-anchor="middle">{tick:g}×</text>' for tick in ticks]
    shapes.append(f'<text x="{LEFT}" y="{y + 2 * LINE + 4}">Higher is better. The peer is 1×. Logarithmic scale.</text>')
    height = y + 3 * LINE
    head = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" role="img">',
        "<title>Performance of klog relative to Apache Kafka and kcat</title>",
        f"<style>{STYLE}</style>",
        '<rect class="page" width="100%" height="100%" rx="6"/>',
    ]
    return "\n".join([*head, *shapes, "</svg>\n"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    saved = [ROOT / "target/compare.json", ROOT / "target/durability.json"]
    parser.add_argument("results", type=Path, nargs="*", default=saved, help="later files override earlier ones")
    parser.add_argument("--output", type=Path, default=ROOT / "docs/images/performance.svg")
    args = parser.parse_args()
    try:
        ratios = read_ratios(args.results)
    except (OSError, ValueError, KeyError) as error:
        parser.error(f"cannot read the results ({error}); pass the files that 'run' and 'durability.py' saved")
    if not ratios:
        parser.error("the results have no figure beside Kafka or kcat; run without --no-peer and --baseline")
    args.output.parent.mkdir(parents=True, exist_ok=True)
    args.output.write_text(draw(ratios))


if __name__ == "__main__":
    main()
