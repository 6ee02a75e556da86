# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A user reaches only the places that the store's handler has returned for that user."""

from __future__ import annotations

import asyncio
import functools

import pytest
from langgraph.store.memory import InMemoryStore
from langgraph_sdk import Auth

from hawserdb.langgraph.server._access.auth import Caller
from hawserdb.langgraph.server._access.user import authenticated_user
from hawserdb.langgraph.server._access.user_store import UserStore


def view(store, user, allows):
    """Return a user's store, whose handler adds the prefix "1" to the namespaces that it allows."""
    auth = Auth()

    @auth.on.store
    async def handler(ctx, value):
        assert allows(user, ctx.action in ("put", "delete"), value["namespace"])
        value["namespace"] = ("1", *value["namespace"])

    return UserStore(store, Caller(auth, authenticated_user(user)))


def in_event_loop(test):
    @functools.wraps(test)
    def run(**arguments):
        asyncio.run(test(**arguments))

    return run


def own(user, _, namespace):
    return namespace[0] in (user, "shared")


def writes_own(user, is_write, namespace):
    return not is_write or namespace[0] == user


def reads_limits(_, is_write, namespace):
    return not is_write or namespace[:1] != ("limits",)


@pytest.mark.parametrize("allows", [own, writes_own])
@in_event_loop
async def test_a_user_with_the_id_of_the_tenant_changes_no_item_of_a_colleague(allows):
    store = InMemoryStore()
    first, second = view(store, "1", allows), view(store, "2", allows)
    await second.aput(("2", "notes"), "a", {"by": 2})
    await first.adelete(("1", "2", "notes"), "a")
    await first.aput(("1", "2", "notes"), "a", {"by": 1})
    assert (await first.aget(("1", "2", "notes"), "a")).value == {"by": 1}
    assert (await second.aget(("2", "notes"), "a")).value == {"by": 2}


@in_event_loop
async def test_such_a_user_and_a_colleague_do_not_read_each_others_items():
    store = InMemoryStore()
    first, second = view(store, "1", own), view(store, "2", own)
    store.put(("1", "1", "shared"), "private", {})
    await second.aput(("2", "notes"), "a", {})
    assert await second.asearch(("shared",)) == []
    await second.adelete(("shared",), "private")
    assert [item.key for item in await first.asearch(("1",))] == ["private"]
    assert await first.alist_namespaces(prefix=("1",)) == [("1", "shared")]


@in_event_loop
async def test_a_repeated_prefix_does_not_make_a_denied_write_readable():
    store = InMemoryStore()
    user = view(store, "1", reads_limits)
    for namespace in (("limits",), ("1", "limits"), ("1", "1", "limits")):
        with pytest.raises(PermissionError):
            await user.aput(namespace, "a", {})
    store.put(("1", "1", "limits"), "a", {})  # as a client of 0.5.0 could
    assert await user.aget(("limits",), "a") is None


@pytest.mark.parametrize("name", [("notes",), ("1", "notes")])
@in_event_loop
async def test_both_names_reach_each_key_below_a_doubled_prefix_once(name):
    store = InMemoryStore()
    user = view(store, "1", reads_limits)
    for key in "ab":
        store.put(("1", "1", "notes"), key, {"n": 0})
    store.put(("1", "notes"), "b", {"n": 1})
    assert (await user.aget(name, "a")).namespace == name
    for prefix in (name, name[:-1]):
        pages = [await user.asearch(prefix, limit=1, offset=offset) for offset in range(3)]
        found = [(item.key, item.value["n"]) for page in pages for item in page]
        assert sorted(found) == [("a", 0), ("b", 1)]
        assert [item.key for item in await user.asearch(prefix, filter={"n": 0})] == ["a"]
    for key in "ab":
        await user.adelete(name, key)
    assert store.search(()) == []


@in_event_loop
async def test_an_outage_of_the_handler_moves_no_item():
    def fails_for_the_short_name(_user, _is_write, namespace):
        if namespace == ("notes",):
            raise ConnectionError
        return True

    with pytest.raises(ConnectionError):
        await view(InMemoryStore(), "1", fails_for_the_short_name).aput(("1", "notes"), "a", {})
