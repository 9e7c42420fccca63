"""The `klog` fixture and marker. pytest loads this module through the wheel's entry point."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from . import Klog


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "klog(**options): the options of the klog fixture, as for klog_broker.Klog")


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
