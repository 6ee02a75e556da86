# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import itertools
import socket
from collections.abc import Iterator

import aged
import pytest
from leases import long_leases  # noqa: F401  # a fixture
from outside import outside  # noqa: F401  # a fixture
from runs import db, each_format, format_3, unrestored_db  # noqa: F401  # fixtures
from wallets import shop  # noqa: F401  # a fixture

from hawserdb import Agent, testing

names = itertools.count(1)


def pytest_configure() -> None:
    aged.wrap_program()


@pytest.fixture(scope="session")
def hawser() -> Iterator[testing.Server]:
    """One node for all tests."""
    with testing.server() as server:
        yield server


@pytest.fixture
def agent(hawser: testing.Server) -> Agent:
    """An agent with a name that no other test uses."""
    return hawser.agent(f"test/{next(names)}")


@pytest.fixture
def nobody() -> Iterator[str]:
    """A local address at which no server listens."""
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{unused.getsockname()[1]}"
