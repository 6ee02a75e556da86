# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import contextlib
import dataclasses
import datetime
import threading
from typing import Any

import pytest
from relay import Relay
from wait import until

from hawserdb import Agent, Corrupt, Done, Hawser, HawserError, Invalid, NotFound, Turn, Unavailable, Watch, testing


def test_goes_back_forks_and_compares(hawser: testing.Server, agent: Agent) -> None:
    for step in range(1, 4):
        agent.save({"step": step, "log": ["x"] * step})
    assert hawser.agent(agent.name).rollback(1).origin == (agent.name, 1)
    assert agent.load() == {"step": 1, "log": ["x"]}
    assert agent.rollback(3).number == 5
    fork = agent.fork(agent.name + "/fork", version=2)
    fork.save({"what": "if"})
    assert [v.number for v in fork.versions()] == [2, 1]
    assert fork.load(version=1)["step"] == 2
    changes = agent.diff(1, 2).changes
    assert [(c.kind, c.path, c.old, c.new) for c in changes] == [("changed", "/step", "1", "2"), ("added", "/log/1", "", '"x"')]
    agent.pin(2)
    assert [v.number for v in agent.versions() if v.pinned] == [2]
    agent.pin(2, pinned=False)
    assert not any(v.pinned for v in agent.versions())


@dataclasses.dataclass
class Count:
    steps: int


def test_run_goes_back_to_a_version_that_it_can_use(hawser: testing.Server, agent: Agent) -> None:
    agent.save(Count(7))
    agent.save("no count")
    agent.save(b"\xff")

    def step(turn: Turn[Count]) -> None:
        turn.state.steps += 1
        raise Done

    assert hawser.run(agent.name, step, start=Count(0)) == Count(8)
    assert [(v.number, v.pinned) for v in agent.versions(limit=3)] == [(5, False), (4, False), (3, True)]
    other = hawser.agent(agent.name + "/bad")
    other.save("no count")
    with pytest.raises(Corrupt, match="nothing was written"):
        hawser.run(other.name, step, start=Count(0))
    assert other.show().head == 1


def test_watches(hawser: testing.Server, agent: Agent) -> None:
    with hawser.watch(agent.name, kinds=["VERSION_SAVED"]) as events:
        hawser.agent("elsewhere").save(1, overwrite=True)
        agent.save(1)
        first = next(events)
        assert (first.kind, first.name, first.number, first.instance) == ("VERSION_SAVED", agent.name, 1, hawser.instance)
        agent.save(2)
        assert next(events).number == 2
        threading.Timer(0.1, events.close).start()
        assert list(events) == []
    with hawser.watch(agent.name, after=first.cursor) as events:
        second = next(events)
        assert (second.kind, second.number) == ("VERSION_SAVED", 2)


def test_a_watch_goes_on_at_another_node(hawser: testing.Server, agent: Agent) -> None:
    with Relay(hawser.url) as one, Hawser(f"{one.url},{hawser.url}") as client:
        one.faults = ["page"]
        with client.watch(agent.name) as events:
            agent.save(1)
            assert next(events).number == 1
            cut(events)
            agent.save(2)
            assert next(events).number == 2


def test_a_watch_goes_on_when_a_node_ends_it_at_once(hawser: testing.Server, agent: Agent) -> None:
    with Relay(hawser.url) as one, Hawser(f"{one.url},{hawser.url}") as client:
        one.faults = ["end", "page"]
        with client.watch(agent.name) as events:
            client._transport._preferred = 0
            one.faults = ["end", "page"]
            cut(events)
            agent.save(1)
            assert next(events).number == 1
        assert one.faults == []


def cut(watch: Watch) -> None:
    """Break the connection of a watch."""
    watch._disconnect()


def test_a_watch_without_a_node_says_so(nobody: str) -> None:
    with pytest.raises(Unavailable):
        Hawser(nobody, timeout=0.1).watch()


@pytest.mark.parametrize("check", [lambda state: isinstance(state["notes"], list), lambda state: state["notes"].append("copy")])
def test_run_goes_back_to_a_version_that_the_check_accepts(hawser: testing.Server, agent: Agent, check: Any) -> None:
    for state in ({"notes": ["old"]}, {"notes": ["good"]}, [1], {"notes": 7}):
        agent.save(state)
    assert hawser.run(agent.name, lambda _: Done, start={"notes": []}, check=check) == {"notes": ["good"]}
    with pytest.raises(Corrupt, match="nothing was written"):
        hawser.run(agent.name, lambda _: Done, start={}, check=lambda _: False)
    assert agent.show().head == 6


def test_a_check_that_cannot_finish_rolls_nothing_back(hawser: testing.Server, agent: Agent) -> None:
    errors = [ConnectionError()]

    def check(_: int) -> None:
        if errors:
            raise errors.pop()

    agent.save(1)
    agent.save(2)
    assert hawser.run(agent.name, lambda _: Done, start=0, check=check) == 2


def test_a_list_is_no_dataclass_with_defaults(hawser: testing.Server, agent: Agent) -> None:
    kind = dataclasses.make_dataclass("Defaults", [("steps", int, 0)])
    agent.save(kind(7))
    agent.save([1, 2])
    assert hawser.run(agent.name, lambda _: Done, start=kind()) == kind(7)


def test_undeletes_and_purges(hawser: testing.Server, agent: Agent) -> None:
    def is_back() -> bool:
        """Delete and undelete an agent, and report success. A new node needs a moment before it can undelete."""
        agent.save({"step": 1})
        agent.delete()
        with contextlib.suppress(HawserError):
            return agent.undelete().size > 0
        return False

    until(is_back)
    hawser.agent(agent.name).delete()  # by a handle that has loaded nothing
    hawser.agent(agent.name).rollback(agent.undelete().number)
    assert agent.load() == {"step": 1}
    for was_deleted in (False, True):
        agent.save({"step": 2})
        if was_deleted:
            agent.delete()
        hawser.agent(agent.name).delete(purge=True)
        with pytest.raises(NotFound):
            agent.undelete()
        assert agent.load(default=None) is None


def test_sets_retention(hawser: testing.Server, agent: Agent) -> None:
    for step in range(5):
        agent.save(step)
    assert hawser.set_retention(agent.name, keep_last=2, dry_run=True) == 3
    assert hawser.set_retention(agent.name, keep_within=datetime.timedelta(1), expire_after=datetime.timedelta(90)) == 0
    rules = hawser.call("GET", "retention", query={"prefix": agent.name}).json()["rules"]
    assert (rules["keep_within"], rules["expire_after"]) == ("24h0m0s", "2160h0m0s")
    hawser.remove_retention(agent.name)
    assert "source" not in hawser.call("GET", "retention", query={"prefix": agent.name}).json()
    for wrong in ({}, {"keep_all": True, "keep_last": 1}, {"keep_within": 60}):
        with pytest.raises(Invalid):
            hawser.set_retention(agent.name, **wrong)
