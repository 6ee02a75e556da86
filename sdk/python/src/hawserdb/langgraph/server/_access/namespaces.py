# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Gives a namespace one meaning if the store's handler adds a prefix.

A namespace that already begins with the prefix does not get it again. Releases up to 0.5.0 repeated
the prefix for clients, so an operation on such a namespace also covers that *former* place.
"""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterable, Sequence
from typing import Any

from langgraph.store.base import BaseStore, GetOp, ListNamespacesOp, Op, PutOp, Result, SearchOp

Namespace = tuple[str, ...]


def ends_with(namespace: Namespace, end: Namespace) -> bool:
    """Report whether the last labels of a namespace equal ``end``."""
    return len(namespace) >= len(end) and namespace[len(namespace) - len(end) :] == end


def repeated_prefix(actual: Namespace, given: Namespace) -> Namespace:
    """Return the prefix that a handler has added to ``given``, if ``given`` begins with it."""
    prefix = actual[: len(actual) - len(given)]
    return prefix if ends_with(actual, given) and given[: len(prefix)] == prefix else ()


class BothPlaces:
    """A batch of operations, each with the prefix of its former place or an empty prefix."""

    def __init__(self, ops: Iterable[tuple[Op, Namespace]]) -> None:
        self._groups = [(op, _split(op, prefix) if prefix else [op]) for op, prefix in ops]
        self.ops = [part for _, parts in self._groups for part in parts]
        """The operations to execute."""

    def results(self, results: Sequence[Result]) -> list[Result]:
        """Return one result for each original operation, from the results of ``ops``."""
        rest = iter(results)
        return [_merge(op, list(itertools.islice(rest, len(parts)))) for op, parts in self._groups]


def _split(op: Op, prefix: Namespace) -> list[Op]:
    if isinstance(op, GetOp):
        return [op, op._replace(namespace=prefix + op.namespace)]
    if isinstance(op, PutOp):
        return [op, PutOp(prefix + op.namespace, op.key, None)]
    page: Any = {"offset": 0, "limit": op.offset + op.limit}
    if isinstance(op, SearchOp):
        former = prefix + op.namespace_prefix
        if former[: len(op.namespace_prefix)] == op.namespace_prefix:  # the search covers both
            return [op]
        return [op._replace(**page), op._replace(namespace_prefix=former, **page)]
    conditions = tuple(
        each._replace(path=(*prefix, *each.path)) if each.match_type == "prefix" else each
        for each in op.match_conditions or ()
    )
    return [op._replace(**page), op._replace(match_conditions=conditions, **page)]


def _merge(op: Op, results: list[Any]) -> Any:
    if len(results) == 1 or isinstance(op, PutOp):
        return results[0]
    if isinstance(op, GetOp):
        return max(filter(None, results), key=lambda item: item.updated_at, default=None)
    found = [*results[0], *results[1]]
    if isinstance(op, ListNamespacesOp):
        found = sorted(set(found))
    else:
        found.sort(key=lambda item: math.inf if item.score is None else -item.score)
    return found[op.offset : op.offset + op.limit]


class WithFormerPlace(BaseStore):
    """A view of a store for namespaces that begin with the prefix of the store's handler."""

    supports_ttl = True

    def __init__(self, store: BaseStore, prefix: Namespace) -> None:
        self._store, self._prefix = store, prefix
        self.ttl_config = store.ttl_config

    def batch(self, ops: Iterable[Op]) -> list[Result]:
        """Execute operations."""
        both = BothPlaces((op, self._prefix) for op in ops)
        return both.results(self._store.batch(both.ops))

    async def abatch(self, ops: Iterable[Op]) -> list[Result]:
        """Async version of :meth:`batch`."""
        both = BothPlaces((op, self._prefix) for op in ops)
        return both.results(await self._store.abatch(both.ops))
