# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Stores threads, runs, assistants and crons as agents, and finds them by tags.

Any process changes a record by compare-and-swap. A thread's ``open`` lists its unfinished runs in order, and its
``attempt`` counts the executions on the thread, so that only the latest worker can end a run.
"""

from __future__ import annotations

import asyncio
import contextlib
import datetime
import heapq
import itertools
import logging
import random
import weakref
from collections.abc import Awaitable, Callable, Collection, Iterator
from typing import Any, TypeVar

from starlette.exceptions import HTTPException

from ...aio import AsyncAgent, AsyncHawser
from ...errors import Conflict, HawserError, NotFound
from ._auth import ANY, Filter
from ._index import MAX_INDEXED, MAX_KEYS, metadata_tags, outdated_tags, queries_for, string_keys
from ._wire import MAX_SCAN, Json, is_equal, seconds_of, timestamp_of

T = TypeVar("T")
PREFIX = "server"
LISTED, DUE, STATELESS, IDLE = "listed:", "due", "stateless", "stateless:idle"  # tags
MAX_ORDER = 2**53 - 1
MAX_CONFLICTS = 50
KEEP_LARGE = datetime.timedelta(hours=25)  # a stream keeps its events for 24 hours
log = logging.getLogger("hawserdb")


async def retried(change: Callable[[], Awaitable[T]], reload: Callable[[], Awaitable[None]] | None = None) -> T:
    """Repeat a function that saves records until no other writer interferes. It loads them itself, or ``reload`` does."""
    for attempt in range(MAX_CONFLICTS):
        with contextlib.suppress(Conflict):
            return await change()
        await asyncio.sleep(random.uniform(0, 0.005 * attempt))  # noqa: S311
        if reload:
            await reload()
    return await change()


def contains(value: Any, part: Any) -> bool:
    """Report whether a JSON value contains the fields and items of another."""
    if isinstance(part, dict):
        return isinstance(value, dict) and all(key in value and contains(value[key], item) for key, item in part.items())
    if isinstance(part, list):
        return isinstance(value, list) and all(any(contains(each, item) for each in value) for item in part)
    return is_equal(value, part)


class LargeEvents(dict[str, tuple[int, str]]):
    """The number and the JSON of an attempt's newest large event, by mode."""


class Records:
    """The agents below ``server/``. All ids are canonical UUIDs."""

    def __init__(self, hawser: AsyncHawser, clock: Callable[[], float]) -> None:
        self.hawser = hawser
        self.now = clock
        """Returns the cluster's time in seconds since 1970."""
        self._filter_keys: list[str] = []
        self.large_events = weakref.WeakValueDictionary[tuple[str, int], LargeEvents]()
        """A cache for readers in the worker's own process, by run id and attempt. An entry lives as long as its writer."""

    def timestamp(self) -> str:
        """Return the cluster's time as a timestamp."""
        return timestamp_of(self.now())

    def agent(self, *path: str) -> AsyncAgent:
        """Return a new handle."""
        return self.hawser.agent("/".join((PREFIX, *path)))

    async def find(self, *path: str) -> tuple[AsyncAgent, Json]:
        """Return a handle and its record, which is empty if it does not exist."""
        agent: Any = self.agent(*path)
        return agent, await agent.load(default={})

    async def get(self, kind: str, key: str, allowed: Filter = ANY) -> tuple[AsyncAgent, Json]:
        """Return a handle and its record. Raise 404 if the record is missing or is not allowed."""
        agent, record = await self.find(kind, key)
        if not record or record.get("is_deleted") or not allowed.allows(record):
            raise HTTPException(404, f"{kind[:-1]} {key.rpartition('/')[2]} not found")
        return agent, record

    async def save(self, agent: AsyncAgent, record: Json, others: dict[AsyncAgent, Json] | None = None, *, due: float = 0) -> None:
        """Save a searchable record atomically with other records. ``due`` sets the time at which the sweeper checks it."""
        own_tags, own_order = await self._index(agent, record)
        states, tags, order = {agent: record, **(others or {})}, {agent: own_tags}, {agent: own_order}
        if due:
            timer, _ = await self.find(DUE, agent.name.removeprefix(PREFIX + "/"))
            states[timer], tags[timer], order[timer] = {"at": due}, [DUE], due_order(due)
        if len(states) == 1:
            await agent.save(record, tags=own_tags, order=own_order)
        else:
            await self.hawser.save_all(states, tags=tags, order=order)

    async def save_and_wake(self, agent: AsyncAgent, thread: Json) -> None:
        """Save a thread, and atomically notify its worker."""
        tags, order = await self._index(agent, thread)
        await agent.save(thread, tags=tags, order=order, send=[(self.agent("work", thread["thread_id"]).name, {})])

    async def set_retention(self) -> None:
        """Make the cluster remove large events with their streams, and the requests of ended runs, which can contain secrets."""
        try:
            await self.hawser.set_retention(f"{PREFIX}/large", keep_within=KEEP_LARGE, expire_after=KEEP_LARGE)
            for kind in ("runs", "work", "crons", DUE):
                await self.hawser.set_retention(f"{PREFIX}/{kind}", keep_last=1)
        except HawserError as error:
            if error.code != "permission_denied":
                raise
            log.warning("cannot set retention; an operator must set the policies in the server's reference: %s", error)

    async def delete_below(self, *path: str, tags: list[str] | None = None) -> None:
        """Delete the agents below a name, and the agent with that name, if they have all tags."""
        async for info in self.hawser.agents(self.agent(*path).name, tags=tags):
            with contextlib.suppress(NotFound):
                await self.hawser.agent(info.name).delete()

    async def scan(self, kind: str, allowed: Filter, options: Json) -> Iterator[Json]:
        """Return the allowed records with the ``metadata`` and ``status`` of a search, last updated first. The iterator blocks."""
        await self.learn(allowed)
        status = [f"status:{options['status']}"] if "status" in options else []
        queries = [[*tags, *status] for tags in queries_for(allowed.equal, options.get("metadata", {}), self._filter_keys)]
        outdated = outdated_tags(allowed.equal, self._filter_keys) if queries and string_keys(allowed.equal) else []
        found = self.tagged(kind, *queries or [status or [LISTED + kind]], outdated=outdated)
        return (record for record in found if matches(record, allowed, options))

    def tagged(self, kind: str, *queries: list[str], outdated: Collection[str] = ()) -> Iterator[Json]:
        """Yield the records that have all tags of any query, and renew the tags of the ``outdated`` ones. This blocks."""
        hawser, seen, counted = self.hawser.sync, set[str](), 0
        lists = (hawser.agents(f"{PREFIX}/{kind}", tags=tags) for tags in queries)
        for info in heapq.merge(*lists, key=lambda info: -((info.version and info.version.order) or 0)):
            if info.name in seen:
                continue
            seen.add(info.name)
            is_outdated = bool(info.version and any(tag in outdated for tag in info.version.tags))
            counted += not is_outdated  # only one search reads an outdated record of another user
            if counted > MAX_SCAN:
                raise HTTPException(422, f"the search would read more than {MAX_SCAN} records; filter by a string in metadata")
            agent: Any = hawser.agent(info.name)
            if record := agent.load(default=None):
                if is_outdated:
                    with contextlib.suppress(Conflict, NotFound):
                        agent.save(record, tags=self._tags(info.name, record), order=_order(record))
                yield record

    def busy_stateless(self) -> Iterator[Json]:
        """Yield the temporary threads that have an open run. This blocks."""
        for info in self.hawser.sync.agents(f"{PREFIX}/threads", tags=[STATELESS]):
            if info.version and IDLE not in info.version.tags:  # release 0.4.0 never sets this tag
                thread: Any = self.hawser.sync.agent(info.name).load(default=None)
                if thread and thread["open"]:
                    yield thread

    async def learn(self, allowed: Filter) -> None:
        """Add the keys of a filter to the keys that every record has tags for."""

        def with_new_keys() -> list[str]:
            return list(dict.fromkeys([*self._filter_keys, *string_keys(allowed.equal)]))[:MAX_KEYS]

        async def change() -> None:
            agent = await self._load_filter_keys()
            if (keys := with_new_keys()) != self._filter_keys:
                await agent.save({"filter_keys": keys})
                self._filter_keys = keys

        if with_new_keys() != self._filter_keys:
            await retried(change)

    async def _load_filter_keys(self) -> AsyncAgent:
        agent, index = await self.find("index")
        self._filter_keys = index.get("filter_keys", [])
        return agent

    async def _index(self, agent: AsyncAgent, record: Json) -> tuple[list[str], int]:
        """Set the update time of a record, and return its tags and its order."""
        if len(string_keys(record["metadata"])) > MAX_INDEXED:
            await self._load_filter_keys()
        record["updated_at"] = self.timestamp()
        return self._tags(agent.name, record), _order(record)

    def _tags(self, name: str, record: Json) -> list[str]:
        if record.get("is_stateless"):
            return [STATELESS] if record["open"] else [STATELESS, IDLE]
        tags = [LISTED + name.split("/")[1], *metadata_tags(record["metadata"], self._filter_keys)]
        if "status" in record:
            tags.append(f"status:{record['status']}")
        if "cron_id" in record and record["thread_id"]:
            tags.append(f"thread:{record['thread_id']}")
        return tags


def _order(record: Json) -> int:
    return int(1e6 * seconds_of(record["updated_at"]))


def due_order(seconds: float) -> int:
    """Return the order that lists the earliest timer first."""
    return MAX_ORDER - int(1000 * seconds)


def matches(record: Json, allowed: Filter, options: Json) -> bool:
    """Report whether a search may return a record."""
    if not record or record.get("is_deleted") or not allowed.allows(record):
        return False
    names = ("metadata", "status", "graph_id", "assistant_id", "thread_id", "enabled")
    return all(contains(record.get(name), options[name]) for name in names if name in options)


async def page(records: Iterator[Json], options: Json) -> list[Json]:
    """Return one page of a scan. Any order other than the scan's own reads all records."""
    key, is_descending = options.get("sort_by", "updated_at"), options.get("sort_order") != "asc"
    start = options.get("offset", 0)

    def read() -> list[Json]:
        is_sorted = key == "updated_at" and is_descending
        ordered = records if is_sorted else sorted(records, key=lambda record: record[key] or "", reverse=is_descending)
        return list(itertools.islice(ordered, start, start + options.get("limit", 10)))

    return await asyncio.to_thread(read)


async def count(records: Iterator[Json]) -> int:
    """Return the length of a scan."""
    return await asyncio.to_thread(lambda: sum(1 for _ in records))
