# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Services with several instances."""

from __future__ import annotations

import asyncio
import contextlib
import json
import subprocess
import threading
from collections.abc import Iterator
from typing import Any

import pytest
from relay import Relay
from wait import until

from hawserdb import Agent, AsyncHawser, CallFailed, Hawser, HawserError, Instance, Invalid, testing
from hawserdb._agents import registry

KEYS = "bcccbbccbbac"  # the instances of the keys 0 to 11


@contextlib.contextmanager
def instances(hawser: testing.Server, service: str, **named: dict[str, Any]) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for name, more in named.items():
            client = stack.enter_context(type("Named", (Hawser,), {"instance": name})(hawser.url))
            stack.enter_context(client.register(service, f"{name}:80", ttl=12, **more))
        yield


@pytest.fixture(autouse=True)
def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(registry, "REFRESH_INTERVAL", 0.05)


def test_lists_who_is_registered(hawser: testing.Server, agent: Agent) -> None:
    service = hawser.service(agent.name, attempts=2, pause=0)
    with instances(hawser, agent.name, **{"a/b:c (1)": {"labels": {"zone": "x"}}}):
        with hawser.agent(agent.name + "/stranger").claim() as own:
            own.save({"address": "no instance"})
            assert [(i.name, i.labels) for i in service.instances()] == [
                ("a/b:c (1)", {"zone": "x"})
            ]
        # As in Go.
        assert hawser.agent(agent.name + "/a%2Fb:c%20%281%29").load()["address"] == "a/b:c (1):80"
    until(lambda: not service.instances())
    with pytest.raises(CallFailed, match="no registered instance") as failed:
        service.call(print)
    assert failed.value.attempts == 2
    with pytest.raises(Invalid), hawser.register("no//name", "x"):
        pass
    with (
        pytest.raises(TypeError, match="AsyncHawser"),
        hawser.register(agent.name, "x", check=asyncio.Event().wait),
    ):
        pass


def test_a_key_stays_with_its_instance_until_that_fails(
    hawser: testing.Server, agent: Agent
) -> None:
    asked = []

    def ask(instance: Instance) -> str:
        asked.append(instance.name)
        if instance.name == "b":
            raise ConnectionResetError
        return instance.name

    with instances(hawser, agent.name, a={}, b={}, c={}):
        service = hawser.service(agent.name)
        # Same as Go.
        assert "".join(service.call(lambda i: i.name, key=str(key)) for key in range(12)) == KEYS
        key = str(KEYS.index("b"))
        with pytest.raises(CallFailed):  # the call may have been executed, so it is not retried
            service.call(ask, key=key)
        assert asked == ["b"]
        other = hawser.service(agent.name, idempotent=True, attempts=1).call(ask, key=key)
        assert asked == ["b", "b", other]


def test_a_frozen_instance_is_overtaken(
    hawser: testing.Server, agent: Agent, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(registry, "FIRST_HEDGE", 0.05)
    monkeypatch.setattr(registry, "MIN_EJECTION", 600)
    thaw, asked = threading.Event(), []

    def ask(instance: Instance) -> str:
        asked.append(instance.name)
        if instance.name == "b":
            thaw.wait()
        return instance.name

    with instances(hawser, agent.name, a={}, b={}):
        service = hawser.service(agent.name, idempotent=True, timeout=600)
        assert [service.call(ask, key=str(KEYS.index("b"))) for _ in range(2)] == ["a", "a"]
        thaw.set()
    assert asked.count("b") == 1


def test_an_unhealthy_instance_is_skipped(hawser: testing.Server, agent: Agent) -> None:
    service = hawser.service(agent.name)
    with instances(hawser, agent.name, a={"load": lambda: 7}), Hawser(hawser.url) as sick:
        with sick.register(agent.name, "sick:80", check=lambda: 1 / 0, ttl=6):
            until(
                lambda: (
                    [i.address for i in service.instances() if i.health == "unhealthy"]
                    == ["sick:80"]
                )
            )
            assert {service.call(lambda i: i.address) for _ in range(20)} == {"a:80"}
        until(lambda: [i.load for i in service.instances()] == [7])


def test_registers_again_and_keeps_the_list_while_the_cluster_is_away(
    hawser: testing.Server, agent: Agent
) -> None:
    with (
        Relay(hawser.url) as relay,
        Hawser(relay.url) as client,
        hawser.register(agent.name, "here:80", ttl=12),
    ):
        service = client.service(agent.name)
        until(service.instances)
        [holding] = hawser.call("GET", "claims", query={"prefix": agent.name}).json()["holdings"]
        before = service.instances()[0]._fence
        hawser.call("POST", "open/" + holding["name"], body=b'{"reason":"a test"}')
        until(lambda: [i for i in service.instances() if i._fence != before])
        client._transport._timeout, relay.faults = 0.1, ["page"] * 100_000
        until(lambda: service.call(lambda i: i.address) == "here:80" and service._last_error)
        assert service.call(lambda i: i.address) == "here:80"
        service._refreshing.result()


def test_asyncio(hawser: testing.Server, agent: Agent) -> None:
    async def main() -> None:
        async with AsyncHawser(hawser.url) as db, db.register(agent.name, "here:80", ttl=30):
            service = db.service(agent.name)
            assert await service.call(lambda i: asyncio.sleep(0, i.address)) == "here:80"
            assert len(await service.instances()) == 1

    asyncio.run(main())
    assert list(hawser.agents(agent.name)) == []


@pytest.mark.parametrize("name", ["plain/name", "-it's $(echo ran) `echo ran`"])
def test_suggested_command_passes_the_name(hawser: testing.Server, name: str) -> None:
    with pytest.raises(CallFailed) as failed:
        hawser.service(name, attempts=1).call(print)
    command = str(failed.value).partition("see: ")[2]
    out = subprocess.run(
        ["sh", "-c", 'hawser() { printf "<%s>" "$@"; }; ' + command],
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    assert out == f"<agent><claims>{'<-->' if name.startswith('-') else ''}<{name}>"


def test_refusal_suggests_a_grant_for_the_service(hawser: testing.Server) -> None:
    grant = "an administrator can grant it: hawser access grant ci write search"
    with (
        Relay(hawser.url) as relay,
        type("Named", (Hawser,), {"instance": "host-7"})(relay.url) as db,
    ):
        relay.faults.append(
            json.dumps(
                {"code": "permission_denied", "retry": "never", "detail": grant + "/host-7"}
            ).encode()
        )
        with pytest.raises(HawserError, match=grant + "$"), db.register("search", "a:1"):
            pass
