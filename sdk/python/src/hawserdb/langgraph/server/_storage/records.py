# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Stores threads, runs, assistants and crons as agents, and finds them by tags.

Any process changes a record by compare-and-swap. The other agents of a thread are created only
together with a save of the thread's record, so that none of them appears after the thread was
erased.
"""

from __future__ import annotations

import asyncio
import contextlib
import heapq
import random
import weakref
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping
from typing import Any, Literal, TypeGuard, TypeVar, cast, overload

from starlette.exceptions import HTTPException

from ...._base.version import AgentInfo
from ....aio import AsyncAgent, AsyncHawser
from ....errors import Conflict, NotFound, TooLarge
from ..._common.recovery import is_undeleted
from .._access.auth import ANY, AuthFilter
from .._common.wire import MAX_SCAN, Json, seconds_of, timestamp_of
from .._schema.assistant import StoredAssistant
from .._schema.cron import StoredCron
from .._schema.housekeeping import StoredIndex, StoredTimer
from .._schema.run import StoredRun
from .._schema.thread import StoredThread, cancelled, entry_of, is_live
from .index import (
    MAX_KEYS,
    WIDE,
    is_partial,
    metadata_tags,
    only_strings,
    outdated_tags,
    queries_for,
    required_by,
    summary_check,
)
from .periods import Periods
from .reindex import reindex
from .run_tags import run_tags
from .search import Searchable, SearchableT, is_visible, matches
from .tails import Tail

T = TypeVar("T")
PREFIX = "server"
LISTED = "listed:"  # with the kind, the tag of each record that a search can return
DUE = "due"  # the tag of a timer, and the folder of the timers' agents
ASSISTANT_IDS = "assistant-ids"  # the agent that marks a namespace with the common ids
STATELESS = "stateless"  # the tag of the temporary thread of a stateless run
IDLE = "stateless:idle"  # the additional tag of such a thread without an open run
# With the status, the tag of such a thread for the console. A search by status must not find it.
STATELESS_STATUS = "stateless-status:"
# The tag of a record with an attribution. A partial record has no space for it, so an erasure reads
# every partial record.
INHERITS = "inherits"
MAX_ORDER = 2**53 - 1
MAX_CONFLICTS = 50
RECHECK = 60.0  # seconds after which the sweeper completes an interrupted deletion
CLAIM_TIMEOUT = 30.0  # seconds


async def retried(
    change: Callable[[], Awaitable[T]], reload: Callable[[], Awaitable[None]] | None = None
) -> T:
    """Call ``change`` until it raises no Conflict.

    ``change`` saves records. Either it loads them itself, or ``reload`` does that before each
    retry.
    """
    for attempt in range(MAX_CONFLICTS):
        with contextlib.suppress(Conflict):
            return await change()
        await asyncio.sleep(random.SystemRandom().uniform(0, 0.005 * attempt))
        if reload:
            await reload()
    return await change()


def _undeleted(thread: StoredThread) -> StoredThread:
    """Return a thread whose completed deletion an operator has undone. Its runs stay cancelled."""
    unmarked = thread.copy()
    unmarked.pop("is_deleted", None)
    unmarked["open"] = [cancelled(entry, "interrupt") for entry in thread["open"]]
    return unmarked


def _is_thread(record: Searchable) -> TypeGuard[StoredThread]:
    return "status" in record


def _is_cron(record: Searchable) -> TypeGuard[StoredCron]:
    return "cron_id" in record


def _visible(record: SearchableT | None, allowed: AuthFilter, name: str) -> SearchableT:
    """Return a record. Raise 404 if it is missing, is marked as deleted, or is not allowed."""
    if not is_visible(record, allowed):
        raise HTTPException(404, f"{name} not found")
    return record


def thread_due(thread: StoredThread, now: float) -> float:
    """Return the time at which the sweeper checks a thread that is saved now, or 0 for never."""
    if thread.get("is_deleted"):
        return now + RECHECK
    ttl = thread.get("ttl")
    return now + 60 * ttl["ttl"] if ttl else 0


def cron_due(cron: StoredCron) -> float:
    """Return the time of a cron's next run, or 0 for never."""
    date = cron.get("next_run_date")
    return seconds_of(date) if date else 0


class LargeEvents(dict[str, tuple[int, str]]):
    """The number and the JSON of an attempt's newest large event, by mode."""


class ServerRecords:
    """The agents below ``server/``. All ids are canonical UUIDs."""

    def __init__(self, hawser: AsyncHawser, clock: Callable[[], float]) -> None:
        self.hawser = hawser
        self.now = clock
        """Returns the cluster's time in seconds since 1970."""
        self._filter_keys: list[str] = []
        self.large_events = weakref.WeakValueDictionary[tuple[str, int], LargeEvents]()
        """A cache for readers in the worker's own process, by run id and attempt.

        An entry lives as long as its writer.
        """
        self.tails = weakref.WeakValueDictionary[str, Tail]()
        """The newest chunks of the runs that this process executes, by run id."""
        self.periods = Periods()
        """Times the batches of those runs."""

    def timestamp(self) -> str:
        """Return the cluster's time as a timestamp."""
        return timestamp_of(self.now())

    def agent(self, *path: str) -> AsyncAgent:
        """Return a new handle."""
        return self.hawser.agent("/".join((PREFIX, *path)))

    async def _find(self, *path: str) -> tuple[AsyncAgent, Any]:
        """Return a handle and its decoded JSON, or None. The callers declare the record's type."""
        agent: Any = self.agent(*path)
        return agent, await agent.load(default={}) or None

    async def find_thread(self, thread_id: str) -> tuple[AsyncAgent, StoredThread | None]:
        """Return a handle and its thread, also if that thread is marked as deleted."""
        agent, thread = await self._find("threads", thread_id)
        if thread and thread.get("is_deleted"):
            with contextlib.suppress(NotFound):
                if is_undeleted(await agent.show(), agent.head):
                    thread = _undeleted(thread)
        return agent, thread

    async def find_run(self, thread_id: str, run_id: str) -> tuple[AsyncAgent, StoredRun | None]:
        """Return a handle and its run."""
        return await self._find("runs", thread_id, run_id)

    async def find_cron(self, cron_id: str) -> tuple[AsyncAgent, StoredCron | None]:
        """Return a handle and its cron."""
        return await self._find("crons", cron_id)

    async def find_assistant(self, assistant_id: str) -> tuple[AsyncAgent, StoredAssistant | None]:
        """Return a handle and its assistant."""
        return await self._find("assistants", assistant_id)

    async def find_timer(self, *path: str) -> tuple[AsyncAgent, StoredTimer | None]:
        """Return a handle and its timer. ``path`` is that of the timer's thread or cron."""
        return await self._find(DUE, *path)

    async def find_index(self) -> tuple[AsyncAgent, StoredIndex]:
        """Return a handle and the state of the index, which is empty at first."""
        agent, index = await self._find("index")
        return agent, index or StoredIndex()

    async def get_thread(
        self, thread_id: str, allowed: AuthFilter = ANY
    ) -> tuple[AsyncAgent, StoredThread]:
        """Return a handle and its thread. Raise 404 if the thread is missing or is not allowed."""
        agent, thread = await self.find_thread(thread_id)
        return agent, _visible(thread, allowed, f"thread {thread_id}")

    async def get_cron(self, cron_id: str, allowed: AuthFilter) -> tuple[AsyncAgent, StoredCron]:
        """Return a handle and its cron. Raise 404 if the cron is missing or is not allowed."""
        agent, cron = await self.find_cron(cron_id)
        return agent, _visible(cron, allowed, f"cron {cron_id}")

    async def get_assistant(
        self, assistant_id: str, allowed: AuthFilter
    ) -> tuple[AsyncAgent, StoredAssistant]:
        """Return a handle and its assistant. Raise 404 if it is missing or is not allowed."""
        agent, assistant = await self.find_assistant(assistant_id)
        return agent, _visible(assistant, allowed, f"assistant {assistant_id}")

    async def save(
        self,
        agent: AsyncAgent,
        record: Searchable,
        others: Mapping[AsyncAgent, object] | None = None,
        *,
        ended_run: tuple[AsyncAgent, StoredRun] | None = None,
        due: float = 0,
        is_update: bool = True,
    ) -> None:
        """Save a searchable record atomically with the states in ``others``, and with a run.

        ``due`` sets the time at which the sweeper checks the record. Without ``is_update``, the
        record keeps its ``updated_at``.
        """
        own_tags, own_order = await self._index(agent, record, is_update=is_update)
        states = {agent: record, **(others or {})}
        tags = {agent: own_tags}
        order = {agent: own_order}
        if ended_run:
            run_agent, run = ended_run
            states[run_agent] = run
            tags[run_agent] = run_tags(run)
        if due:
            timer, _ = await self.find_timer(agent.name.removeprefix(PREFIX + "/"))
            states[timer] = StoredTimer(at=due)
            tags[timer] = [DUE]
            order[timer] = due_order(due)
        if len(states) == 1:
            await agent.save(record, tags=own_tags, order=own_order)
        else:
            await self.hawser.save_all(states, tags=tags, order=order)

    async def save_and_wake(self, agent: AsyncAgent, thread: StoredThread) -> None:
        """Save a thread, and atomically notify its worker."""
        tags, order = await self._index(agent, thread)
        work = self.agent("work", thread["thread_id"])
        try:
            await agent.save(thread, tags=tags, order=order, send=[(work.name, {})])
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
        # An agent stays fenced after its deletion, so only the owner of a claim can create it.
        async with self.agent("work", thread_id).claim(timeout=CLAIM_TIMEOUT) as own:
            agent, thread = await self.find_thread(thread_id)
            if is_live(thread) and not own.head:
                await self.save(agent, thread, {own: {}}, is_update=False)

    async def create_run(
        self, thread_agent: AsyncAgent, thread: StoredThread, agent: AsyncAgent, run: StoredRun
    ) -> None:
        """Create the record of a run.

        Raise Conflict if the thread has changed since it was loaded, or was erased.
        """
        tags = {agent: run_tags(run)}
        try:
            await self.hawser.save_all({thread_agent: thread, agent: run}, tags=tags)
        except TooLarge:
            await self.hawser.save_all({thread_agent: thread, agent: {}}, tags=tags)
            await agent.save(run)

    async def open_large(
        self, thread_id: str, run_id: str, mode: str, *, may_create: bool = True
    ) -> AsyncAgent:
        """Return a handle for a run's large events, whose saves fail after an erasure.

        Raise NotFound if the thread is gone, or if the agent is missing and must not be created.
        """

        def lists_run(thread: StoredThread) -> bool:
            is_ended = any(entry["run_id"] == run_id for entry in thread["ended"])
            return is_ended or entry_of(thread, run_id) is not None

        async def change() -> AsyncAgent:
            agent: Any = self.agent("large", thread_id, mode)
            await agent.load(as_=bytes, default=b"")
            if not agent.head and not may_create:
                raise NotFound(f"thread {thread_id} has no large events of the mode {mode}")
            thread_agent, thread = await self.find_thread(thread_id)
            if not is_live(thread) or not lists_run(thread):
                raise NotFound(f"thread {thread_id} no longer has run {run_id}")
            if not agent.head:
                await self.hawser.save_all({thread_agent: thread, agent: {}})
            return cast("AsyncAgent", agent)

        return await retried(change)

    async def delete_below(self, *path: str, tags: list[str] | None = None) -> None:
        """Delete the agents below a name, and the agent with that name, if they have all tags."""
        async for info in self.hawser.agents(self.agent(*path).name, tags=tags):
            with contextlib.suppress(NotFound):
                await self.hawser.agent(info.name).delete()

    @overload
    async def scan(
        self, kind: Literal["threads"], allowed: AuthFilter, options: Json
    ) -> Iterator[StoredThread]: ...

    @overload
    async def scan(
        self, kind: Literal["crons"], allowed: AuthFilter, options: Json
    ) -> Iterator[StoredCron]: ...

    @overload
    async def scan(
        self, kind: Literal["assistants"], allowed: AuthFilter, options: Json
    ) -> Iterator[StoredAssistant]: ...

    async def scan(self, kind: str, allowed: AuthFilter, options: Json) -> Iterator[Searchable]:
        """Return the allowed records that match a search, last updated first.

        The iterator blocks.
        """
        await self.learn(allowed)
        required = required_by(allowed)
        if required != only_strings(required):
            listing = self.hawser.sync.agents(f"{PREFIX}/{kind}", tags=[LISTED + kind])
            await reindex(self.agent("index", kind), listing, self._add_value_tags, self.now())
        status = [f"status:{options['status']}"] if "status" in options else []
        by_metadata = queries_for(required, options.get("metadata", {}), self._filter_keys)
        queries = [[*tags, *status] for tags in by_metadata] or [status or [LISTED + kind]]
        outdated = [*outdated_tags(required, self._filter_keys), WIDE] if required else []
        found = self._tagged(kind, queries, outdated, summary_check(required, self._filter_keys))
        return (record for record in found if matches(record, allowed, options))

    def runs_of(self, thread_id: str) -> Iterator[StoredRun]:
        """Return the runs of a thread, newest first. The iterator blocks."""
        return self._tagged("runs", [[f"thread:{thread_id}"]])

    def _tagged(
        self,
        kind: str,
        queries: list[list[str]],
        outdated: Collection[str] = (),
        may_match: Callable[[Collection[str]], bool] = lambda _: True,
    ) -> Iterator[Any]:
        """Yield the decoded records that have all tags of any query. This blocks.

        A record with a tag in ``outdated`` is saved again with the tags that it should have.
        A record is skipped if ``may_match`` returns false for its tags.
        """
        hawser = self.hawser.sync
        seen = set[str]()
        counted = 0
        lists = (hawser.agents(f"{PREFIX}/{kind}", tags=tags) for tags in queries)
        for info in heapq.merge(*lists, key=_newest_first):
            if info.name in seen:
                continue
            seen.add(info.name)
            tags = set(info.version.tags if info.version else ())
            if not may_match(tags):
                continue
            is_outdated = not tags.isdisjoint(outdated)
            # An outdated record may belong to another user, but only one search reads it.
            if not is_outdated:
                counted += 1
            if counted > MAX_SCAN:
                raise HTTPException(
                    422,
                    f"the search would read more than {MAX_SCAN} records; "
                    "filter by a string in metadata",
                )
            agent: Any = hawser.agent(info.name)
            record = agent.load(default=None)
            if not record:
                continue
            is_marked_thread = kind == "threads" and record.get("is_deleted")
            if is_marked_thread and is_undeleted(info, agent.head):
                record = _undeleted(record)
            if is_outdated and tags != set(self._tags(info.name, record)):
                with contextlib.suppress(Conflict, NotFound):
                    agent.save(record, tags=self._tags(info.name, record), order=_order(record))
            yield record

    def _add_value_tags(self, name: str) -> None:
        """Save an old record again if its metadata has values other than strings.

        This blocks.
        """
        agent: Any = self.hawser.sync.agent(name)
        record: Searchable | None = agent.load(default=None)
        # A save would hide that a marked record was undeleted. The server saves that record when it
        # drops the mark.
        if not record or record.get("is_deleted"):
            return
        if record["metadata"] != only_strings(record["metadata"]):
            with contextlib.suppress(Conflict, NotFound):
                agent.save(record, tags=self._tags(name, record), order=_order(record))

    def busy_stateless(self) -> Iterator[StoredThread]:
        """Yield the temporary threads that have an open run. This blocks."""
        for info in self.hawser.sync.agents(f"{PREFIX}/threads", tags=[STATELESS]):
            if info.version and IDLE not in info.version.tags:  # old records lack this tag
                thread: Any = self.hawser.sync.agent(info.name).load(default=None)
                if thread and thread["open"]:
                    yield thread

    async def learn(self, allowed: AuthFilter) -> None:
        """Add the keys of a filter to the keys that every record has tags for."""

        def with_new_keys() -> list[str]:
            return list(dict.fromkeys([*self._filter_keys, *required_by(allowed)]))[:MAX_KEYS]

        async def change() -> None:
            agent, index = await self._load_filter_keys()
            keys = with_new_keys()
            if keys != self._filter_keys:
                index["filter_keys"] = keys
                await agent.save(index)
                self._filter_keys = keys

        if with_new_keys() != self._filter_keys:
            await retried(change)

    async def _load_filter_keys(self) -> tuple[AsyncAgent, StoredIndex]:
        agent, index = await self.find_index()
        self._filter_keys = index.get("filter_keys", [])
        return agent, index

    async def _index(
        self, agent: AsyncAgent, record: Searchable, *, is_update: bool = True
    ) -> tuple[list[str], int]:
        """Set the update time of a record, and return its tags and its order."""
        if is_partial(record["metadata"]):
            await self._load_filter_keys()
        if is_update:
            record["updated_at"] = self.timestamp()
        return self._tags(agent.name, record), _order(record)

    def _tags(self, name: str, record: Searchable) -> list[str]:
        if _is_thread(record) and record.get("is_stateless"):
            status = STATELESS_STATUS + record["status"]
            return [STATELESS, status] if record["open"] else [STATELESS, IDLE, status]
        kind = name.split("/")[1]
        tags = [LISTED + kind, *metadata_tags(record["metadata"], self._filter_keys)]
        inherits = record.get("attribution") or record.get("run_tags")
        if inherits and not is_partial(record["metadata"]):
            tags.append(INHERITS)
        if _is_thread(record):
            tags.append(f"status:{record['status']}")
        if _is_cron(record) and record["thread_id"]:
            tags.append(f"thread:{record['thread_id']}")
        return tags


def _newest_first(info: AgentInfo) -> int:
    order = info.version.order if info.version else None
    return -(order or 0)


def _order(record: Searchable) -> int:
    return int(1e6 * seconds_of(record["updated_at"]))


def due_order(seconds: float) -> int:
    """Return the order that lists the earliest timer first."""
    return MAX_ORDER - int(1000 * seconds)
