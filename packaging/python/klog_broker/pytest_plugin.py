"""The `klog` fixture and marker. pytest loads this module through the wheel's entry point."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from typing import Any

import pytest

from . import Klog


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "klog(**options): the options of the klog fixture, as for klog_broker.Klog")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, None]:
    """Adds the brokers' warnings to the report of a failed test, for each of its fixtures that is a cluster."""
    report = (yield).get_result()
    if not report.failed:
        return
    fixtures = getattr(item, "funcargs", None) or {}
    clusters = {value.directory: value for value in fixtures.values() if isinstance(value, Klog)}
    for cluster in clusters.values():
        if lines := cluster.broker_warnings():
            report.sections.append((f"warnings of the klog brokers at {cluster.brokers}", lines))


@pytest.fixture
def klog(request: pytest.FixtureRequest) -> Iterator[Klog]:
    """A new cluster for each test. Set its options with `@pytest.mark.klog(nodes=3)` on the test, class or module."""
    options: dict[str, Any] = {}
    # The closest marker comes first, and takes precedence.
    for marker in request.node.iter_markers("klog"):
        if marker.args:
            raise TypeError("the klog marker takes keyword arguments, as in @pytest.mark.klog(nodes=3)")
        options = {**marker.kwargs, **options}
    with Klog(**options) as cluster:
        yield cluster
