# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""LangGraph's own tests of its stores, from the source of the installed releases, with HawserStore in their place."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import inspect
import itertools
import sys
import types
import uuid
from collections.abc import Iterator
from typing import Any
from unittest import mock

import pytest
from upstream import source

from hawserdb import testing
from hawserdb.langgraph import HawserStore

# These tests take embeddings, but never search by meaning.
NEED_NO_EMBEDDINGS = ("test_basic_store_operations", "test_list_namespaces_operations", "test_search_items")
# These tests hold SqliteStore to rules that InMemoryStore does not have: which keys a filter may have, and dots in them.
RULES_OF_SQLITE = ("test_sql_injection_vulnerability", "test_filter_keys_with_hyphens_and_digits")


def is_for_sqlite(test: Any, case: dict[str, Any]) -> bool:
    """Report whether a case must fail. SqliteStore also joins namespaces with dots, so its batch refuses a dot."""
    has_dot = test.__name__ == "test_batch_rejects_invalid_namespace_labels" and case["namespace"] == ("foo.bar",)
    return has_dot or test.__name__ in RULES_OF_SQLITE


def cases(suite: dict[str, Any]) -> Iterator[tuple[Any, dict[str, Any]]]:
    """Yield the tests of a module, each with all arguments with which pytest would call it."""
    tests = [test for name, test in suite.items() if name.startswith("test_")]
    for name, kind in suite.items():
        if name.startswith("Test"):
            tests += [getattr(kind(), method) for method in vars(kind) if method.startswith("test_")]
    for test in tests:
        marks = getattr(test, "pytestmark", [])
        assert all(mark.name == "parametrize" for mark in marks)
        for values in itertools.product(*(mark.args[1] for mark in marks)):
            yield test, {mark.args[0]: value for mark, value in zip(marks, values, strict=True)}


def call(test: Any, case: dict[str, Any], store: type[HawserStore]) -> None:
    """Run a test with the fixtures that it needs."""
    needs = inspect.signature(test).parameters
    with contextlib.ExitStack() as stack:

        def spy(kind: type, method: str) -> Any:
            return stack.enter_context(mock.patch.object(kind, method, autospec=True, side_effect=getattr(kind, method)))

        fixtures = {"store": store, "fake_embeddings": object, "mocker": lambda: types.SimpleNamespace(spy=spy, stub=mock.Mock)}
        result = test(**case, **{name: make() for name, make in fixtures.items() if name in needs})
        if inspect.iscoroutine(result):
            asyncio.run(result)


def run(hawser: testing.Server, package: str, theirs: str) -> collections.Counter[str]:
    """Run the tests of a package's store, and count the cases by what became of them."""
    counts: collections.Counter[str] = collections.Counter()
    stores: list[HawserStore] = []

    class Store(HawserStore):
        MIGRATIONS = ()

        def __init__(self) -> None:
            super().__init__(hawser, prefix=f"suite-{uuid.uuid4()}")
            stores.append(self)

        @classmethod
        def from_conn_string(cls, _: str) -> Any:
            return contextlib.nullcontext(cls())

        def setup(self) -> None:
            pass

    file, suite = source(package) / "tests/test_store.py", dict[str, Any](__name__="suite")
    exec(compile(file.read_text(), file, "exec"), suite)
    suite.update({theirs: Store, "create_vector_store": lambda *_, **__: Store.from_conn_string("")})
    for test, case in cases(suite):
        stores.clear()
        if "fake_embeddings" in inspect.signature(test).parameters and test.__name__ not in NEED_NO_EMBEDDINGS:
            counts["need embeddings"] += 1
        elif is_for_sqlite(test, case):
            with pytest.raises((AssertionError, pytest.fail.Exception)):
                call(test, case, Store)
            counts["are for SQLite"] += 1
        else:
            call(test, case, Store)
            counts["passed" if stores else "use no store"] += 1
    return counts


@pytest.mark.filterwarnings("ignore:HawserStore has no search by meaning")
def test_passes_the_tests_of_the_store_in_memory(hawser: testing.Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "pytest_mock", types.SimpleNamespace(MockerFixture=None))
    monkeypatch.setitem(sys.modules, "tests.embed_test_utils", types.SimpleNamespace(CharacterEmbeddings=None))
    counts = run(hawser, "langgraph-checkpoint", "InMemoryStore")
    assert counts["passed"] == 73, counts
    assert counts["need embeddings"] == 13, counts


@pytest.mark.filterwarnings("ignore:HawserStore has no search by meaning")
def test_passes_the_tests_of_the_store_for_sqlite(hawser: testing.Server) -> None:
    counts = run(hawser, "langgraph-checkpoint-sqlite", "SqliteStore")
    assert counts["passed"] == 34, counts
    assert (counts["need embeddings"], counts["are for SQLite"]) == (21, 8), counts
