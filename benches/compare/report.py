"""Collects figures, prints them as tables, and saves them as JSON after each one."""

import json
import os
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path


def number(value: float | None) -> str:
    return "" if value is None else f"{value:,.0f}" if value >= 100 else f"{value:,.2f}"


def print_columns(heads: list[str], rows: list[list[str]]) -> None:
    """Prints a Markdown table without its empty columns."""
    columns = [column for column in zip(heads, *rows, strict=True) if any(column[1:])]
    widths = [max(map(len, column)) for column in columns]
    head, *body = zip(*columns, strict=True)
    for row in [head, ["-" * width for width in widths], *body]:
        print("| " + " | ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)) + " |", flush=True)


class Report:
    """One table: the figures of `subject` beside those of `other`."""

    def __init__(self, other: str, subject: str, save: Callable[[], None]) -> None:
        self.other, self.subject, self.save = other, subject, save
        self.rows: list[list[str]] = []
        self.figures: dict[str, dict[str, object]] = {}

    def add(
        self,
        figure: str,
        unit: str,
        other: float | None,
        value: float,
        limit: float | None = None,
        goals: Sequence[tuple[str, bool]] = (),
        bare: float | None = None,
    ) -> None:
        """Goals are (text, reached). `bare` is the figure of a server that only stores."""
        values = {self.other.lower(): other, self.subject.lower(): value, "bare store": bare, "limit": limit}
        self.figures[f"{figure}, {unit}"] = {"unit": unit, **values, "goals": goals}
        verdict = "; ".join(f"{text}: {'yes' if reached else 'NO'}" for text, reached in goals)
        self.rows.append([figure, unit, *map(number, values.values()), f"{value / other:.2f}" if other else "", verdict])
        self.save()
        print("  ".join(self.rows[-1]), flush=True)

    def print_table(self) -> None:
        heads = ["figure", "unit", self.other, self.subject, "bare store", "reference", f"{self.subject}/{self.other}", "goal"]
        print_columns(heads, self.rows)


class Results:
    """All tables of a run, the samples behind the rows, and how long each part took."""

    def __init__(self, file: Path, options: dict[str, object]) -> None:
        self.file = file
        self.run = {"at": f"{datetime.now(UTC):%Y-%m-%dT%H:%MZ}", "cores": os.cpu_count(), **options}
        self.reports: dict[str, Report] = {}
        self.samples: dict[str, object] = {}
        # comparison -> load -> unit -> ratio
        self.ratios: dict[str, dict[str, dict[str, float | None]]] = {}
        self.seconds: dict[str, int] = {}

    def beside(self, other: str, subject: str = "klog") -> Report:
        return self.reports.setdefault(other, Report(other, subject, self.save))

    @contextmanager
    def timed(self, part: str) -> Iterator[None]:
        began = time.monotonic()
        yield
        self.seconds[part] = round(time.monotonic() - began)
        self.save()

    def save(self) -> None:
        figures = {other: report.figures for other, report in self.reports.items()}
        parts = {"figures": figures, "ratios": self.ratios, "samples": self.samples, "seconds": self.seconds}
        self.file.write_text(json.dumps(self.run | parts, indent=1))

    def show(self) -> None:
        print("\n" + ", ".join(f"{name}: {value}" for name, value in self.run.items()))
        for report in self.reports.values():
            if report.rows:
                print()
                report.print_table()
