# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The pytest fixture ``hawser``.

Enable it in ``conftest.py`` with ``pytest_plugins = ["hawserdb.testing.plugin"]``.
The package declares no entry point, so pytest does not import it in other projects.
"""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest

from . import server
from ._warnings import replay_warnings
from .workflows import Kit


@pytest.fixture
def hawser(monkeypatch: pytest.MonkeyPatch) -> Iterator[Kit]:
    """Start a node with a test clock, and make it the default of new clients.

    A clock never goes back, so tests share no node.
    """
    # Remove the settings for a real cluster, so that no test can reach one.
    for name in list(os.environ):
        if name.startswith("HAWSER_") and name != "HAWSER_BINARY":
            monkeypatch.delenv(name)
    with server(test_clock=True) as node:
        monkeypatch.setenv("HAWSER_URL", node.url)
        with replay_warnings(), Kit() as kit:
            yield kit
