# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The LangGraph store: long-term memory that threads share."""

from __future__ import annotations

import copy
import datetime
import functools
import hashlib
import heapq
import itertools
import json
import logging
import math
import threading
import warnings
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from typing import Any, NamedTuple, Self

from langgraph.store.base import (
    BaseStore,
    GetOp,
    IndexConfig,
    InvalidNamespaceError,
    Item,
    ListNamespacesOp,
    Op,
    PutOp,
    Result,
    SearchItem,
    SearchOp,
    TTLConfig,
)
from langgraph.store.base.embed import ensure_embeddings

from .._adapters.cache import LRUCache
from .._adapters.label import labels_of, text_in
from .._adapters.segment import savable, segment_of, text_of
from .._base.errors import HawserError, Invalid
from .._base.version import Version
from .._client.aio import _call
from .._client.client import Hawser, client_of
from .._store.several import load_all
from ._common.connection import Connection, Ready, connect
from ._common.recovery import is_expiry_paused, unless_full
from ._memory.namespace import (
    EXPIRES,
    NamespaceItems,
    Stored,
    is_expired,
    is_stale,
    may_have_expired,
)
from ._memory.vectors import Vector, pack, score, texts_of, unit
from .items import fits, matches, plain, plain_filter, sanitize

# Namespaces of up to SMALL bytes are read in batches; larger ones are cached.
BATCH, SMALL = 100, 64 << 10
MAX_NAME, MAX_STEM = 512, 400  # bytes of an agent's name, and of its part before a hash
# Prefix of the last segment of a name that cannot encode its namespace; segment_of never returns
# it.
HASHED = "%-"
PATH = "namespace"  # the labels that store such a namespace
SWEEP = 5  # minutes between two sweeps

log = logging.getLogger("hawserdb")


class LocatedItem(NamedTuple):
    """An item with its agent name, namespace and key."""

    name: str
    namespace: tuple[str, ...]
    key: str
    item: Stored


class HawserStore(BaseStore):
    """Stores LangGraph's long-term memory in Hawser, for sync and async graphs.

    A namespace is an agent: the items of ``("users", "42")`` are the JSON state of
    ``langgraph-store/users/42``. The store is designed for up to about 10,000 items per namespace,
    or 2,000 vectors of 1,536 dimensions. ``index`` and ``ttl`` are the settings of LangGraph's own
    stores, except that ``omit_expired`` is on by default. A semantic search compares the query with
    every vector.
    """

    supports_ttl = True

    def __init__(
        self,
        hawser: Hawser | None = None,
        *,
        prefix: str = "langgraph-store",
        index: IndexConfig | None = None,
        ttl: TTLConfig | None = None,
    ) -> None:
        if not prefix:
            raise Invalid('the prefix must not be empty: use a name such as "langgraph-store"')
        self.hawser = client_of(hawser)
        self.index_config, self.ttl_config = index, ttl
        self.embeddings = ensure_embeddings(index.get("embed")) if index else None
        self._prefix = prefix
        self._omits = (ttl or {}).get("omit_expired", True)
        self._clock = self.hawser._clock.recent
        self._namespace_cache = LRUCache(
            lambda name: NamespaceItems(self.hawser, name, self._clock, self._timestamp)
        )
        self._sweeper: tuple[threading.Thread, Future[None]] | None = None

    @classmethod
    def from_conn_string(
        cls,
        conn_string: str,
        *,
        pipeline: bool = False,
        pool_config: object = None,
        **options: Any,
    ) -> Connection[Self]:
        """Create a store as ``PostgresStore`` and ``AsyncPostgresStore`` do.

        Use it in a ``with`` or ``async with`` block.

        Args:
            conn_string: The addresses of nodes, or ``file:PATH`` for a local folder.
            pipeline: Ignored.
            pool_config: Ignored.
            **options: Further arguments of the class, such as ``index`` and ``ttl``.

        Returns:
            A context manager that yields the store, and then stops its sweeper and closes its
            connections.

        Raises:
            Invalid: The connection string is for PostgreSQL, or is not a valid address.
        """
        store = cls(connect(conn_string), **options)
        return Connection(store, store._close)

    def _timestamp(self) -> str:
        """Return the time for created_at and updated_at. The server's store overrides it."""
        return datetime.datetime.now(datetime.UTC).isoformat()

    def _close(self) -> None:
        self.stop_ttl_sweeper()
        self.hawser.close()

    def setup(self) -> Ready:
        """Do nothing, because Hawser needs no tables.

        The method exists for programs that were written for PostgreSQL.

        Returns:
            An object that async programs can await.
        """
        return Ready()

    def _name(self, namespace: tuple[str, ...]) -> str:
        """Return the name of a namespace's agent. It ends in a hash if it would be too long."""
        name = "/".join([self._prefix, *_segments(namespace)])
        if len(name.encode()) <= MAX_NAME:
            name = savable(self.hawser, name)
        if len(name.encode()) <= MAX_NAME:
            return name
        return (
            f"{self._stem(namespace[:-1])}/{HASHED}"
            f"{hashlib.sha256(_path(namespace).encode()).hexdigest()}"
        )

    def _stem(self, namespace: tuple[str, ...]) -> str:
        """Return the name for the longest prefix of a namespace that leaves room for a hash."""
        name = self._prefix
        for segment in _segments(namespace):
            if len(f"{name}/{segment}".encode()) > MAX_STEM:
                break
            name += "/" + segment
        return name

    def _labels(self, name: str, namespace: tuple[str, ...]) -> dict[str, str]:
        """Return the labels that store a namespace whose name contains a hash."""
        labels: dict[str, str] = {}
        is_hashed = f"/{HASHED}" in name[len(self._prefix) :]
        if is_hashed:
            labels = labels_of(PATH, _path(namespace))
        if is_hashed and not labels:
            raise InvalidNamespaceError(
                "the namespace exceeds 4,096 bytes when percent-encoded: shorten it"
            )
        return labels

    def batch(self, ops: Iterable[Op]) -> list[Result]:
        """Execute operations: first all reads, then all writes, with one save per namespace."""
        ops = list(ops)
        if not self.embeddings:
            return self._batch(ops, {}, {})
        texts, queries = self._to_embed(ops)
        vectors = self.embeddings.embed_documents(texts) if texts else []
        return self._batch(
            ops,
            _by_text(texts, vectors),
            {query: self.embeddings.embed_query(query) for query in queries},
        )

    async def abatch(self, ops: Iterable[Op]) -> list[Result]:
        """Async version of :meth:`batch`."""
        ops = list(ops)
        if not self.embeddings:
            return await _call(self._batch, ops, {}, {})
        texts, queries = self._to_embed(ops)
        vectors = await self.embeddings.aembed_documents(texts) if texts else []
        asked = {query: await self.embeddings.aembed_query(query) for query in queries}
        return await _call(self._batch, ops, _by_text(texts, vectors), asked)

    def _to_embed(self, ops: Sequence[Op]) -> tuple[list[str], set[str]]:
        """Return the texts of new items, and the queries."""
        texts = dict.fromkeys(
            text for op in ops if isinstance(op, PutOp) for text in self._texts(op)
        )
        return list(texts), {op.query for op in ops if isinstance(op, SearchOp) and op.query}

    def _texts(self, op: PutOp) -> list[str]:
        return (
            texts_of(op._replace(value=plain(op.value)), self.index_config)
            if self.index_config
            else []
        )

    def _batch(
        self, ops: Sequence[Op], vectors: Mapping[str, Vector], queries: Mapping[str, Vector]
    ) -> list[Result]:
        results: list[Result] = []
        # The puts by agent name. They are collected first, so that an invalid item fails before any
        # write.
        puts: dict[str, tuple[dict[str, Stored | None], dict[str, str]]] = {}
        for op in ops:
            if isinstance(op, GetOp):
                results.append(self._get(op))
            elif isinstance(op, SearchOp):
                results.append(self._search(op, queries))
            elif isinstance(op, ListNamespacesOp):
                results.append(self._list(op))
            elif isinstance(op, PutOp):
                name = self._name(op.namespace)
                puts.setdefault(name, ({}, self._labels(name, op.namespace)))[0][
                    sanitize(str(op.key))
                ] = self._stored(op, vectors)
                results.append(None)
            else:
                raise TypeError(f"unsupported store operation {type(op).__name__}")
        for name, (items, labels) in puts.items():
            self._check_write()
            self._namespace_cache[name].write(items, labels)
        return results

    def _check_write(self) -> None:
        """Raise an error to prevent the save of items. The server's store overrides this method."""

    def _stored(self, op: PutOp, vectors: Mapping[str, Vector]) -> Stored | None:
        """Return the stored form of an item, or None for a deletion."""
        if op.value is None:
            return None
        item = {"value": plain(op.value)}
        if op.index and not self.index_config:
            _warn("put() ignores index")
        texts = self._texts(op)
        if texts:
            item["vectors"] = [pack(vectors[text]) for text in dict.fromkeys(texts)]
        if op.ttl is not None:
            if not (isinstance(op.ttl, (int, float)) and 0 <= 60 * op.ttl < math.inf):
                raise Invalid(
                    f"ttl must be a non-negative number of minutes or None, not {op.ttl!r}"
                )
            item["ttl"] = op.ttl
        return item

    def _get(self, op: GetOp) -> Item | None:
        name, key = self._name(op.namespace), sanitize(str(op.key))
        item = self._namespace_cache[name].read().get(key)
        is_omitted = item and self._omits and is_expired(item, self._clock)
        if not item or (is_omitted and not is_expiry_paused(self.hawser, name)):
            return None
        if op.refresh_ttl:
            self._refresh([LocatedItem(name, op.namespace, key, item)])
        return Item(namespace=op.namespace, key=op.key, **_shown(item))

    def _refresh(self, read: Sequence[LocatedItem]) -> None:
        """Restart the TTL of items, with one save per namespace."""
        now = functools.cache(self._clock)
        stale = [entry for entry in read if is_stale(entry.item, now)]
        for name, namespace in {entry.name: entry.namespace for entry in stale}.items():
            self._namespace_cache[name].refresh(
                [entry.key for entry in stale if entry.name == name], self._labels(name, namespace)
            )

    def _namespaces(
        self, prefix: tuple[str, ...] = ()
    ) -> Iterator[tuple[tuple[str, ...], Version]]:
        """Yield the namespaces below a prefix that have items, with their newest versions."""
        wanted = tuple(sanitize(prefix))
        for agent in self.hawser.agents(
            self._stem(prefix[:-1] if _path(prefix).endswith(" ") else prefix)
        ):
            if agent.version:
                path = agent.name[len(self._prefix) + 1 :]
                if f"/{HASHED}" in f"/{path}":
                    path = text_in(agent.version.labels, PATH)
                namespace = tuple(map(text_of, path.split("/"))) if path else ()
                # The labels of a copied agent name the namespace of the original.
                if namespace[: len(prefix)] == wanted and self._name(namespace) == agent.name:
                    yield namespace, agent.version

    def _items(
        self, namespaces: Iterable[tuple[tuple[str, ...], Version]]
    ) -> Iterator[LocatedItem]:
        """Yield the items of namespaces that a read may return."""
        candidates = {version.agent: (namespace, version.size) for namespace, version in namespaces}
        small = [(name, 0) for name, (_, size) in candidates.items() if size <= SMALL]
        loaded = (load_all(self.hawser, small[i : i + BATCH]) for i in range(0, len(small), BATCH))
        now = functools.cache(self._clock)
        is_paused = functools.cache(lambda: is_expiry_paused(self.hawser, next(iter(candidates))))
        for name, items in itertools.chain(
            ((name, json.loads(state)) for batch in loaded for name, _, state in batch),
            (
                (name, self._namespace_cache[name].read())
                for name, (_, size) in candidates.items()
                if size > SMALL
            ),
        ):
            yield from (
                LocatedItem(name, candidates[name][0], key, item)
                for key, item in items.items()
                if not (self._omits and is_expired(item, now) and not is_paused())
            )

    def _search(self, op: SearchOp, queries: Mapping[str, Vector]) -> list[SearchItem]:
        """Return the matching items below a prefix, the most similar and then the newest first."""
        query = unit(queries[op.query]) if op.query and op.query in queries else None
        if op.query and query is None:
            _warn("search() ignores the query, and returns the newest items that match the filter")

        wanted = plain_filter(op.filter or {})

        def scored() -> Iterator[tuple[float | None, LocatedItem]]:
            for entry in self._items(self._namespaces(op.namespace_prefix)):
                if not wanted or matches(entry.item["value"], wanted):
                    similarity = score(query, entry.item.get("vectors", ())) if query else None
                    if query and similarity is None and "vectors" in entry.item:
                        raise Invalid(
                            f"cannot rank the item {entry.key!r} in {entry.namespace!r}, because "
                            f"its vectors lack the query's length of {len(query)}; after changing "
                            "the embedding model, search without a query, and put each item again"
                        )
                    yield similarity, entry

        best = heapq.nlargest(
            op.offset + op.limit,
            scored(),
            lambda s: (-2 if s[0] is None else s[0], s[1].item["updated_at"]),
        )
        if op.refresh_ttl:
            self._refresh([entry for _, entry in best[op.offset :]])
        return [
            SearchItem(entry.namespace, entry.key, score=similarity, **_shown(entry.item))
            for similarity, entry in best[op.offset :]
        ]

    def _list(self, op: ListNamespacesOp) -> list[tuple[str, ...]]:
        """Return the matching namespaces, truncated to the maximum depth."""
        conditions = op.match_conditions or ()
        for condition in conditions:
            _segments(condition.path)
        prefix = next(
            (condition.path for condition in conditions if condition.match_type == "prefix"), ()
        )
        below = self._namespaces(tuple(itertools.takewhile(lambda part: part != "*", prefix)))
        candidates = [
            (namespace, version)
            for namespace, version in below
            if all(fits(c, namespace) for c in conditions)
        ]
        now = functools.cache(self._clock)
        unsure = {
            namespace: version
            for namespace, version in candidates
            if EXPIRES in version.labels and may_have_expired(version.labels, now)
        }
        nonempty = [namespace for namespace, _ in candidates if namespace not in unsure] + [
            entry.namespace for entry in self._items(unsure.items())
        ]
        return sorted({namespace[: op.max_depth] for namespace in nonempty})[
            op.offset : op.offset + op.limit
        ]

    def sweep_ttl(self) -> int:
        """Delete the expired items, and return their number.

        No item expires while retention is paused after a restore.
        """
        now = functools.cache(self._time_for_deletion)
        due = [
            (version.agent, namespace)
            for namespace, version in self._namespaces()
            if may_have_expired(version.labels, now)
        ]
        if not due or is_expiry_paused(self.hawser, due[0][0]):
            return 0
        count = 0
        postponed: list[tuple[str, dict[str, str]]] = []
        for name, namespace in due:
            labels = self._labels(name, namespace)
            with unless_full():
                count += self._namespace_cache[name].sweep(now, labels)
                continue
            # Namespaces without remaining items need no save, and may free space for this one.
            postponed.append((name, labels))
        for name, labels in postponed:
            count += self._namespace_cache[name].sweep(now, labels)
        return count

    def _time_for_deletion(self) -> float:
        """Return the cluster's time, or a time before every expiry if no node has reported it."""
        now = self._clock()
        return now if self.hawser._clock.is_known else -math.inf

    def start_ttl_sweeper(self, sweep_interval_minutes: float | None = None) -> Future[None]:
        """Call :meth:`sweep_ttl` on a thread until the returned future is cancelled.

        The default interval is five minutes.
        """
        minutes = (
            sweep_interval_minutes or (self.ttl_config or {}).get("sweep_interval_minutes") or SWEEP
        )
        if not (isinstance(minutes, (int, float)) and 0 < 60 * minutes < threading.TIMEOUT_MAX):
            raise Invalid(f"sweep_interval_minutes must be greater than 0, not {minutes!r}")
        if self._sweeper and not self._sweeper[1].done():
            return self._sweeper[1]
        future, stopped = Future[None](), threading.Event()
        future.add_done_callback(lambda _: stopped.set())

        def sweep() -> None:
            while not stopped.wait(60 * minutes):
                try:
                    self.sweep_ttl()
                except HawserError as error:
                    log.warning(
                        "cannot delete expired items under %r, retrying at the next sweep: %s",
                        self._prefix,
                        error,
                    )

        self._sweeper = threading.Thread(target=sweep, name="hawserdb sweeper", daemon=True), future
        self._sweeper[0].start()
        return future

    def stop_ttl_sweeper(self, timeout: float | None = None) -> bool:
        """Stop the sweeper, and report whether it has ended within ``timeout`` seconds."""
        if not self._sweeper:
            return True
        thread, future = self._sweeper
        future.cancel()
        thread.join(timeout)
        return not thread.is_alive()


def _warn(what: str) -> None:
    warnings.warn(
        f"HawserStore does not support semantic search without the index setting: {what}",
        stacklevel=2,
    )


def _by_text(texts: Sequence[str], vectors: Sequence[Vector]) -> dict[str, Vector]:
    if len(texts) != len(vectors):
        raise Invalid(f"index['embed'] returned {len(vectors)} vectors for {len(texts)} texts")
    return dict(zip(texts, vectors, strict=True))


def _segments(namespace: tuple[str, ...]) -> list[str]:
    """Return the parts of a namespace as segments of a name.

    An empty part would name the namespace above it.
    """
    if isinstance(namespace, str) or not all(isinstance(part, str) and part for part in namespace):
        raise InvalidNamespaceError(
            f"a namespace must be a tuple of non-empty strings, not {namespace!r}"
        )
    return [segment_of(sanitize(part)) for part in namespace]


def _path(namespace: tuple[str, ...]) -> str:
    return "/".join(_segments(namespace))


def _shown(item: Stored) -> dict[str, Any]:
    return {
        "value": copy.deepcopy(item["value"]),
        "created_at": item["created_at"],
        "updated_at": item["updated_at"],
    }
