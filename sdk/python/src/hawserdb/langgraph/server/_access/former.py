# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reaches the items that are stored below a doubled prefix.

Old items have the prefix of the store's handler twice, if their client's namespace already began
with it. That doubled namespace is the *former place* of the items.
"""

from __future__ import annotations

import itertools
import math
import sys
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from langgraph.store.base import (
    BaseStore,
    GetOp,
    ListNamespacesOp,
    MatchCondition,
    Op,
    PutOp,
    Result,
    SearchOp,
)

Namespace = tuple[str, ...]


class FormerPlace(NamedTuple):
    """The former place of a namespace, which is ``prefix`` followed by that namespace."""

    prefix: Namespace
    outdated: frozenset[tuple[Namespace, str]] = frozenset()
    """The namespace and the key of each item that has a newer version in the other place."""


async def has_items(store: BaseStore, namespace: Namespace) -> bool:
    """Report whether a store has an item in or below a namespace."""
    listing = ListNamespacesOp((MatchCondition("prefix", namespace),), limit=1)
    try:
        [found] = await store.abatch([listing])
    except ValueError:  # the operation itself reports an invalid namespace
        return False
    return bool(found)


async def for_search(store: BaseStore, prefix: Namespace, namespace: Namespace) -> FormerPlace:
    """Return the former place of a namespace, with the items that a search must omit."""
    items = await store.asearch(prefix + namespace, limit=sys.maxsize, refresh_ttl=False)
    gets = [GetOp(item.namespace[len(prefix) :], item.key, refresh_ttl=False) for item in items]
    twins: list[Any] = await store.abatch(gets)
    pairs = (pair for pair in zip(items, twins, strict=True) if pair[1])
    older = (min(pair, key=lambda item: item.updated_at) for pair in pairs)
    return FormerPlace(prefix, frozenset((item.namespace, item.key) for item in older))


class BothPlaces:
    """A batch of operations, each with the former place that it also covers, or None."""

    def __init__(self, ops: Iterable[tuple[Op, FormerPlace | None]]) -> None:
        self._groups = [(op, former, _split(op, former) if former else [op]) for op, former in ops]
        self.ops = [part for _, _, parts in self._groups for part in parts]
        """The operations to execute."""

    def results(self, results: Sequence[Result]) -> list[Result]:
        """Return one result for each original operation, from the results of ``ops``."""
        rest = iter(results)
        return [
            _merge(op, former, list(itertools.islice(rest, len(parts))))
            for op, former, parts in self._groups
        ]


def _split(op: Op, former: FormerPlace) -> list[Op]:
    prefix = former.prefix
    if isinstance(op, GetOp):
        return [op, op._replace(namespace=prefix + op.namespace)]
    if isinstance(op, PutOp):
        return [op, PutOp(prefix + op.namespace, op.key, None)]
    page: Any = {"offset": 0, "limit": op.offset + op.limit + len(former.outdated)}
    if isinstance(op, SearchOp):
        doubled = prefix + op.namespace_prefix
        if doubled[: len(op.namespace_prefix)] == op.namespace_prefix:  # the search covers both
            return [op._replace(**page)]
        return [op._replace(**page), op._replace(namespace_prefix=doubled, **page)]
    conditions = tuple(
        each._replace(path=(*prefix, *each.path)) if each.match_type == "prefix" else each
        for each in op.match_conditions or ()
    )
    return [op._replace(**page), op._replace(match_conditions=conditions, **page)]


def _merge(op: Op, former: FormerPlace | None, results: list[Any]) -> Any:
    if not former or isinstance(op, PutOp):
        return results[0]
    if isinstance(op, GetOp):
        return max(filter(None, results), key=lambda item: item.updated_at, default=None)
    found = list(itertools.chain(*results))
    if isinstance(op, ListNamespacesOp):
        found = sorted(set(found))
    else:
        found = [item for item in found if (item.namespace, item.key) not in former.outdated]
        found.sort(key=lambda item: math.inf if item.score is None else -item.score)
    return found[op.offset : op.offset + op.limit]


class WithFormerPlace(BaseStore):
    """A view of a store whose operations also cover a former place."""

    supports_ttl = True

    def __init__(self, store: BaseStore, former: FormerPlace) -> None:
        self._store, self._former = store, former
        self.ttl_config = store.ttl_config

    def batch(self, ops: Iterable[Op]) -> list[Result]:
        """Execute operations."""
        both = BothPlaces((op, self._former) for op in ops)
        return both.results(self._store.batch(both.ops))

    async def abatch(self, ops: Iterable[Op]) -> list[Result]:
        """Async version of :meth:`batch`."""
        both = BothPlaces((op, self._former) for op in ops)
        return both.results(await self._store.abatch(both.ops))
