# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Tags of agents and durable runs."""

import asyncio
import datetime
import enum
import threading

import pytest
from outside import working

from hawserdb import AsyncHawser, Done, HawserError, Invalid, durable

TEXT = " a,b=ä+%&<i> "


def names(db, *tags, **options):
    return [found.name for found in db.agents(tags=tags, **options)]


def test_saves_replace_keep_and_remove_tags(db):
    a, b = db.agent("chat/a"), db.agent("chat/b")
    a.save(1, tags={TEXT, "x"})
    b.save(1, tags=iter([TEXT]), send=[("chat/a", "hello")])
    version = a.save(2)
    assert (version.tags, version.order, version.labels) == ((TEXT, "x"), None, {})
    assert names(db, TEXT) == ["chat/b", "chat/a"]
    assert names(db, TEXT, enum.Enum("Tag", {"X": "x"}, type=str).X) == ["chat/a"]
    assert b.save(2, tags=[TEXT], order=7).order == 7
    assert names(db, TEXT, prefix="chat", limit=1) == ["chat/a"]
    a.save(3, tags=[])
    db.save_all({a: 4, b: 3}, tags={b: []})
    assert names(db, TEXT) == []


def test_the_async_client_saves_and_finds_tags(db):
    async def main():
        async with AsyncHawser() as hawser:
            a, b = hawser.agent("a"), hawser.agent("b")
            await a.save(1, tags=["x"], order=2)
            await hawser.save_all({a: 2, b: 1}, tags={b: ["x"]}, order={b: 1})
            return [found.name async for found in hawser.agents(tags=["x"])]

    assert asyncio.run(main()) == ["a", "b"]


@pytest.mark.parametrize(
    ("tags", "error", "text"),
    [
        ("user=anna", TypeError, "a list of strings"),
        ({"user": "anna"}, TypeError, "a list of strings"),
        ([7], TypeError, "must be a string"),
        ([""], Invalid, "is empty"),
        (["\udc80"], Invalid, "not valid Unicode"),
        (["ä" * 59], Invalid, "118 bytes"),
        ([*"abcdefghijklmnopq"], Invalid, "17 tags"),
        (["x" * 100_000], Invalid, "100000 bytes"),
        ([*map(str, range(30_000))], Invalid, "the limit is 16 tags"),
    ],
)
def test_invalid_tags_are_refused(db, tags, error, text):
    a = db.agent("a")
    for call in (
        lambda: a.save(1, tags=tags),
        lambda: db.save_all({a: 1}, tags={a: tags}),
        lambda: [*db.agents(tags=tags)],
    ):
        with pytest.raises(error, match=text):
            call()


def test_arguments_that_would_be_ignored_are_refused(db):
    with pytest.raises(Invalid, match="would select everything"):
        db.agents(tags=[])
    with pytest.raises(Invalid, match="an order but no tags"):
        db.agent("a").save(1, order=1)
    with pytest.raises(TypeError, match="handles in states"):
        db.save_all({db.agent("a"): 1}, tags={"a": ["x"]})


@durable.workflow
def nested(run, depth):
    return run.call(nested.with_tags(f"below={depth}"), depth - 1) if depth else "done"


@pytest.mark.parametrize("in_worker", [False, True])
def test_children_inherit_the_tags_of_a_run(db, in_worker):
    tagged = nested.with_tags(TEXT)
    if in_worker:
        with working(db, nested):
            assert tagged.start("a", 2).result(timeout=120) == "done"
    else:
        assert tagged.run("a", 2) == "done"
    nested.run("untagged", 0)
    assert [*durable.list(tags=[TEXT])] == []
    assert [run.tags for run in durable.list(tags=[TEXT], ended=True)] == [
        (TEXT, "below=1", "below=2"),
        (TEXT, "below=2"),
        (TEXT,),
    ]


def test_a_child_with_too_many_tags_fails_its_parent(db):
    with pytest.raises(Invalid, match="17 tags"):
        nested.with_tags(*"abcdefghijklmnop").run("a", 1)


def test_a_series_refuses_tags():
    with pytest.raises(Invalid, match="cannot have tags"):
        nested.with_tags("x").every("nightly", datetime.timedelta(days=1))


def test_a_message_tags_only_the_agent_that_it_creates(db):
    db.agent("chat/a").send("hello", create=True, tags=[TEXT])
    db.agent("chat/a").send("again", create=True, tags=["ignored"])
    with pytest.raises(Invalid, match="pass create=True"):
        db.agent("chat/a").send("hello", tags=["x"])

    def step(turn):
        turn.receive()
        turn.send("expert/a", 1, create=True, tags=[TEXT])
        turn.send("expert/a", 2, create=True, tags=["x"])
        turn.send("expert/b", 3, create=True)
        raise Done

    db.run("chat/a", step, start={})
    tags = {found.name: found.version.tags for found in db.agents()}
    assert tags == {"chat/a": (TEXT,), "expert/a": (TEXT, "x"), "expert/b": ()}


def test_a_rollback_sets_the_tags_of_its_version(db):
    ticket = db.agent("ticket/1")
    ticket.save("open", tags=["open"])
    ticket.save("closed", tags=["closed"])
    ticket.rollback(1)
    assert (names(db, "open"), names(db, "closed")) == (["ticket/1"], [])


def test_an_erasure_names_a_recipient_whose_first_step_fails(db):
    db.agent("claim/1").send("open", create=True)

    def forward(turn):
        turn.send("expert/1", "diagnosis", create=True)
        raise Done

    db.run("claim/1", forward, start={})
    stop = threading.Event()

    def fail(turn):
        turn.receive()
        stop.set()
        raise ConnectionError("the model is down")

    db.serve("expert", fail, start={}, stop=stop)
    with pytest.raises(HawserError) as raised:
        db.agent("claim/1").erase()
    assert list(raised.value.remaining) == ["expert/1"]
