# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The calls that no node recognizes as a retry. tests/interruptions has them with real nodes."""

import json
import socket
import time
from urllib.parse import urlsplit

import pytest
from nat import Nat
from relay import Relay

from hawserdb import Hawser, OutcomeUnknown


def erase(client, agent):
    return client.call("POST", "erase/" + agent.name, write=True, attempt=0.1)


@pytest.mark.parametrize(
    ("code", "retry"),
    [("unavailable", "backoff"), ("overloaded", "backoff"), ("not_leader", "elsewhere")],
)
def test_a_refusal_is_retried(hawser, agent, code, retry):
    agent.save(1)
    with Relay(hawser.url) as relay, Hawser(relay.url, timeout=120) as client:
        relay.faults = [json.dumps({"code": code, "retry": retry}).encode()]
        erase(client, agent)
    assert agent.load(default=None) is None


@pytest.mark.parametrize("fault", ["lose", "page", b'{"code": "deadline", "retry": "backoff"}'])
def test_a_possible_execution_is_not_retried(hawser, agent, fault):
    with Relay(hawser.url) as relay, Hawser(relay.url, timeout=120) as client:
        relay.faults = [fault]
        with pytest.raises(OutcomeUnknown):
            erase(client, agent)
        assert len(relay.requests) == 1


def test_a_silent_node_gets_the_whole_timeout(hawser, agent):
    agent.save(1)
    with (
        socket.create_server(("127.0.0.1", 0)) as silent,
        Hawser(f"127.0.0.1:{silent.getsockname()[1]},{hawser.url}", timeout=3) as client,
    ):
        began = time.monotonic()
        with pytest.raises(OutcomeUnknown):
            erase(client, agent)
        assert time.monotonic() - began > 2.9
    assert agent.load() == 1


def test_a_refused_and_a_hanging_connection_are_passed(hawser, agent, nobody):
    agent.save(1)
    with socket.create_server(("127.0.0.1", 0)) as hanging:
        urls = f"{nobody},https://127.0.0.1:{hanging.getsockname()[1]},{hawser.url}"
        with Hawser(urls, timeout=120) as client:
            erase(client, agent)
    assert agent.load(default=None) is None


def test_idle_connections_are_neither_used_nor_piled_up(hawser, agent):
    with (
        Nat(("127.0.0.1", urlsplit(hawser.url).port)) as nat,
        Hawser(f"127.0.0.1:{nat.server_address[1]}", timeout=120) as client,
    ):
        client.agent(agent.name).save(1)
        for _ in range(3):
            nat.forget()
            erase(client, agent)
        assert not nat.misused
        assert len(client._transport._endpoints[0]._idle) == 1
