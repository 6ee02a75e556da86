# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import concurrent.futures
import itertools
import math
import random
from typing import Any

import aged
import pytest
from langgraph.store.base import (
    BaseStore,
    GetOp,
    InvalidNamespaceError,
    ListNamespacesOp,
    PutOp,
    SearchOp,
)
from langgraph.store.memory import InMemoryStore

from hawserdb import Invalid, testing
from hawserdb.langgraph import HawserStore

prefixes = (f"store-{n}/below" for n in itertools.count())


@pytest.fixture
def store(hawser: testing.Server) -> HawserStore:
    """A store that has no items."""
    return HawserStore(hawser, prefix=next(prefixes))


USERS = [
    ("users", "42"),
    ("users", "anna", "notes"),
    ("users", "a/b", "notes"),
    ("Größe / %2F", "a b"),
    ("users",),
]


def use(store: BaseStore) -> list[Any]:
    """Use all operations of a store, and return the observable results."""
    found: list[Any] = []

    def tell(items: Any) -> None:
        found.append(sorted((item.namespace, item.key, item.value) for item in items if item))

    for number, namespace in enumerate(USERS):
        store.put(
            namespace, "a", {"n": number, "tags": ["x"], "who": {"name": "anna", "age": number}}
        )
        store.put(namespace, "b/ü", {"n": 10 * number, "text": "x"})
    store.put(("users",), "a", {"n": 99})
    store.delete(("users", "42"), "b/ü")
    store.delete(("users", "42"), "missing")
    tell([store.get(namespace, key) for namespace in USERS for key in ("a", "b/ü", "missing")])
    for prefix in ((), ("users",), ("users", "anna"), ("user",), ("missing",)):
        tell(store.search(prefix, limit=100))
    wanted = [
        {"n": 1},
        {"n": {"$gte": 2, "$lt": 30}},
        {"n": {"$ne": 99}},
        {"who": {"name": "anna"}},
        {"tags": ["x"]},
        {"missing": 1},
    ]
    for filters in wanted:
        tell(store.search((), filter=filters, limit=100))
    found.append(store.list_namespaces())
    found.append(store.list_namespaces(prefix=("users", "*"), suffix=("notes",)))
    found.append(store.list_namespaces(max_depth=1, limit=1, offset=1))
    return found


def test_tells_what_the_store_in_memory_tells(store: HawserStore) -> None:
    for mine, reference in zip(use(store), use(InMemoryStore()), strict=True):
        assert mine == reference


def test_the_newest_come_first(store: HawserStore) -> None:
    for number in range(5):
        store.put(("n", str(number % 2)), str(number), {"n": number})
    store.put(("n", "0"), "2", {"n": 2})
    assert [item.key for item in store.search(("n",))] == ["2", "4", "3", "1", "0"]
    assert [item.key for item in store.search(("n",), limit=2, offset=1)] == ["4", "3"]
    item = store.get(("n", "0"), "2")
    assert item is not None
    assert item.created_at < item.updated_at


def test_who_changes_an_item_that_it_got_changes_no_other(store: HawserStore) -> None:
    store.put(("n",), "a", {"list": []})
    for _ in range(2):
        item = store.get(("n",), "a")
        assert item is not None
        assert item.value == {"list": []}
        item.value["list"].append(1)


def test_a_namespace_without_items_is_none(store: HawserStore) -> None:
    store.put(("n",), "a", {})
    store.delete(("n",), "a")
    assert store.list_namespaces() == []
    store.put(("n",), "b", {"n": 1})
    assert [item.key for item in store.search(("n",))] == ["b"]


def test_two_processes_write_to_one_namespace(store: HawserStore, hawser: testing.Server) -> None:
    other = HawserStore(hawser, prefix=store._prefix)

    def write(store: HawserStore, who: str) -> None:
        for number in range(30):
            store.put(("n",), f"{who}{number}", {"n": number})

    with concurrent.futures.ThreadPoolExecutor() as pool:
        for done in [pool.submit(write, store, "a"), pool.submit(write, other, "b")]:
            done.result()
    assert len(store.search(("n",), limit=100)) == 60


def test_says_what_it_cannot_do(store: HawserStore) -> None:
    with pytest.warns(UserWarning, match="ignores index"):
        store.put(("n",), "a", {"text": "rope"}, index=["text"])
    with pytest.warns(UserWarning, match="ignores the query"):
        assert [item.key for item in store.search(("n",), query="knot")] == ["a"]
    for ttl in (-1, math.nan, math.inf, "5"):
        with pytest.raises(Invalid, match="ttl must be a non-negative number of minutes"):
            store.batch([PutOp(("n",), "b", {}), PutOp(("m",), "b", {}, ttl=ttl)])  # type: ignore[arg-type]
    assert store.get(("n",), "b") is None
    with pytest.raises(InvalidNamespaceError):
        store.batch([SearchOp(("",))])


def test_takes_namespaces_that_are_no_names(store: HawserStore, hawser: testing.Server) -> None:
    long = "订单" * 40
    namespaces = sorted(
        [
            ("u", "Anna"),
            ("u", "Anna "),
            ("u", "Anna ", "notes"),
            ("u", long),
            ("u", long, "a"),
            (long, long),
        ]
    )
    for namespace in namespaces:
        store.put(namespace, "key", {"of": list(namespace)})
    other = HawserStore(hawser, prefix=store._prefix)
    assert other.list_namespaces() == namespaces
    for prefix in [(), ("u",), (long,), *namespaces]:
        found = sorted((item.namespace, item.value["of"]) for item in other.search(prefix))
        assert found == [
            (namespace, list(namespace))
            for namespace in namespaces
            if namespace[: len(prefix)] == prefix
        ]
    for namespace in namespaces:
        other.delete(namespace, "key")
    assert store.list_namespaces() == []


def test_takes_values_that_json_lacks(store: HawserStore) -> None:
    namespace = ("cut \ud83d",)
    store.put(
        namespace,
        "cut \ud83d",
        {"score": float("nan"), "text": ["cut \ud83d"], "by year": {2026: 1, 0.5: 2, None: 3}},
    )
    item = store.get(namespace, "cut \ud83d")
    assert item is not None
    assert item.value == {
        "score": None,
        "text": ["cut \ufffd"],
        "by year": {"2026": 1, "0.5": 2, "null": 3},
    }
    searched = [found.namespace for found in store.search(namespace)]
    assert searched == store.list_namespaces(prefix=namespace) == [("cut \ufffd",)]


def test_a_batch_reads_before_it_writes(store: HawserStore) -> None:
    async def run() -> None:
        await store.aput(("n",), "a", {"n": 1})
        operations = [
            PutOp(("n",), "a", {"n": 2}),
            GetOp(("n",), "a"),
            PutOp(("n",), "a", {"n": 3}),
            SearchOp(("n",)),
            ListNamespacesOp(),
        ]
        _, got, _, searched, listed = await store.abatch(operations)
        assert got.value == {"n": 1}  # type: ignore[union-attr]
        assert [item.value for item in searched] == [{"n": 1}]  # type: ignore[union-attr]
        assert listed == [("n",)]
        assert (await store.aget(("n",), "a")).value == {"n": 3}  # type: ignore[union-attr]

    asyncio.run(run())


def embed(texts: Any) -> list[list[float]]:
    """Return vectors of any length that depend only on their texts."""
    return [[3 * numbers.random() - 1 for _ in range(384)] for numbers in map(random.Random, texts)]


def langgraph_warns() -> pytest.WarningsRecorder:
    """Expect the deprecated call with which LangGraph inspects an embedding function."""
    return pytest.warns(DeprecationWarning, match="asyncio.iscoroutinefunction")


def test_finds_by_meaning_what_the_store_in_memory_finds(store: HawserStore) -> None:
    """One namespace is large enough to be cached; another process changes it between searches."""
    index: Any = {"embed": embed, "dims": 384, "fields": ["title", "parts[*]"]}
    with langgraph_warns():
        writer, reader = (
            HawserStore(store.hawser, prefix=store._prefix, index=index) for _ in range(2)
        )
        reference = InMemoryStore(index=index)
    for turn in range(2):
        values = [
            {"title": f"title {n} {turn}", "parts": [f"a {n}", f"b {n}"], "even": n % 2 == 0}
            for n in range(20)
        ]
        for one in (writer, reference):
            one.batch(
                [
                    PutOp(("docs", "large" if n > 2 else "small"), str(n), value)
                    for n, value in enumerate(values)
                ]
            )
            one.put(("docs", "small"), "hidden", {"title": "a 7"}, index=False)
            one.put(("docs", "small"), "other", {"title": "a 7", "text": "knot"}, index=["text"])
            one.delete(("docs", "large"), str(10 + turn))
        for query, more in itertools.product(
            ("a 7", "knot", "title 4 0"), ({"limit": 99}, {"offset": 2}, {"filter": {"even": True}})
        ):
            mine, theirs = (
                one.search(("docs",), query=query, **more) for one in (reader, reference)
            )
            assert [(item.key, item.value) for item in mine] == [
                (item.key, item.value) for item in theirs
            ]
            assert [item.score for item in mine] == pytest.approx(
                [item.score for item in theirs], abs=1e-6
            )


def test_tells_of_embeddings_that_do_not_fit(store: HawserStore) -> None:
    def with_model(model: Any) -> HawserStore:
        index: Any = {"embed": model, "dims": 2}
        with langgraph_warns():
            return HawserStore(store.hawser, prefix=store._prefix, index=index)

    with pytest.raises(Invalid, match="0 vectors for 1 texts"):
        with_model(lambda _: []).put(("n",), "a", {})
    with pytest.raises(Invalid, match="NaN"):
        with_model(lambda _: [[math.nan, 1]]).put(("n",), "a", {})
    with pytest.raises(Invalid, match="empty"):
        with_model(lambda _: [[]]).put(("n",), "a", {})
    with_model(embed).put(("n",), "old", {})
    zeros = with_model(lambda _: [[0, 0]])
    zeros.put(("n",), "new", {})
    zeros.put(("n",), "plain", {"is_plain": True}, index=False)
    with pytest.raises(Invalid, match=r"cannot rank the item 'old' in \('n',\)"):
        zeros.search(("n",), query="knot")
    assert len(zeros.search(("n",), query="knot", filter={"is_plain": True})) == 1

    for item in zeros.search(("n",)):
        zeros.put(item.namespace, item.key, item.value, index=False if item.value else None)
    scores = {item.key: item.score for item in zeros.search(("n",), query="knot")}
    assert scores == {"new": 0, "old": 0, "plain": None}


@pytest.mark.parametrize("minutes", [-1, math.inf, math.nan, "5"])
def test_the_sweeper_refuses_what_is_no_interval(store: HawserStore, minutes: Any) -> None:
    with pytest.raises(Invalid, match="sweep_interval_minutes"):
        store.start_ttl_sweeper(minutes)


def test_expired_items_are_not_shown_and_few_reads_save(
    store: HawserStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = [1e9]
    store.hawser._clock.recent()  # a sweep needs a node's report of the time
    monkeypatch.setattr(store, "_clock", lambda: clock[0])
    long = ("订单" * 40,)  # this long name is stored only in labels, which each save must keep
    store.put(long, "read", {}, ttl=10)
    store.put(long, "left", {}, ttl=10)
    store.put(("short",), "left", {}, ttl=10)
    store.put(("for ever",), "kept", {})
    clock[0] += 590
    for _ in range(5):
        clock[0] += 1
        assert store.get(long, "read")
        assert store.get(long, "left", refresh_ttl=False)
    assert store.hawser.agent(store._name(long)).show().head == aged.version(3)
    clock[0] += 599
    assert store.get(long, "left") is None
    assert [item.key for item in store.search((), refresh_ttl=False)] == ["kept", "read"]
    assert store.list_namespaces() == [("for ever",), long]
    short = store.hawser.agent(store._name(("short",)))
    short.save(short.load())  # without labels, as TypeScript's 0.4.0 saves
    assert (store.sweep_ttl(), store.sweep_ttl()) == (2, 0)
    assert store.list_namespaces() == [("for ever",), long]


def test_filters_accept_other_forms_of_a_value(store):
    store.put(
        ("orders",),
        "17",
        {
            "tags": ("new", "paid"),
            "count": 5,
            "price": "9.5",
            "day": "2026-12-20",
            "by": {1: [{"a": 1, "b": 2}]},
        },
    )
    matching = [
        {"tags": ("new", "paid")},
        {"tags": {"$eq": ("new", "paid")}},
        {"count": {"$gte": "3"}},
        {"price": {"$lt": 10}},
        {"price": {"$lt": "10"}},
        {"day": {"$gt": "2026-12-03"}},
        {"by": {1: [{"a": 1}]}},
    ]
    others = [
        {"tags": ("new",)},
        {"count": {"$gt": "5"}},
        {"day": {"$gt": 3}},
        {"missing": {"$lt": 3}},
    ]
    assert [
        wanted for wanted in matching + others if store.search(("orders",), filter=wanted)
    ] == matching


def test_a_list_reads_only_the_namespaces_below_its_prefix(store, monkeypatch):
    for user in "abc":
        store.put(("users", user, "notes"), "key", {})
    listed, agents = [], store.hawser.agents
    monkeypatch.setattr(
        store.hawser,
        "agents",
        lambda prefix: (listed.append(agent) or agent for agent in agents(prefix)),
    )
    assert store.list_namespaces(prefix=("users", "b", "*")) == [("users", "b", "notes")]
    assert len(listed) == 1
