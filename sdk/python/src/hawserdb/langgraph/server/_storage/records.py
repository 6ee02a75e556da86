# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Stores threads, runs, assistants and crons as agents, and finds them by tags.

Any process changes a record by compare-and-swap. A thread's ``open`` lists its unfinished runs in order, and its
``attempt`` counts the executions on the thread, so that only the latest worker can end a run. The other agents of a thread are
created only together with a save of its record, so that none appears after the thread was erased.
"""

from __future__ import annotations

import asyncio
import contextlib
import datetime
import heapq
import itertools
import random
import weakref
from collections.abc import Awaitable, Callable, Collection, Iterator
from typing import Any, TypeVar, cast

from starlette.exceptions import HTTPException

from ....aio import AsyncAgent, AsyncHawser
from ....errors import Conflict, HawserError, NotFound, TooLarge
from ..._recovery import is_undeleted
from .._access.auth import ANY, Filter
from .._common.log import log
from .._common.wire import MAX_SCAN, Json, is_equal, seconds_of, timestamp_of
from .index import (
    MAX_KEYS,
    WIDE,
    is_partial,
    metadata_tags,
    only_strings,
    outdated_tags,
    queries_for,
    required_by,
)
from .reindex import reindex

T = TypeVar("T")
PREFIX = "server"
LISTED, DUE, STATELESS, IDLE = "listed:", "due", "stateless", "stateless:idle"  # tags
MAX_ORDER = 2**53 - 1
MAX_CONFLICTS = 50
KEEP_LARGE = datetime.timedelta(hours=25)  # a stream keeps its events for 24 hours
RECHECK = 60.0  # seconds after which the sweeper completes an interrupted deletion
CLAIM_TIMEOUT = 30.0  # seconds
MAX_THREAD_TAGS, MAX_THREAD_TAG = (
    15,
    117,
)  # items of thread_tags, and bytes of each; an open run has one further tag


async def retried(
    change: Callable[[], Awaitable[T]], reload: Callable[[], Awaitable[None]] | None = None
) -> T:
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
        return isinstance(value, dict) and all(
            key in value and contains(value[key], item) for key, item in part.items()
        )
    if isinstance(part, list):
        return isinstance(value, list) and all(
            any(contains(each, item) for each in value) for item in part
        )
    return is_equal(value, part)


def _undeleted(thread: Json) -> Json:
    """Return a thread without the mark of a deletion that was completed and then undone. Its runs stay cancelled."""
    unmarked = {name: value for name, value in thread.items() if name != "is_deleted"}
    return {**unmarked, "open": [{"cancel": "interrupt", **entry} for entry in thread["open"]]}


def due_of(record: Json, now: float) -> float:
    """Return the time at which the sweeper checks a thread or a cron that is saved now, or 0 for never."""
    if record.get("is_deleted"):
        return now + RECHECK
    if record.get("next_run_date"):
        return seconds_of(record["next_run_date"])
    return now + 60 * record["ttl"]["ttl"] if record.get("ttl") else 0


def thread_tags(config: Json) -> list[str]:
    """Return the ``thread_tags`` of a config. Raise 422 if they cannot be tags."""
    tags = config.get("configurable", {}).get("thread_tags")
    if tags is None:
        return []
    if not (isinstance(tags, list) and len(tags) <= MAX_THREAD_TAGS and all(map(_is_tag, tags))):
        limits = f"at most {MAX_THREAD_TAGS} printable strings of 1 to {MAX_THREAD_TAG} bytes"
        raise HTTPException(
            422,
            f'config.configurable.thread_tags must be a list of {limits}, such as ["user=anna"]',
        )
    return tags


def _is_tag(tag: object) -> bool:
    return isinstance(tag, str) and tag.isprintable() and 0 < len(tag.encode()) <= MAX_THREAD_TAG


def run_tags(run: Json) -> list[str]:
    """Return the tags of a run. An open run has its ``thread_tags``, because its thread may have no checkpoint yet."""
    given = thread_tags(run["request"]["config"]) if "request" in run else []
    return [f"thread:{run['thread_id']}", *(tag for tag in given if not tag.startswith("thread:"))]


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
        record = await agent.load(default={})
        if path[0] == "threads" and record.get("is_deleted"):
            with contextlib.suppress(NotFound):
                if is_undeleted(await agent.show(), agent.head):
                    record = _undeleted(record)
        return agent, record

    async def get(self, kind: str, key: str, allowed: Filter = ANY) -> tuple[AsyncAgent, Json]:
        """Return a handle and its record. Raise 404 if the record is missing or is not allowed."""
        agent, record = await self.find(kind, key)
        if not record or record.get("is_deleted") or not allowed.allows(record):
            raise HTTPException(404, f"{kind[:-1]} {key.rpartition('/')[2]} not found")
        return agent, record

    async def save(
        self,
        agent: AsyncAgent,
        record: Json,
        others: dict[AsyncAgent, Json] | None = None,
        *,
        due: float = 0,
        is_update: bool = True,
    ) -> None:
        """Save a searchable record atomically with other records.

        ``due`` sets the time at which the sweeper checks the record. Without ``is_update``, the record keeps its ``updated_at``.
        """
        own_tags, own_order = await self._index(agent, record, is_update=is_update)
        states, tags, order = (
            {agent: record, **(others or {})},
            {agent: own_tags},
            {agent: own_order},
        )
        tags |= {other: run_tags(state) for other, state in states.items() if "outcome" in state}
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
        try:
            await agent.save(
                thread,
                tags=tags,
                order=order,
                send=[(self.agent("work", thread["thread_id"]).name, {})],
            )
        except NotFound:
            await self._create_work(thread["thread_id"])
            raise Conflict("the thread's record has changed") from None

    async def wake(self, thread_id: str) -> None:
        """Notify the worker of a thread, unless the thread is deleted."""
        work = self.agent("work", thread_id)
        try:
            await work.send({})
        except NotFound:
            await self._create_work(thread_id)
            with contextlib.suppress(NotFound):
                await work.send({})

    async def _create_work(self, thread_id: str) -> None:
        """Create the served agent of a thread that was restored without that agent."""
        async with self.agent("work", thread_id).claim(
            timeout=CLAIM_TIMEOUT
        ) as own:  # an agent stays fenced after its deletion
            agent, thread = await self.find("threads", thread_id)
            if thread and not thread.get("is_deleted") and not own.head:
                await self.save(agent, thread, {own: {}}, is_update=False)

    async def create_run(
        self, thread_agent: AsyncAgent, thread: Json, agent: AsyncAgent, run: Json
    ) -> None:
        """Create the record of a run. Raise Conflict if the thread has changed since it was loaded, or was erased."""
        try:
            await self.hawser.save_all(
                {thread_agent: thread, agent: run}, tags={agent: run_tags(run)}
            )
        except TooLarge:
            await self.hawser.save_all(
                {thread_agent: thread, agent: {}}, tags={agent: run_tags(run)}
            )
            await agent.save(run)

    async def open_large(self, thread_id: str, run_id: str, mode: str) -> AsyncAgent:
        """Return a handle for a run's large events, whose saves fail after an erasure. Raise NotFound if the thread is gone."""

        async def change() -> AsyncAgent:
            agent: Any = self.agent("large", thread_id, mode)
            await agent.load(as_=bytes, default=b"")
            thread_agent, thread = await self.find("threads", thread_id)
            entries = (
                [*thread["open"], *thread["ended"]]
                if thread and not thread.get("is_deleted")
                else []
            )
            if all(entry["run_id"] != run_id for entry in entries):
                raise NotFound(f"thread {thread_id} no longer has run {run_id}")
            if not agent.head:
                await self.hawser.save_all({thread_agent: thread, agent: {}})
            return cast("AsyncAgent", agent)

        return await retried(change)

    async def set_retention(self) -> None:
        """Make the cluster remove large events with their streams, and the requests of ended runs, which can contain secrets."""
        try:
            await self.hawser.set_retention(
                f"{PREFIX}/large", keep_within=KEEP_LARGE, expire_after=KEEP_LARGE
            )
            for kind in ("runs", "work", "crons", DUE):
                await self.hawser.set_retention(f"{PREFIX}/{kind}", keep_last=1)
        except HawserError as error:
            if error.code != "permission_denied":
                raise
            log.warning(
                "cannot set retention; an operator must set the policies in the server's reference: %s",
                error,
            )

    async def delete_below(self, *path: str, tags: list[str] | None = None) -> None:
        """Delete the agents below a name, and the agent with that name, if they have all tags."""
        async for info in self.hawser.agents(self.agent(*path).name, tags=tags):
            with contextlib.suppress(NotFound):
                await self.hawser.agent(info.name).delete()

    async def scan(self, kind: str, allowed: Filter, options: Json) -> Iterator[Json]:
        """Return the allowed records with the ``metadata`` and ``status`` of a search, last updated first. The iterator blocks."""
        await self.learn(allowed)
        required = required_by(allowed)
        if required != only_strings(required):
            listing = self.hawser.sync.agents(f"{PREFIX}/{kind}", tags=[LISTED + kind])
            await reindex(self.agent("index", kind), listing, self._add_value_tags, self.now())
        status = [f"status:{options['status']}"] if "status" in options else []
        queries = [
            [*tags, *status]
            for tags in queries_for(required, options.get("metadata", {}), self._filter_keys)
        ]
        outdated = [*outdated_tags(required, self._filter_keys), WIDE] if required else []
        found = self.tagged(kind, *queries or [status or [LISTED + kind]], outdated=outdated)
        return (record for record in found if matches(record, allowed, options))

    def tagged(
        self, kind: str, *queries: list[str], outdated: Collection[str] = ()
    ) -> Iterator[Json]:
        """Yield the records that have all tags of any query, and renew the tags of the ``outdated`` ones. This blocks."""
        hawser, seen, counted = self.hawser.sync, set[str](), 0
        lists = (hawser.agents(f"{PREFIX}/{kind}", tags=tags) for tags in queries)
        for info in heapq.merge(
            *lists, key=lambda info: -((info.version and info.version.order) or 0)
        ):
            if info.name in seen:
                continue
            seen.add(info.name)
            is_outdated = bool(info.version and any(tag in outdated for tag in info.version.tags))
            counted += not is_outdated  # only one search reads an outdated record of another user
            if counted > MAX_SCAN:
                raise HTTPException(
                    422,
                    f"the search would read more than {MAX_SCAN} records; filter by a string in metadata",
                )
            agent: Any = hawser.agent(info.name)
            if record := agent.load(default=None):
                if (
                    kind == "threads"
                    and record.get("is_deleted")
                    and is_undeleted(info, agent.head)
                ):
                    record = _undeleted(record)
                if (
                    is_outdated
                    and info.version
                    and set(info.version.tags) != set(self._tags(info.name, record))
                ):
                    with contextlib.suppress(Conflict, NotFound):
                        agent.save(record, tags=self._tags(info.name, record), order=_order(record))
                yield record

    def _add_value_tags(self, name: str) -> None:
        """Save a record of release 0.4.0 again if its metadata has values that are no strings. This blocks."""
        agent: Any = self.hawser.sync.agent(name)
        record = agent.load(default=None)
        # A save would hide that a marked record was undeleted. The server saves that record when it drops the mark.
        if (
            record
            and not record.get("is_deleted")
            and record["metadata"] != only_strings(record["metadata"])
        ):
            with contextlib.suppress(Conflict, NotFound):
                agent.save(record, tags=self._tags(name, record), order=_order(record))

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
            return list(dict.fromkeys([*self._filter_keys, *required_by(allowed)]))[:MAX_KEYS]

        async def change() -> None:
            agent, index = await self._load_filter_keys()
            if (keys := with_new_keys()) != self._filter_keys:
                await agent.save({**index, "filter_keys": keys})
                self._filter_keys = keys

        if with_new_keys() != self._filter_keys:
            await retried(change)

    async def _load_filter_keys(self) -> tuple[AsyncAgent, Json]:
        agent, index = await self.find("index")
        self._filter_keys = index.get("filter_keys", [])
        return agent, index

    async def _index(
        self, agent: AsyncAgent, record: Json, *, is_update: bool = True
    ) -> tuple[list[str], int]:
        """Set the update time of a record, and return its tags and its order."""
        if is_partial(record["metadata"]):
            await self._load_filter_keys()
        if is_update:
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

    def value(record: Json) -> str:
        return str(
            record.get(key, record["updated_at"]) or ""
        )  # a thread has no state_updated_at before its first run

    def read() -> list[Json]:
        is_sorted = key == "updated_at" and is_descending
        ordered = records if is_sorted else sorted(records, key=value, reverse=is_descending)
        return list(itertools.islice(ordered, start, start + options.get("limit", 10)))

    return await asyncio.to_thread(read)


async def count(records: Iterator[Json]) -> int:
    """Return the length of a scan."""
    return await asyncio.to_thread(lambda: sum(1 for _ in records))
