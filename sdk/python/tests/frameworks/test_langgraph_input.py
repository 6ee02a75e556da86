# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Unusual ids and texts from programs and people."""

from __future__ import annotations

import uuid
from typing import Any
from unittest import mock

import aged
import pytest
from graphs import at, echo, remembering
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.types import Command, interrupt

from hawserdb import Hawser, Invalid, Unavailable, testing
from hawserdb._adapters.jsonl import Lines, name_of
from hawserdb.langgraph import HawserSaver, HawserStore
from hawserdb.langgraph._checkpoints import listing


@pytest.fixture
def saver(hawser: testing.Server) -> HawserSaver:
    return HawserSaver(hawser, prefix=f"input-{uuid.uuid4()}")


def test_an_empty_id_names_no_thread(saver: HawserSaver) -> None:
    for thread in ("a", "b", 0):
        echo(saver).invoke({"messages": ["hello"]}, at(thread))
    before = list(saver.list(None))
    empty: Any
    for empty in ("", None):
        saver.delete_thread(empty)
        saver.prune([empty])
        saver.prune([empty], strategy="delete")
        saver.delete_for_runs([empty])
        saver.copy_thread(empty, "copy")
        assert list(saver.list(at(empty))) == []
        with pytest.raises(Invalid, match="requires a thread id"):
            saver.copy_thread("a", empty)
        with pytest.raises(Invalid, match="requires a thread id"):
            saver.own(empty)
    for method in (saver.prune, saver.delete_for_runs):
        with pytest.raises(TypeError, match=r"write \['ab'\]"):
            method("ab")
    assert list(saver.list(None)) == before
    saver.delete_thread(0)  # type: ignore[arg-type]
    assert list(saver.threads()) == ["a", "b"]
    with pytest.raises(Invalid, match="prefix"):
        HawserSaver(saver.hawser, prefix="")


@pytest.mark.parametrize(
    ("question", "shown"),
    [
        ("Subject\r\nText", "Subject…"),
        ("a\tb\x1b[0m\x85c\x00", "a b [0m c "),
        ({(1, 2): "x"}, "{(1, 2): 'x'}"),
        (
            {"action_requests": [{"name": "mail", "args": {"to": "Ann", "copies": 2}}]},
            "Approve mail? to: Ann, copies: 2",
        ),
        (
            {"action_requests": [{"name": "mail"}, {"name": "pay"}]},
            "Approve 2 tool calls: mail, pay?",
        ),
        ([{"action_request": {"action": "pay", "args": {}}}], "Approve pay?"),
        ({"action_requests": [7]}, '{"action_requests": [7]}'),
        ({"draft": "x" * 200, "question": "Send it?"}, "Send it?"),
        ({"draft": "x" * 200}, f"draft: {'x' * 92}…"),
    ],
)
def test_asks_with_any_text(saver: HawserSaver, question: Any, shown: str) -> None:
    graph = echo(saver, lambda _: {"answer": interrupt(question)})
    config = {**at(), "metadata": {"run_id": "run\t1"}}
    assert graph.invoke({"messages": []}, config)["__interrupt__"][0].value == question
    assert [
        one["text"]
        for one in saver.hawser.call("GET", "waiting", query={"prefix": saver._prefix}).json()[
            "waiting"
        ]
    ] == [shown]
    assert graph.invoke(Command(resume="yes"), at())["answer"] == "yes"
    saver.delete_for_runs(["run\t1"])
    assert len(list(saver.list(at()))) == 1


def test_takes_any_id(saver: HawserSaver) -> None:
    ids = ["Anna", "Anna ", "Anna%20", "a\tb", "订单" * 200, "sha256-0"]
    graph = remembering(saver)
    for thread in ids:
        graph.invoke({"messages": [thread]}, at(thread))
    assert sorted(saver.threads()) == sorted(ids)
    for thread in ids:
        assert graph.get_state(at(thread)).values["messages"][0] == thread
        saver.delete_thread(thread)
    assert list(saver.list(None)) == []


@pytest.mark.parametrize(
    "thread", ["plain", "team/7", "issue#12", "zoë", "end ", "..", "x" * 600, 0]
)
def test_maps_any_id_to_its_agent(saver: HawserSaver, thread: Any) -> None:
    agent = saver.agent(thread)
    remembering(saver).invoke({"messages": ["hello"]}, {"configurable": {"thread_id": thread}})
    assert agent.name == saver.agent(thread).name
    assert agent.name in [listed.name for listed in saver.hawser.agents(saver._prefix)]
    with pytest.raises(Invalid):
        saver.agent("")


def test_a_second_copy_drops_no_write(saver: HawserSaver) -> None:
    echo(saver).invoke({"messages": ["hello"]}, at())
    saver.copy_thread("t", "copy")
    newest = saver.get_tuple(at("copy")).config
    saver.put_writes(newest, [("messages", ["mine"])], "task")
    saver.copy_thread("t", "copy")
    assert saver.get_tuple(newest).pending_writes == [("task", "messages", ["mine"])]


def test_lists_the_threads_of_a_user_without_reading_others(
    saver: HawserSaver, monkeypatch: pytest.MonkeyPatch
) -> None:
    for number in range(6):
        echo(saver).invoke(
            {"messages": ["hello"]},
            at(f"t{number}", user=f"u{number % 3}", team=number % 2, share=number / 2),
        )
    read, load_all, call = set(), listing.load_all, saver.hawser.call  # type: ignore[attr-defined]
    monkeypatch.setattr(
        listing,
        "load_all",
        lambda db, wanted, _: read.update(name for name, _ in wanted) or load_all(db, wanted),
    )
    assert len(list(saver.list(None, filter={"user": "u1"}))) == 6
    assert read == {f"{saver._prefix}/t1", f"{saver._prefix}/t4"}
    paths: list[str] = []
    monkeypatch.setattr(
        saver.hawser,
        "call",
        lambda method, path, **more: paths.append(path) or call(method, path, **more),
    )
    assert list(saver.threads(filter={"user": "u1"})) == ["t1", "t4"]
    assert list(saver.threads(filter={"user": "u1", "team": 0})) == ["t4"]
    assert list(saver.threads(filter={"user": ""})) == []
    assert set(paths) == {"agents"}
    assert list(saver.threads(filter={"share": 0.5})) == ["t1"]
    assert list(saver.threads(filter={"user": None})) == []


def test_lists_a_thread_of_an_earlier_release_by_its_checkpoint_until_it_is_saved(
    saver: HawserSaver,
) -> None:
    echo(saver).invoke({"messages": ["hello"]}, at("old", user="anna"))
    agent = saver.hawser.agent(f"{saver._prefix}/old")
    agent.save(
        agent.load(as_=bytes),
        labels={
            key: value for key, value in agent.show().version.labels.items() if key != "metadata"
        },
    )
    for reads in (2, 0):
        with mock.patch.object(saver.hawser, "call", wraps=saver.hawser.call) as call:
            assert [list(saver.threads(filter={"user": user})) for user in ("anna", "bob")] == [
                ["old"],
                [],
            ]
        assert sum(made.args[1].startswith("state") for made in call.call_args_list) == reads
        echo(saver).invoke({"messages": ["again"]}, at("old", user="anna"))


def test_labels_tell_nothing_of_encrypted_metadata(saver: HawserSaver) -> None:
    secret = HawserSaver(
        saver.hawser,
        prefix=saver._prefix,
        serde=EncryptedSerializer.from_pycryptodome_aes(key=b"0" * 16),
    )
    for user in ("anna", "bob"):
        echo(secret).invoke({"messages": ["hello"]}, at(f"of {user}", user=user))
    ids = {each.checkpoint["id"] for each in secret.list(None)}
    agents = [*saver.hawser.agents(saver._prefix)]
    assert len(agents) == 2
    for agent in agents:
        labels = dict(agent.version.labels)
        # Whether a checkpoint carries its parent's writes depends on timing.
        assert labels.pop("carries", labels["checkpoint"]) in ids
        assert labels.keys() == {"checkpoint", "step", "source", "status", "request"}
    assert list(secret.threads(filter={"user": "bob"})) == ["of bob"]
    assert len(list(secret.list(None, filter={"user": "bob"}))) == 3


def test_a_large_thread_gets_the_time_that_it_needs(
    saver: HawserSaver, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A node needs seconds to load a state of 40 MB, so the timeout must grow.

    The test scales sizes down by 1,000.
    """
    echo(saver).invoke({"messages": ["x" * 40_000]}, at())
    call = saver.hawser.call

    def slow(method: str, path: str, **more: Any) -> Any:
        if (
            path.startswith("state")
            and len(more.get("body") or b"") < 10_000
            and more.get("wait", 0) < 8
        ):
            raise Unavailable("timed out") from TimeoutError()
        return call(method, path, **more)

    monkeypatch.setattr("hawserdb._store.several.BYTES_PER_SECOND", 10e3)
    monkeypatch.setattr(saver.hawser, "call", slow)
    graph = echo(HawserSaver(saver.hawser, prefix=saver._prefix))
    assert graph.invoke({"messages": ["hello"]}, at())["messages"][1:] == [
        "answer",
        "hello",
        "answer",
    ]
    assert len(list(graph.get_state_history(at()))) == 6


@pytest.mark.parametrize("is_old", [False, True])
def test_a_space_at_the_end_of_a_name_becomes_an_escape_unless_the_agent_exists(
    hawser: testing.Server, is_old: bool
) -> None:
    def use(db: Hawser) -> list[Any]:
        saver, store, lines = (
            HawserSaver(db),
            HawserStore(db),
            Lines(db.agent(name_of("sessions", "Anna "))),
        )
        found = [
            len(list(saver.list(at("Anna ")))),
            len(store.search(("Anna ",))),
            len(lines.read() or ()),
        ]
        remembering(saver).invoke({"messages": ["hello"]}, at("Anna "))
        store.put(("Anna ",), str(uuid.uuid4()), {"a": 1})
        lines.change(lambda before: [*before, b"{}"])
        return found

    first, db = (Hawser(hawser.url, namespace=aged.namespace()) for _ in range(2))
    assert use(first) == [0, 0, 0]
    names = [
        "langgraph-store/Anna%20",
        "langgraph/Anna /node",
        "langgraph/Anna%20",
        "sessions/Anna%20",
    ]
    assert sorted(agent.name for agent in first.agents()) == names
    copies = [name.replace("%20", " ") if is_old else name for name in names]
    for name, copy in zip(names, copies, strict=True):  # a node accepts any name from an archive
        labels = {**first.agent(name).show().version.labels, "hawser.archive": "old"}
        db.agent(copy).save(first.agent(name).load(as_=bytes), labels=labels)
    assert use(db) == [2, 1, 1]
    assert sorted(agent.name for agent in db.agents()) == sorted(copies)
    HawserSaver(db).delete_thread("Anna ")
    assert list(HawserSaver(db).list(None)) == []
