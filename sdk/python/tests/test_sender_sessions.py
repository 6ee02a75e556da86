# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A client ends its sender session when it closes."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator

import aged
import pytest
from relay import Relay

from hawserdb import Hawser, NotFound, testing
from hawserdb._store import message
from hawserdb.aio import AsyncHawser

TIMEOUT = 120


@pytest.fixture
def relay(hawser: testing.Server) -> Iterator[Relay]:
    with Relay(hawser.url) as started:
        yield started


@pytest.fixture
def client(relay: Relay, monkeypatch: pytest.MonkeyPatch) -> Iterator[Hawser]:
    monkeypatch.setattr(message, "CLOSE_TIMEOUT", TIMEOUT)
    with Hawser(relay.url, namespace=aged.namespace(), timeout=TIMEOUT) as db:
        db.agent("a").save({})
        yield db


def end_sessions(db: Hawser) -> int:
    """End the sessions that are still open in the namespace, and return their number."""
    return int(db.call("DELETE", "sessions", query={"anonymous": "true"}).json()["ended"])


def test_close_ends_the_session_and_the_client_sends_again(client: Hawser) -> None:
    first = client.agent("a").send("one")
    client.close()
    assert end_sessions(client) == 0
    assert client.agent("a").send("two") == first + 1
    assert end_sessions(client) == 1


def test_close_ends_the_session_of_a_rejected_message(client: Hawser) -> None:
    with pytest.raises(NotFound):
        client.agent("missing").send("lost")
    client.close()
    assert end_sessions(client) == 0


def test_close_without_a_session_makes_no_request(client: Hawser, relay: Relay) -> None:
    relay.requests.clear()
    client.close()
    assert relay.requests == []


def test_close_during_a_send_ends_the_session_afterwards(client: Hawser, relay: Relay) -> None:
    def close_once() -> None:
        relay.on_request = lambda: None
        client.close()

    relay.on_request = close_once
    client.agent("a").send("one")
    assert not client._transport._endpoints[0]._idle
    assert end_sessions(client) == 0


def test_close_keeps_a_session_that_a_late_attempt_would_reopen(
    client: Hawser, relay: Relay
) -> None:
    relay.faults = ["page"]
    client.agent("a").send("one")
    client.close()
    assert end_sessions(client) == 1


def test_async_client_ends_its_session(client: Hawser, relay: Relay) -> None:
    async def send() -> None:
        async with AsyncHawser(relay.url, namespace=client.namespace, timeout=TIMEOUT) as db:
            await db.agent("a").send("one")
        assert end_sessions(client) == 0
        await db.agent("a").send("two")
        db.close()
        assert end_sessions(client) == 0

    asyncio.run(send())
