# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The memory that threads share."""

from __future__ import annotations

import copy
import datetime
import hashlib
import json
import math
import threading
import warnings
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from langgraph.store.base import (
    BaseStore,
    GetOp,
    InvalidNamespaceError,
    Item,
    ListNamespacesOp,
    MatchCondition,
    Op,
    PutOp,
    Result,
    SearchItem,
    SearchOp,
)

from .._label import labels_of, text_in
from .._recent import Recent
from .._segment import savable, segment_of, text_of
from .._state import encode
from ..agent import Agent, Unchanged
from ..aio import _call
from ..client import Hawser, client_of
from ..errors import Conflict, Invalid, NotFound
from ..several import load_all
from .line import MOST_CONFLICTS

BATCH = 100  # namespaces that are read together
LONGEST, LONGEST_STEM = 512, 400  # bytes of an agent's name, and of its part before a hash
HASHED = "%-"  # begins the last segment of a name that cannot spell its namespace; segment_of makes it of no text
PATH = "namespace"  # the labels that spell such a namespace


class Shelf:
    """The items of one namespace: the state of one agent."""

    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._agent._is_frequent = True
        self.size = 0
        """Bytes of the items."""
        self._items: dict[str, Any] = {}  # of the version that the handle is at
        self._turn = threading.RLock()

    def read(self) -> dict[str, Any]:
        """Return all items by their keys. They are not to be changed."""
        with self._turn:
            try:
                self._items, self.size = self._agent._load(lambda s, _: (json.loads(s), len(s)), unless=self._agent.head)
            except Unchanged:
                pass
            except NotFound:
                self._items = {}
            return self._items

    def write(self, values: Mapping[str, Any], labels: Mapping[str, str]) -> None:
        """Set and remove items, whoever else does so meanwhile."""
        values = json.loads(encode(_tame(values))[0])  # nobody else has it, and all of it is JSON
        with self._turn:
            for attempt in range(MOST_CONFLICTS):
                items = dict(self.read())
                now = datetime.datetime.now(datetime.timezone.utc).isoformat()
                for key, value in values.items():
                    old = items.pop(key, None)  # the newest stand last, so that a delta is short
                    if value is not None:
                        items[key] = {"value": value, "created_at": old["created_at"] if old else now, "updated_at": now}
                try:
                    if items:
                        self.size = self._agent.save(items, labels=labels).size
                    elif self._agent.head:
                        self._agent.delete()
                except (Conflict, NotFound):
                    if attempt == MOST_CONFLICTS - 1:
                        raise
                else:
                    self._items = items
                    return


class HawserStore(BaseStore):
    """Keeps the memory of LangGraph in Hawser, for sync and async graphs.

    A namespace is an agent: the items of ``("users", "42")`` are the state of
    ``langgraph-store/users/42``, as JSON. It is for up to some 10,000 items in a namespace.
    There is no search by meaning: a ``query`` or an ``index`` has no effect, and causes a warning.
    """

    def __init__(self, hawser: Hawser | None = None, *, prefix: str = "langgraph-store") -> None:
        if not prefix:
            raise Invalid('the prefix is empty: name one, such as "langgraph-store"')
        self.hawser = client_of(hawser)
        self._prefix = prefix
        self._shelves = Recent(lambda name: Shelf(self.hawser.agent(name)))

    def _name(self, namespace: tuple[str, ...]) -> str:
        """Return the name of a namespace's agent. It ends in a hash if it would be too long."""
        name = "/".join([self._prefix, *_segments(namespace)])
        if len(name.encode()) <= LONGEST and len((name := savable(self.hawser, name)).encode()) <= LONGEST:
            return name
        return f"{self._stem(namespace[:-1])}/{HASHED}{hashlib.sha256(_path(namespace).encode()).hexdigest()}"

    def _stem(self, namespace: tuple[str, ...]) -> str:
        """Return a name for as many parts of a namespace as leave room for a hash."""
        name = self._prefix
        for segment in _segments(namespace):
            if len(f"{name}/{segment}".encode()) > LONGEST_STEM:
                break
            name += "/" + segment
        return name

    def batch(self, ops: Iterable[Op]) -> list[Result]:
        """Do what LangGraph asks for: first all that reads, then all that writes, one save for each namespace."""
        results: list[Result] = []
        puts: dict[str, tuple[tuple[str, ...], dict[str, Any]]] = {}  # by name: a bad namespace fails before any write
        for op in ops:
            if isinstance(op, GetOp):
                found = self._shelves[self._name(op.namespace)].read().get(_tame(op.key))
                results.append(_item(Item, op.namespace, op.key, found) if found else None)
            elif isinstance(op, SearchOp):
                results.append(self._search(op))
            elif isinstance(op, ListNamespacesOp):
                results.append(self._list(op))
            elif isinstance(op, PutOp):
                if op.ttl is not None:
                    raise NotImplementedError("HawserStore has no TTL for items: leave out ttl")
                if op.index:
                    _warn("put() ignores index")
                puts.setdefault(self._name(op.namespace), (op.namespace, {}))[1][op.key] = op.value
                results.append(None)
            else:
                raise TypeError(f"the store knows no operation {type(op).__name__}")
        for name, (namespace, values) in puts.items():
            labels: dict[str, str] = {}
            if f"/{HASHED}" in name[len(self._prefix) :] and not (labels := labels_of(PATH, _path(namespace))):
                raise InvalidNamespaceError("the namespace has more than 4,096 bytes when it is percent-encoded: shorten it")
            self._shelves[name].write(values, labels)
        return results

    async def abatch(self, ops: Iterable[Op]) -> list[Result]:
        """Do what :meth:`batch` does."""
        return await _call(self.batch, list(ops))

    def _namespaces(self, prefix: tuple[str, ...] = ()) -> dict[str, tuple[str, ...]]:
        """Return the namespaces below a prefix that have items, by the names of their agents."""
        found, wanted = {}, tuple(_tame(prefix))
        for agent in self.hawser.agents(self._stem(prefix[:-1] if _path(prefix).endswith(" ") else prefix)):
            if agent.version:
                path = text_in(agent.version.labels, PATH) or agent.name[len(self._prefix) + 1 :]
                found[agent.name] = tuple(map(text_of, path.split("/"))) if path else ()
        return {name: namespace for name, namespace in found.items() if namespace[: len(prefix)] == wanted}

    def _search(self, op: SearchOp) -> list[SearchItem]:
        """Return the items below a prefix that match, the newest first."""
        if op.query:
            _warn("search() ignores the query, and returns the newest items that match the filter")
        names = self._namespaces(op.namespace_prefix)
        wanted = [(name, 0) for name in names]
        found = [
            (item["updated_at"], names[name], key, item)
            for i in range(0, len(wanted), BATCH)
            for name, _, state in load_all(self.hawser, wanted[i : i + BATCH])
            for key, item in json.loads(state).items()
            if _matches(item["value"], op.filter or {})
        ]
        found.sort(key=lambda entry: entry[0], reverse=True)
        return [_item(SearchItem, namespace, key, item) for _, namespace, key, item in found[op.offset : op.offset + op.limit]]

    def _list(self, op: ListNamespacesOp) -> list[tuple[str, ...]]:
        """Return the namespaces that match, cut to a depth."""
        conditions = op.match_conditions or ()
        for condition in conditions:
            _segments(condition.path)
        every = self._namespaces().values()
        found = {namespace[: op.max_depth] for namespace in every if all(_fits(c, namespace) for c in conditions)}
        return sorted(found)[op.offset : op.offset + op.limit]


def _warn(what: str) -> None:
    warnings.warn(f"HawserStore has no search by meaning: {what}", stacklevel=2)


def _segments(namespace: tuple[str, ...]) -> list[str]:
    """Return the parts of a namespace as segments of a name. An empty part would name the namespace above it."""
    if isinstance(namespace, str) or not all(isinstance(part, str) and part for part in namespace):
        raise InvalidNamespaceError(f"a namespace is a tuple of texts that are not empty, not {namespace!r}")
    return [segment_of(_tame(part)) for part in namespace]


def _path(namespace: tuple[str, ...]) -> str:
    return "/".join(_segments(namespace))


def _tame(value: Any) -> Any:
    """Return a value that JSON can hold: NaN becomes None, and half of a character U+FFFD."""
    if isinstance(value, str):
        return value if value.isascii() else value.encode("utf-16", "surrogatepass").decode("utf-16", "replace")
    if isinstance(value, Mapping):
        return {_key(key): _tame(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [_tame(item) for item in value]
    return None if isinstance(value, float) and not math.isfinite(value) else value


def _key(key: Any) -> Any:
    """Return a key as text if it is a number, a truth value or None, as the json module does."""
    return json.dumps(key) if key is None or isinstance(key, (int, float)) else _tame(key)


def _item(kind: Callable[..., Any], namespace: tuple[str, ...], key: str, found: Mapping[str, Any]) -> Any:
    return kind(namespace=namespace, key=key, **copy.deepcopy(found))


def _fits(condition: MatchCondition, namespace: tuple[str, ...]) -> bool:
    """Report whether a namespace begins or ends as it should. ``*`` stands for any part."""
    path = _tame(condition.path)
    part = namespace[: len(path)] if condition.match_type == "prefix" else namespace[max(len(namespace) - len(path), 0) :]
    return len(part) == len(path) and all(wanted in ("*", found) for wanted, found in zip(path, part, strict=True))


_OPERATORS: dict[str, Callable[[Any, Any], bool]] = {
    "$eq": lambda value, other: value == other,
    "$ne": lambda value, other: value != other,
    "$gt": lambda value, other: value > other,
    "$gte": lambda value, other: value >= other,
    "$lt": lambda value, other: value < other,
    "$lte": lambda value, other: value <= other,
}


def _matches(value: Any, wanted: Any) -> bool:
    """Report whether a value is as a filter wants it: equal, in the parts that it names, or compared by operators."""
    if not isinstance(wanted, Mapping):
        return bool(value == wanted)
    if not any(key.startswith("$") for key in wanted):
        return isinstance(value, Mapping) and all(_matches(value.get(key), other) for key, other in wanted.items())
    unknown = wanted.keys() - _OPERATORS.keys()
    if unknown:
        raise ValueError(f"the filter has an unknown operator {min(unknown)}; there are {', '.join(_OPERATORS)}")
    try:
        return all(_OPERATORS[key](value, other) for key, other in wanted.items())
    except TypeError:  # text and numbers have no order
        return False
