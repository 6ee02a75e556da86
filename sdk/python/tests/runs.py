# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Fixtures and functions for tests of durable runs."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator

import aged
import pytest
from wait import until

from hawserdb import Hawser, durable, testing
from hawserdb.durable.run import Stopped


@pytest.fixture
def db(hawser: testing.Server, monkeypatch: pytest.MonkeyPatch) -> Iterator[Hawser]:
    """A namespace without runs, which is also the default of this process and its children."""
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    monkeypatch.setenv("HAWSER_NAMESPACE", aged.namespace())
    with Hawser() as client:
        yield client


@pytest.fixture
def unrestored_db(db: Hawser, monkeypatch: pytest.MonkeyPatch) -> Iterator[Hawser]:
    """Like ``db``, but never in an aged cluster, for tests of a rate with a long interval."""
    if not aged.is_on():
        yield db
        return
    with aged.exempt("a restore delays a rate by one interval"), testing.server() as server:
        monkeypatch.setenv("HAWSER_URL", server.url)
        with Hawser() as client:
            yield client


def start_in_format_3(monkeypatch):
    """Make the workflows that a test defines start their runs as 0.3.0 did."""
    monkeypatch.setattr(sys.modules["hawserdb.durable.workflow"], "TAG", "v3:")


@pytest.fixture
def format_3(monkeypatch):
    start_in_format_3(monkeypatch)


@pytest.fixture(params=[3, 4], ids="format {}".format)
def each_format(request, monkeypatch):
    if request.param == 3:
        start_in_format_3(monkeypatch)


def advance(db, workflow, run, days=0, args=()):
    """Continue a run once, some days from now. Return its result, or its status if it stops."""
    workflow.start(run, *args)
    with contextlib.suppress(Stopped), db.agent(f"runs/{run}").claim(ttl=60) as own:
        return workflow._continue(
            own, lambda found: found.clock.skip_to(found.clock() + days * 86400)
        )
    return durable.status(run)


def idle_in(run, state):
    """Wait until a run is in a state and has no owner, and return its status."""
    until(lambda: (found := durable.status(run)).state == state and not found.owner)
    return durable.status(run)
