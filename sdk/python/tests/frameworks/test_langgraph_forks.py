# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A copied thread or namespace has its own identity, and using it never changes the original."""

from __future__ import annotations

import json
import uuid

import pytest
from copies import COPIES, fork, restore_prefix, unchanged
from graphs import at, crew, echo, remembering
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.types import Command, interrupt

from hawserdb import Hawser
from hawserdb.langgraph import HawserSaver, HawserStore
from hawserdb.langgraph.place import Place
from hawserdb.langgraph.record import CONTENT_TYPE, unpack

LONG = "订单" * 200


@pytest.fixture
def prefix():
    return uuid.uuid4().hex


def threads_in(checkpoints):
    configs = [
        config for found in checkpoints for config in (found.config, found.parent_config) if config
    ]
    return {config["configurable"]["thread_id"] for config in configs}


@pytest.mark.parametrize("copy", COPIES)
@pytest.mark.parametrize(("channel", "is_encrypted"), [("messages", False), ("log", True)])
def test_time_travel_stays_in_the_copy(hawser, prefix, copy, channel, is_encrypted):
    serde = (
        EncryptedSerializer.from_pycryptodome_aes(key=b"0123456789abcdef") if is_encrypted else None
    )
    saver = HawserSaver(hawser, prefix=prefix, serde=serde, writers="one")
    graph = echo(saver, channel=channel)
    graph.invoke({channel: ["first"]}, at("real"))
    copy(hawser, f"{prefix}/real", f"{prefix}/trial")
    graph.invoke({channel: ["second"]}, at("real"))
    with unchanged(hawser, f"{prefix}/real"):
        [point] = graph.get_state_history(at("trial"))
        assert threads_in([point, graph.get_state(at("trial"))]) == {"trial"}
        assert threads_in(saver.list(None)) == set(saver.threads()) == {"real", "trial"}
        assert graph.invoke({channel: ["try"]}, point.config)[channel] == [
            "first",
            "answer",
            "try",
            "answer",
        ]
        graph.update_state(point.config, {channel: ["by hand"]}, as_node="node")
        saver.copy_thread("trial", "third")
        saver.prune(["trial"])
        for thread in ("trial", "third"):
            assert graph.get_state(at(thread)).values[channel] == ["first", "answer", "by hand"]
            assert threads_in(saver.list(at(thread))) == {thread}
            saver.delete_thread(thread)
    assert list(saver.threads()) == ["real"]


@pytest.mark.parametrize(
    ("original", "copy"),
    [(LONG, "trial "), ("real", LONG), (LONG, LONG + "2")],
    ids=["from", "to", "both"],
)
def test_hashed_ids(hawser, prefix, original, copy):
    saver = HawserSaver(hawser, prefix=prefix)
    graph = echo(saver)
    graph.invoke({"messages": ["first"]}, at(original))
    name = Place(original).agent(hawser, prefix)
    fork(hawser, name, Place(copy).agent(hawser, prefix))
    with unchanged(hawser, name):
        assert threads_in(saver.list(at(copy))) == {copy}
        [listed] = set(saver.threads()) - {original}
        assert threads_in(saver.list(None)) == {original, listed}
        graph.invoke({"messages": ["try"]}, at(listed))
        assert graph.invoke({"messages": ["again"]}, at(copy))["messages"][::2] == [
            "first",
            "try",
            "again",
        ]
        assert set(saver.threads()) == {original, copy}


def test_names_that_are_not_threads(hawser, prefix):
    saver = HawserSaver(hawser, prefix=prefix)
    echo(saver).invoke({"messages": ["first"]}, at("ü"))
    for name in ("ü", "50%", "a/b/c", "other/what-if"):
        fork(hawser, f"{prefix}/%C3%BC", f"{prefix}/{name}")
    assert list(saver.threads()) == ["ü"]
    places = [
        (found.config["configurable"]["thread_id"], found.config["configurable"]["checkpoint_ns"])
        for found in saver.list(None)
    ]
    assert sorted(places) == [("other", "what-if"), *[("ü", "")] * 3]


@pytest.mark.parametrize("copy", [fork, restore_prefix])
def test_subgraphs_and_pending_writes(hawser, prefix, copy):
    saver = HawserSaver(hawser, prefix=prefix)
    graph = crew(saver)
    graph.invoke({"messages": ["go"]}, at("real"))
    copy(hawser, f"{prefix}/real", f"{prefix}/trial")
    with unchanged(hawser, f"{prefix}/real"):
        [point] = graph.get_state_history(at("trial"))
        assert point.tasks[0].state["configurable"]["thread_id"] == "trial"
        assert threads_in(saver.list(at("trial"))) == {"trial"}
        result = graph.invoke(Command(resume="no"), at("trial"))
        assert result["answer"] == "no"
    assert graph.invoke(Command(resume="no"), at("real")) == result


def test_restoring_all_threads_under_another_prefix(hawser, prefix):
    graph = remembering(HawserSaver(hawser, prefix=prefix))
    graph.invoke({"messages": ["first"]}, at(LONG))
    restore_prefix(hawser, prefix, f"{prefix}-copy")
    saver = HawserSaver(hawser, prefix=f"{prefix}-copy")
    with unchanged(hawser, prefix):
        assert threads_in(saver.list(None)) == {LONG}
        result = remembering(saver).invoke({"messages": ["second"]}, at(LONG))
    assert graph.invoke({"messages": ["second"]}, at(LONG)) == result


def test_copy_in_another_namespace(hawser, prefix):
    echo(HawserSaver(hawser, prefix=prefix)).invoke({"messages": ["first"]}, at("real"))
    original = hawser.agent(f"{prefix}/real")
    with Hawser(hawser.url, namespace="staging") as staging, unchanged(hawser, prefix):
        labels = original.show().version.labels
        staging.agent(f"{prefix}/trial")._save_encoded(
            original.load(as_=bytes), CONTENT_TYPE, labels=labels
        )
        saver = HawserSaver(staging, prefix=prefix)
        [point] = saver.list(None)
        assert echo(saver).invoke({"messages": ["try"]}, point.config)["messages"] == [
            "first",
            "answer",
            "try",
            "answer",
        ]
        assert list(saver.threads()) == ["trial"]


def test_an_answer_resumes_the_copy(hawser, prefix):
    saver = HawserSaver(hawser, prefix=prefix)
    graph = echo(saver, lambda _: {"answer": interrupt("sure?")}, name="asker")
    graph.invoke({"messages": []}, at("real"))
    version = hawser.agent(f"{prefix}/real").fork(f"{prefix}/trial").head
    with unchanged(hawser, f"{prefix}/real"):
        hawser.call(
            "POST",
            f"answers/{prefix}/trial",
            body=json.dumps({"version": version, "answer": "yes"}).encode(),
        )
        answered = saver.answered(graph)
        config = next(answered)
        answered.close()
        assert config["configurable"]["thread_id"] == "trial"
        assert graph.invoke(None, config)["answer"] == "yes"
    assert graph.get_state(at("real")).interrupts


def test_thread_id_in_metadata(hawser, prefix):
    """LangGraph's Agent Server puts the thread id in the metadata."""
    saver = HawserSaver(hawser, prefix=prefix)
    echo(saver).invoke({"messages": ["first"]}, at("real"))
    last = saver.get_tuple(at("real"))
    saver.put(last.parent_config, last.checkpoint, {**last.metadata, "thread_id": "real"}, {})
    fork(hawser, f"{prefix}/real", f"{prefix}/trial")
    for thread in ("real", "trial"):
        assert saver.get_tuple(at(thread)).metadata["thread_id"] == thread
        assert threads_in(saver.list(None, filter={"thread_id": thread})) == {thread}
        assert list(saver.threads(filter={"thread_id": thread})) == [thread]


def test_fork_of_a_version_that_names_a_missing_checkpoint(hawser, prefix):
    """A late write to an old checkpoint saves a version that names a newer checkpoint.

    The fork lacks that newer checkpoint.
    """
    saver = HawserSaver(hawser, prefix=prefix)
    graph = echo(saver)
    graph.invoke({"messages": ["first"]}, at("real"))
    old = graph.get_state(at("real"))
    graph.invoke({"messages": ["second"]}, at("real"))
    saver.put_writes(old.config, [("rounds", 1)], "late")
    agent = hawser.agent(f"{prefix}/real")
    stored = unpack(agent.fork(f"{prefix}/trial", version=agent.show().head - 1).load(as_=bytes))
    assert stored.record.id < stored.newest
    saver.prune(["trial"])
    assert graph.get_state(at("trial")).values["messages"] == ["first", "answer"]


def test_undeleted_thread_accepts_writes(hawser, prefix):
    saver = HawserSaver(hawser, prefix=prefix)
    graph = echo(saver)
    graph.invoke({"messages": ["first"]}, at())
    config = graph.get_state(at()).config
    saver.delete_thread("t")
    hawser.agent(f"{prefix}/t").undelete()
    saver.put_writes(config, [("rounds", 1)], "task")
    assert saver.get_tuple(at()).pending_writes == [("task", "rounds", 1)]


@pytest.mark.parametrize("purge", [False, True])
def test_second_fork_under_one_name_is_not_read_from_the_cache(hawser, prefix, purge):
    graph = echo(HawserSaver(hawser, prefix=prefix))
    for thread in ("a", "b"):
        graph.invoke({"messages": [thread]}, at(thread))
        trial = hawser.agent(f"{prefix}/{thread}").fork(f"{prefix}/trial")
        assert graph.get_state(at("trial")).values["messages"] == [thread, "answer"]
        trial.delete(purge=purge)


@pytest.mark.parametrize("copy", COPIES)
@pytest.mark.parametrize("user", ["real", LONG], ids=["plain", "hashed"])
def test_store(hawser, prefix, copy, user):
    store = HawserStore(hawser, prefix=prefix)
    store.put(("users", user), "likes", {"food": "pizza"})
    [original] = hawser.agents(prefix)
    copy(hawser, original.name, f"{prefix}/users/trial")
    fork(hawser, original.name, f"{prefix}/users/%-{'0' * 64}")  # no namespace maps to this name
    with unchanged(hawser, original.name):
        assert store.list_namespaces() == sorted([("users", user), ("users", "trial")])
        [item] = store.search(("users", "trial"))
        store.put(item.namespace, item.key, {"food": "soup"})
        assert store.get(("users", "trial"), "likes").value == {"food": "soup"}
        store.delete(item.namespace, item.key)
    assert [item.namespace for item in store.search(("users",))] == [("users", user)]
