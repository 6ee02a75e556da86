# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The id objects of a stored user keep their text.

Every kind of filter keeps a search among its user's records.
"""

from __future__ import annotations

import asyncio
import dataclasses
import uuid

import pytest
from langgraph.store.memory import InMemoryStore
from langgraph_sdk import Auth
from server_users import ObjectId
from test_server_records import MANY, run  # noqa: F401

from hawserdb.langgraph.server._access.auth import AuthFilter, Caller
from hawserdb.langgraph.server._access.user import (
    ChangedField,
    authenticated_user,
    stored_copy,
    user_for_graphs,
)
from hawserdb.langgraph.server._access.user_store import UserStore
from hawserdb.langgraph.server._common.wire import plain
from hawserdb.langgraph.server._storage import records as _records

KEY = uuid.UUID(int=7)


@dataclasses.dataclass
class Firm:
    id: ObjectId
    name: str


def stored_user():
    org = {"id": ObjectId("acme"), "key": KEY, "name": "Acme", "parent": None, "pool": object()}
    fields = {
        "id": ObjectId("acme"),
        "org": org,
        "teams": [ObjectId("acme")],
        "firm": Firm(ObjectId("acme"), "Acme"),
    }
    return plain(stored_copy(authenticated_user({"identity": "ada", **fields})))


def test_a_nested_id_reaches_a_graph_as_its_text_or_as_an_error():
    user = user_for_graphs(stored_user())
    assert (user.org["key"], user.org["name"], user.org["parent"], user.firm["name"]) == (
        str(KEY),
        "Acme",
        None,
        "Acme",
    )
    for field, value in {
        "org": user.org["id"],
        "teams": user.teams[0],
        "firm": user.firm["id"],
    }.items():
        assert (str(value), f"{value}") == ("acme", "acme")
        for use in (bool, hash, lambda each: each == "acme", lambda each: each.binary):
            with pytest.raises(ChangedField, match=field):
                use(value)
    with pytest.raises(ChangedField, match="org"):
        str(user.org["pool"])


def namespaces_after_a_put(handler):
    auth, store = Auth(), InMemoryStore()
    auth.on(handler)

    async def put():
        await UserStore(store, Caller.of(auth, {"user": stored_user()})).aput(("notes",), "a", {})

    asyncio.run(put())
    return store.list_namespaces()


@pytest.mark.parametrize(
    "read",
    [
        lambda user: user["id"],
        lambda user: user.org["id"],
        lambda user: user.teams[0],
        lambda user: user.firm.id,
    ],
)
def test_a_general_handler_may_read_an_id_object_for_a_graph(read):
    async def filters(ctx, value):
        value["metadata"]["org"] = read(ctx.user)
        return {"org": str(read(ctx.user)), "key": str(ctx.user.org["key"])}

    async def adds_a_prefix(ctx, value):
        value["namespace"] = (str(read(ctx.user)), *value["namespace"])

    async def compares(ctx, value):
        return read(ctx.user) != "banned"

    async def adds_the_object(ctx, value):
        value["namespace"] = (read(ctx.user), *value["namespace"])

    assert namespaces_after_a_put(filters) == [("notes",)]
    assert namespaces_after_a_put(adds_a_prefix) == [("acme", "notes")]
    with pytest.raises(PermissionError, match="was not stored unchanged"):
        namespaces_after_a_put(compares)
    with pytest.raises(PermissionError, match="no JSON form"):
        namespaces_after_a_put(adds_the_object)


# Ann's value, Ben's value, and Ben's rule.
FILTERS = [
    (["ann", "admin"], ["ben", "admin"], {"$contains": "ben"}),
    (["ann", 1], ["ben", 1, 2], {"$contains": [1, "ben"]}),
    (True, 1.0, 1),
    ({"id": 1}, {"id": 2, "kind": None}, {"$eq": {"kind": None, "id": 2}}),
    (["ann"], [], []),
]


async def add_thread(records, name, metadata, *, is_from_0_4_0=False):
    agent, thread = (
        records.agent("threads", name),
        {"name": name, "metadata": metadata, "status": "idle"},
    )
    await records.save(agent, thread)
    if is_from_0_4_0:
        tags = ["listed:threads", "status:idle", *(["overflow"] if "key0" in metadata else [])]
        await agent.save(thread, tags=tags, order=_records._order(thread))


@pytest.fixture
def search(run, monkeypatch):  # noqa: F811
    """Returns the names of a search's results, and the number of records that it has read.

    A search may read four.
    """
    read, matches = [], _records.matches
    monkeypatch.setattr(_records, "MAX_SCAN", 4)
    monkeypatch.setattr(
        _records, "matches", lambda record, *rest: read.append(record) or matches(record, *rest)
    )

    def search(rules, **options):
        async def scan(records):
            return sorted(
                thread["name"]
                for thread in await records.scan("threads", AuthFilter.of(rules), options)
            )

        read.clear()
        return run(scan), len(read)

    return search


@pytest.mark.parametrize("others", [{}, MANY])
@pytest.mark.parametrize("is_from_0_4_0", [False, True])
@pytest.mark.parametrize(("anns", "bens", "rule"), FILTERS)
def test_a_search_reads_no_thread_of_another_user(
    run,  # noqa: F811
    search,
    anns,
    bens,
    rule,
    is_from_0_4_0,
    others,
):
    async def fill(records):
        for name, value in {"ben": bens, **{f"ann{number}": anns for number in range(5)}}.items():
            await add_thread(records, name, {**others, "users": value}, is_from_0_4_0=is_from_0_4_0)

    run(fill)
    assert search({"users": rule})[0] == ["ben"]
    assert search({"users": rule}) == search({"users": rule}, status="idle") == (["ben"], 1)
    # During a rolling upgrade.
    run(lambda records: add_thread(records, "late", {"users": bens}, is_from_0_4_0=True))
    assert search({"users": rule}) == (["ben", "late"], 2)


def test_long_lists_are_found_and_break_no_search(run, search):  # noqa: F811
    async def fill(records):
        for number in range(6):
            await add_thread(
                records, str(number), {"firm": 7, "plan": "a", "users": [*range(100, 120), number]}
            )

    run(fill)
    for _ in range(2):
        assert search(
            {"users": {"$contains": 3}, "firm": 7, "plan": "a"},
            metadata={"plan": "a"},
            status="idle",
        )[0] == ["3"]
        assert search({"users": {"$contains": 3}, "firm": 8})[0] == []
    assert search({"users": {"$contains": 3}, "firm": 8}) == ([], 0)
