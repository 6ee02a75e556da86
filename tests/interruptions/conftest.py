# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

from collections.abc import Iterator

import cluster as clusters
import pytest


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "full: only make full runs it")


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[clusters.Cluster]:
    with clusters.started(tmp_path_factory.mktemp("cluster")) as started:
        yield started
