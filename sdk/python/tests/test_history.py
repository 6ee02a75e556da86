# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import contextlib
import dataclasses
import datetime
import subprocess
import threading
from typing import Any

import aged
import pytest
from relay import Relay
from wait import until

from hawserdb import (
    Agent,
    Corrupt,
    Done,
    Hawser,
    HawserError,
    Invalid,
    NotFound,
    Unavailable,
    Watch,
    testing,
)
from hawserdb.dev import binary


def test_goes_back_forks_and_compares(hawser: testing.Server, agent: Agent) -> None:
    for step in range(1, 4):
        agent.save({"step": step, "log": ["x"] * step})
    assert hawser.agent(agent.name).rollback(aged.version(1)).origin == (
        agent.name,
        aged.version(1),
    )
    assert agent.load() == {"step": 1, "log": ["x"]}
    assert agent.rollback(aged.version(3)).number == aged.version(5)
    fork = agent.fork(agent.name + "/fork", version=aged.version(2))
    fork.save({"what": "if"})
    assert [v.number for v in fork.versions()] == [aged.version(2), aged.version(1)]
    assert fork.load(version=aged.version(1))["step"] == 2
    changes = agent.diff(aged.version(1), aged.version(2)).changes
    assert [(c.kind, c.path, c.old, c.new) for c in changes] == [
        ("changed", "/step", "1", "2"),
        ("added", "/log/1", "", '"x"'),
    ]
    agent.pin(aged.version(2))
    assert [v.number for v in agent.versions() if v.pinned] == [aged.version(2)]
    agent.pin(aged.version(2), pinned=False)
    assert not any(v.pinned for v in agent.versions())


@dataclasses.dataclass
class Count:
    steps: int


@pytest.mark.parametrize("state", ["no count", b"\xff", [1, 2], {}])
def test_run_leaves_an_intact_version_that_does_not_decode(
    hawser: testing.Server, agent: Agent, state: Any
) -> None:
    agent.save(Count(7))
    agent.save(state)
    with pytest.raises(
        HawserError,
        match=f"version {aged.version(2)} .* is intact, but this build cannot decode it",
    ) as raised:
        hawser.run(agent.name, lambda _: Done, start=Count(0))
    assert raised.value.code == "schema"
    assert (agent.show().head, agent.show().owner) == (aged.version(2), "")


@pytest.mark.parametrize(
    ("state", "schema", "problem"),
    [
        (
            {"steps": -1, "may_be_negative": True},
            "",
            "has fields that this build does not know, and the check rejected",
        ),
        ("no count", "", "is intact, but this build cannot decode it"),
        (Count(8), "count/2", "has schema 'count/2', and there is no migration from it to ''"),
    ],
)
def test_a_rollback_passes_no_version_of_another_build(
    hawser: Hawser, agent: Agent, state: Any, schema: str, problem: str
) -> None:
    agent.save(Count(7))
    agent.save(state, schema=schema)
    agent.save(Count(-1), schema="")
    with pytest.raises(HawserError, match=f"version {aged.version(2)} .* {problem}"):
        hawser.run(agent.name, lambda _: Done, start=Count(0), check=lambda state: state.steps > 0)
    assert agent.show().head == aged.version(3)


def test_watches(hawser: testing.Server, agent: Agent) -> None:
    with hawser.watch(agent.name, kinds=["VERSION_SAVED"]) as events:
        hawser.agent("elsewhere").save(1, overwrite=True)
        agent.save(1)
        first = next(events)
        assert (first.kind, first.name, first.number, first.instance) == (
            "VERSION_SAVED",
            agent.name,
            aged.version(1),
            hawser.instance,
        )
        agent.save(2)
        assert next(events).number == aged.version(2)
        threading.Timer(0.1, events.close).start()
        assert list(events) == []
    with hawser.watch(agent.name, after=first.cursor) as events:
        second = next(events)
        assert (second.kind, second.number) == ("VERSION_SAVED", aged.version(2))


def test_a_watch_goes_on_at_another_node(hawser: testing.Server, agent: Agent) -> None:
    with Relay(hawser.url) as one, Hawser(f"{one.url},{hawser.url}") as client:
        one.faults = ["page"]
        with client.watch(agent.name) as events:
            agent.save(1)
            assert next(events).number == aged.version(1)
            cut(events)
            agent.save(2)
            assert next(events).number == aged.version(2)


def test_a_watch_goes_on_when_a_node_ends_it_at_once(hawser: testing.Server, agent: Agent) -> None:
    with Relay(hawser.url) as one, Hawser(f"{one.url},{hawser.url}") as client:
        one.faults = ["end", "page"]
        with client.watch(agent.name) as events:
            client._transport._preferred = 0
            one.faults = ["end", "page"]
            cut(events)
            agent.save(1)
            assert next(events).number == aged.version(1)
        assert one.faults == []


def cut(watch: Watch) -> None:
    """Break the connection of a watch."""
    watch._disconnect()


def test_a_watch_without_a_node_says_so(nobody: str) -> None:
    with pytest.raises(Unavailable):
        Hawser(nobody, timeout=0.1).watch()


@pytest.mark.parametrize(
    "check",
    [lambda state: isinstance(state["notes"], list), lambda state: state["notes"].append("copy")],
)
def test_run_goes_back_to_a_version_that_the_check_accepts(
    hawser: testing.Server, agent: Agent, check: Any
) -> None:
    for state in ({"notes": ["old"]}, {"notes": ["good"]}, [1], {"notes": 7}):
        agent.save(state)
    assert hawser.run(agent.name, lambda _: Done, start={"notes": []}, check=check) == {
        "notes": ["good"]
    }
    with pytest.raises(Corrupt, match="nothing was written"):
        hawser.run(agent.name, lambda _: Done, start={}, check=lambda _: False)
    assert [(v.number, v.pinned) for v in agent.versions(limit=3)] == [
        (aged.version(6), False),
        (aged.version(5), False),
        (aged.version(4), True),
    ]


def test_a_check_that_cannot_finish_rolls_nothing_back(
    hawser: testing.Server, agent: Agent
) -> None:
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
    with pytest.raises(HawserError, match="requires a JSON object"):
        hawser.run(agent.name, lambda _: Done, start=kind())


def test_undeletes_and_purges(hawser: testing.Server, agent: Agent) -> None:
    def is_back() -> bool:
        """Delete and undelete an agent, and report success.

        A new node needs a moment before it can undelete.
        """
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


def test_purge_of_a_part_warns(hawser: testing.Server, caplog: pytest.LogCaptureFixture) -> None:
    checkpoint = {"Content-Type": "application/vnd.langgraph.checkpoint"}
    for name in ("chats/jörg", "chats/jörg/tools"):
        hawser.call("PUT", f"state/{name}", body=b"{}", headers=checkpoint)
    for name in ("chats/jörg/tools", "chats/jörg"):
        hawser.agent(name).delete(purge=True)
    assert [text for text in caplog.messages if "purge" in text] == [
        "the purge of chats/jörg/tools has not reached all related agents: chats/jörg (1 in total)"
    ]


def test_purge_fails_if_it_leaves_its_own_parts(hawser: testing.Server) -> None:
    session, transcript = "app/project/a,b", "app/project/a,b/subagents/1"
    for name in (session, transcript, "app/project/a,b/notes"):
        hawser.call(
            "PUT", f"state/{name}", body=b"{}", headers={"Content-Type": "application/jsonl"}
        )
    for _ in range(2):
        with pytest.raises(HawserError, match="purge them too") as failure:
            hawser.agent(session).delete(purge=True)
        assert failure.value.reason_code == "erasure_incomplete"
        assert failure.value.remaining == (transcript,)
    hawser.agent(transcript).delete(purge=True)
    hawser.agent(session).delete(purge=True)  # the notes are no part of the session


def test_undelete_fails_if_its_thread_has_lost_an_agent(hawser: testing.Server) -> None:
    thread = "00000000-0000-4000-8000-000000000001"
    record, run = hawser.agent(f"server/threads/{thread}"), hawser.agent(f"server/runs/{thread}/1")
    checkpoints = hawser.agent(f"langgraph/{thread}")
    for each in (record, run, checkpoints):
        each.save({})
    run.delete()
    record.delete()
    record.undelete()  # the run was deleted on purpose
    hawser.agent(record.name).delete()
    port = int(hawser.url.rpartition(":")[2]) - 60
    purge = ["agent", "delete", "--purge", "--yes", "--prefix", checkpoints.name]
    done = subprocess.run([binary(), *purge, "--endpoints", f"127.0.0.1:{port}"], check=False)
    assert done.returncode == 4
    with pytest.raises(HawserError, match=f"no longer in the trash: {checkpoints.name}"):
        record.undelete()
    assert record.load() == {}


def test_erasure_of_a_part_fails(hawser: testing.Server) -> None:
    checkpoint = {"Content-Type": "application/vnd.langgraph.checkpoint"}
    root, first, second = names = ["langgraph/zoë", "langgraph/zoë/a", "langgraph/zoë/b"]
    for name in names:
        hawser.call("PUT", f"state/{name}", body=b"{}", headers=checkpoint)
    with pytest.raises(HawserError, match=second) as failure:
        hawser.agent(first).erase()
    assert failure.value.reason_code == "erasure_incomplete"
    assert failure.value.remaining == (root, second)
    agent = hawser.agent(root)
    agent.load()
    assert agent.erase() == []
    assert list(hawser.agents(root)) == []
    agent.save("a new conversation")


def test_sets_retention(hawser: testing.Server, agent: Agent) -> None:
    for step in range(5):
        agent.save(step)
    assert hawser.set_retention(agent.name, keep_last=2, dry_run=True) == 3
    removed = hawser.set_retention(
        agent.name, keep_within=datetime.timedelta(1), expire_after=datetime.timedelta(90)
    )
    assert removed == 0
    rules = hawser.call("GET", "retention", query={"prefix": agent.name}).json()["rules"]
    assert (rules["keep_within"], rules["expire_after"]) == ("24h0m0s", "2160h0m0s")
    hawser.remove_retention(agent.name)
    assert "source" not in hawser.call("GET", "retention", query={"prefix": agent.name}).json()
    for wrong in ({}, {"keep_all": True, "keep_last": 1}, {"keep_within": 60}):
        with pytest.raises(Invalid):
            hawser.set_retention(agent.name, **wrong)


def test_diff_of_a_long_text(agent: Agent) -> None:
    text = "We have checked your order. " * 10
    first, second = agent.save(["dropped", text + "100 EUR"]), agent.save([text + "900 EUR"])
    _, change = agent.diff(first.number, second.number).changes
    assert (change.path, change.old_path, change.shortened) == ("/0", "/1", True)
    assert [edit[1:3] for edit in change.edits] == [("100", "900")]
    _, change = agent.diff(first.number, second.number, full=True).changes
    assert change.new == f'"{text}900 EUR"'
