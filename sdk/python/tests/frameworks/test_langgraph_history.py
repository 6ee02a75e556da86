# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Rollbacks, forks, deletes and restores cover a thread with its subgraphs."""

from __future__ import annotations

import subprocess
import uuid

import aged
import pytest
from graphs import State, at, echo
from langgraph.graph import START, StateGraph

from hawserdb import Conflict, Fenced, NotFound, VersionGone
from hawserdb.dev import binary
from hawserdb.langgraph import HawserSaver


class Chat:
    """A thread whose subgraph remembers all messages that it has seen."""

    def __init__(self, hawser):
        self.hawser, self.prefix = hawser, f"history-{uuid.uuid4()}"
        self.name, self.saver = f"{self.prefix}/t", HawserSaver(hawser, prefix=self.prefix)
        expert = echo(True, lambda _: {})

        def consult(state):
            if state["messages"][-1] != "alone":
                self.known = expert.invoke({"messages": state["messages"][-1:]})["messages"]

        self.graph = (
            StateGraph(State)
            .add_node(consult)
            .add_edge(START, "consult")
            .compile(checkpointer=self.saver)
        )

    def say(self, text, thread="t"):
        """Run a turn, and return the thread's version."""
        self.graph.invoke({"messages": [text]}, at(thread), durability="sync")
        return self.hawser.agent(f"{self.prefix}/{thread}").show().version.number

    def memory(self, thread="t"):
        self.say("?", thread)
        return self.known[:-1]

    def cli(self, *args):
        address = self.hawser._transport.call("GET", "cluster").json()["members"][0][
            "client_address"
        ]
        subprocess.run([binary(), *map(str, args), "--endpoints", address], check=True)

    def agents(self):
        return [
            agent.name.removeprefix(self.prefix + "/") for agent in self.hawser.agents(self.prefix)
        ]


@pytest.fixture
def chat(hawser):
    return Chat(hawser)


@pytest.fixture(params=["http", "cli"])
def is_cli(request):
    return request.param == "cli"


def test_a_rollback_covers_the_subgraph_and_can_be_undone(chat, is_cli):
    def rollback(version):
        chat.cli("state", "rollback", chat.name, version) if is_cli else chat.hawser.agent(
            chat.name
        ).rollback(version)

    alone, first, poison = chat.say("alone"), chat.say("first"), chat.say("poison")
    rollback(first)
    assert "poison" not in str(
        [saved.checkpoint["channel_values"] for saved in chat.saver.list(at())]
    )
    assert chat.memory() == ["first"]
    rollback(alone)
    assert {saved.config["configurable"]["checkpoint_ns"] for saved in chat.saver.list(at())} == {
        ""
    }
    assert chat.memory() == []
    rollback(poison)
    assert next(chat.graph.get_state_history(at())).values["messages"] == [
        "alone",
        "first",
        "poison",
    ]
    assert chat.memory() == ["first", "poison"]


def test_a_rejected_rollback_changes_no_subgraph(chat):
    first, stale, subgraph = (
        chat.say("first"),
        chat.hawser.agent(chat.name),
        chat.hawser.agent(f"{chat.name}/consult"),
    )
    stale.load()
    chat.say("second")
    head = subgraph.show().head
    with pytest.raises(Conflict):
        stale.rollback(first)
    with chat.saver.own("t"), pytest.raises(Fenced):
        chat.hawser.agent(chat.name).rollback(first)
    subgraph.remove(*range(aged.version(1), head))
    with chat.saver.own("t") as own, pytest.raises(VersionGone, match="was removed"):
        own.rollback(first)
    assert subgraph.show().head == head


def test_a_fork_has_the_subgraph_as_of_its_version(chat, is_cli):
    versions = {"none": chat.say("alone"), "one": chat.say("first"), "two": chat.say("second")}
    for name, version in versions.items():
        if is_cli:
            chat.cli("agent", "fork", f"{chat.name}@{version}", f"{chat.prefix}/{name}")
        else:
            chat.hawser.agent(chat.name).fork(f"{chat.prefix}/{name}", version=version)
    with pytest.raises(Conflict):
        chat.hawser.agent(chat.name).fork(f"{chat.prefix}/none")
    assert [chat.memory(name) for name in (*versions, "t")] == [
        [],
        ["first"],
        ["first", "second"],
        ["first", "second"],
    ]


def test_delete_undelete_and_purge(chat, is_cli):
    def do(what, *flags):
        chat.cli("agent", what, chat.name, *flags) if is_cli else getattr(agent, what)(
            **({"purge": True} if flags else {})
        )

    agent = chat.hawser.agent(chat.name)
    chat.say("first"), chat.say("other", "t2")
    do("delete")
    assert chat.agents() == ["t2", "t2/consult"]
    do("undelete")
    assert chat.memory() == ["first"]
    do("delete")
    chat.say("alone")
    do("undelete")
    assert chat.memory() == []  # the new thread does not inherit the memory of the deleted one
    do("delete")
    do("delete", "--purge")
    with pytest.raises(NotFound):
        chat.hawser.agent(f"{chat.name}/consult").undelete()
    with pytest.raises(NotFound):
        chat.hawser.agent(chat.prefix).delete()
    assert chat.agents() == ["t2", "t2/consult"]


def test_a_restore_from_an_archive_covers_the_subgraph(chat, tmp_path):
    alone, first, _ = chat.say("alone"), chat.say("first"), chat.say("second")
    chat.cli("snapshot", "save", archive := tmp_path / "backup.hawser")
    chat.say("poison")
    restore = ("snapshot", "restore", archive, "--agent", chat.name)
    chat.cli(*restore)
    assert next(chat.graph.get_state_history(at())).values["messages"] == [
        "alone",
        "first",
        "second",
    ]
    assert chat.memory() == ["first", "second"]
    chat.cli(*restore, "--version", first, "--as", f"{chat.prefix}/copy")
    assert chat.memory("copy") == ["first"]
    chat.cli(*restore, "--version", alone)
    assert chat.memory() == []
