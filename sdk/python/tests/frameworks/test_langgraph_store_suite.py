# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""LangGraph's own tests of its stores, with HawserStore in their place.

The tests come from the source of the installed releases.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import inspect
import itertools
import runpy
import sys
import time
import types
import uuid
from collections.abc import Iterator
from typing import Any
from unittest import mock

import pytest
from outages import check_in_outages
from upstream import source
from wait import until

from hawserdb import Hawser, testing
from hawserdb._transport.clock import ClusterClock
from hawserdb.langgraph import HawserStore

pytestmark = pytest.mark.filterwarnings("ignore:HawserStore does not support semantic search")

# These tests hold SqliteStore to rules that InMemoryStore does not have: which keys a filter may
# have, dots in them, tables.
RULES_OF_SQLITE = (
    "test_sql_injection_vulnerability",
    "test_filter_keys_with_hyphens_and_digits",
    "test_vector_store_initialization",
)


def is_for_sqlite(test: Any, case: dict[str, Any]) -> bool:
    """Report whether a case must fail.

    SqliteStore also joins namespaces with dots, so its batch refuses a dot. Its batch also refuses
    to search for a NUL, which InMemoryStore accepts.
    """
    has_dot = test.__name__ == "test_batch_rejects_invalid_namespace_labels" and case[
        "namespace"
    ] == ("foo.bar",)
    has_nul = test.__name__ == "test_search_rejects_nul_namespace_prefix" and case["batched"]
    return has_dot or has_nul or test.__name__ in RULES_OF_SQLITE


def cases(suite: dict[str, Any]) -> Iterator[tuple[Any, dict[str, Any]]]:
    """Yield the tests of a module, each with all arguments with which pytest would call it."""
    tests = [test for name, test in suite.items() if name.startswith("test_")]
    for name, kind in suite.items():
        if name.startswith("Test"):
            tests += [
                getattr(kind(), method) for method in vars(kind) if method.startswith("test_")
            ]
    for test in tests:
        marks = [
            mark
            for mark in getattr(test, "pytestmark", [])
            if mark.name not in ("asyncio", "flaky")
        ]
        assert all(mark.name == "parametrize" for mark in marks)
        for values in itertools.product(*(mark.args[1] for mark in marks)):
            yield test, {mark.args[0]: value for mark, value in zip(marks, values, strict=True)}


def call(test: Any, case: dict[str, Any], fixtures: dict[str, Any]) -> None:
    """Run a test with the fixtures that it needs."""
    needs = inspect.signature(test).parameters
    with contextlib.ExitStack() as stack:

        def spy(kind: type, method: str) -> Any:
            return stack.enter_context(
                mock.patch.object(kind, method, autospec=True, side_effect=getattr(kind, method))
            )

        fixtures = {**fixtures, "mocker": lambda: types.SimpleNamespace(spy=spy, stub=mock.Mock)}
        result = test(**case, **{name: make() for name, make in fixtures.items() if name in needs})
        if inspect.iscoroutine(result):
            asyncio.run(result)


def load(package: str, name: str) -> dict[str, Any]:
    """Return the globals of a package's test file."""
    file, suite = source(package) / "tests" / name, dict[str, Any](__name__="suite")
    helpers = runpy.run_path(str(source("langgraph-checkpoint") / "tests/embed_test_utils.py"))
    modules = {
        "pytest_mock": types.SimpleNamespace(MockerFixture=None),
        "tests.embed_test_utils": types.SimpleNamespace(**helpers),
    }
    with pytest.MonkeyPatch.context() as patch:
        for module, stand_in in modules.items():
            patch.setitem(sys.modules, module, stand_in)
        # Accepts the marks of LangGraph's plugins.
        patch.setattr(pytest, "mark", pytest.MarkGenerator(_ispytest=True))
        exec(compile(file.read_text(), file, "exec"), suite)
    return suite


def store_for(hawser: Hawser, stores: list[Any]) -> Any:
    """Return a class that is constructed like LangGraph's stores.

    Each instance starts empty, and is appended to ``stores``.
    """

    class Store(HawserStore):
        MIGRATIONS = ()

        def __init__(self, **settings: Any) -> None:
            super().__init__(hawser, prefix=f"suite-{uuid.uuid4()}", **settings)
            stores.append(self)

        @classmethod
        def from_conn_string(cls, _: str, **settings: Any) -> Any:
            return contextlib.nullcontext(cls(**settings))

        def setup(self) -> None:
            pass

    return Store


def run(hawser: Hawser, package: str, theirs: str) -> collections.Counter[str]:
    """Run the tests of a package's store, and count the cases by outcome."""
    counts: collections.Counter[str] = collections.Counter()
    stores: list[HawserStore] = []
    suite = load(package, "test_store.py")
    suite[theirs] = store_for(hawser, stores)
    fixtures = {
        "store": suite[theirs],
        "fake_embeddings": lambda: suite["CharacterEmbeddings"](dims=500),
    }
    for test, case in cases(suite):
        stores.clear()
        if theirs == "SqliteStore" and is_for_sqlite(test, case):
            with pytest.raises((AssertionError, AttributeError, pytest.fail.Exception)):
                call(test, case, fixtures)
            counts["are for SQLite"] += 1
        else:
            call(test, case, fixtures)
            counts["passed" if stores else "use no store"] += 1
    return counts


def check_store_in_memory(hawser: Hawser) -> None:
    counts = run(hawser, "langgraph-checkpoint", "InMemoryStore")
    assert counts["passed"] == 86, counts


def check_store_for_sqlite(hawser: Hawser) -> None:
    counts = run(hawser, "langgraph-checkpoint-sqlite", "SqliteStore")
    assert counts["passed"] == 55, counts
    assert counts["are for SQLite"] == 10, counts


def check_ttl(hawser: Hawser) -> None:
    """Run SQLite's tests of TTL with a clock that only their sleeps move.

    The store gets the defaults of SqliteStore.
    """
    clock, swept, stores = [time.time()], [0.0], list[HawserStore]()

    class Store(store_for(hawser, stores)):  # type: ignore[misc]
        def __init__(self, ttl: Any = None) -> None:
            super().__init__(
                ttl={
                    "refresh_on_read": False,
                    **(ttl or {}),
                    "omit_expired": False,
                    "sweep_interval_minutes": 0.0001,
                }
            )

        def sweep_ttl(self) -> int:
            began, count = clock[0], super().sweep_ttl()
            swept[0] = began
            return int(count)

    def sleep(seconds: float) -> None:
        clock[0] += seconds
        if stores[-1]._sweeper:
            until(lambda: swept[0] == clock[0])

    @contextlib.asynccontextmanager
    async def async_store(_: str, **settings: Any) -> Any:
        store = Store(**settings)
        awaited = ("setup", "sweep_ttl", "start_ttl_sweeper", "stop_ttl_sweeper")
        methods = {name: mock.AsyncMock(side_effect=getattr(store, name)) for name in awaited}
        yield types.SimpleNamespace(
            aput=store.aput, aget=store.aget, asearch=store.asearch, **methods
        )

    suite = load("langgraph-checkpoint-sqlite", "test_ttl.py")
    suite |= {
        "SqliteStore": Store,
        "AsyncSqliteStore": types.SimpleNamespace(from_conn_string=async_store),
    }
    suite |= {
        "time": types.SimpleNamespace(sleep=sleep),
        "asyncio": types.SimpleNamespace(sleep=mock.AsyncMock(side_effect=sleep)),
    }
    with mock.patch.multiple(ClusterClock, recent=lambda _: clock[0], is_known=True):
        for test, case in cases(suite):
            call(test, case, {"temp_db_file": str})
    assert len(stores) == 11


@pytest.mark.parametrize("check", [check_store_in_memory, check_store_for_sqlite, check_ttl])
def test_passes_the_tests_of_langgraph(hawser: testing.Server, check: Any) -> None:
    check(hawser)


def test_passes_the_tests_of_langgraph_while_leaders_are_killed() -> None:
    check_in_outages(check_store_in_memory, check_store_for_sqlite, check_ttl)
