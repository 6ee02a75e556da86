# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The LangGraph checkpointer."""

from __future__ import annotations

import asyncio
import builtins
import contextlib
import functools
import heapq
import itertools
import os
import re
import secrets
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Literal, cast

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import (
    WRITES_IDX_MAP,
    BaseCheckpointSaver,
    ChannelVersions,
    Checkpoint,
    CheckpointMetadata,
    CheckpointTuple,
    DeltaChannelHistory,
    PendingWrite,
    get_checkpoint_id,
    get_checkpoint_metadata,
)
from langgraph.checkpoint.serde.base import SerializerProtocol
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer
from langgraph.checkpoint.serde.types import INTERRUPT

from .._adapters.cache import LRUCache
from .._base.errors import Busy, Invalid, NotFound
from .._base.tags import Tagging
from .._client.aio import _call, _wait
from .._client.client import Hawser, client_of
from .._leases.hold import TTL, Hold, checked_ttl
from .._store.agent import Agent, Owned, time_for
from .._store.several import LazyStates, load_all
from .._tasks.calls import in_thread
from ._checkpoints.interrupts import ANSWERED, ASKS, with_question
from ._checkpoints.status import DONE, STATUS, WAITING
from ._checkpoints.thread import Change, CheckpointLog, HeldWrites, RecordVersion, newest_first
from ._common.connection import Connection, Ready, connect
from ._runs.monitor import RunMonitor, monitor_of
from ._runs.ownership import Ownership
from ._runs.request import Request
from ._runs.run import Run, run_of, topics_of
from ._runs.scope import BREAKPOINT, REQUEST, Scope, scope_of
from ._runs.takeover import current_takeover, decline, takeovers
from ._streams.answers import MESSAGES
from ._streams.reconcile import Reconciler
from ._streams.stream import GraphStream
from .compat import REPLAYS, Loop, is_walking, read, starting_run, tasks_after, updated_channels
from .errors import CannotResume
from .errors import CheckpointGone as CheckpointGone
from .errors import ConcurrentRun as ConcurrentRun
from .labels import Filter, label_of, labels_of
from .listed import Listed
from .place import HASHED, Place, many, place_at, place_of, thread_of
from .record import CARRIED, ChannelVersion, History, Record, Unpacked, Value, Write, unpack
from .resumer import Resumer
from .transcript import KIND as TRANSCRIPT
from .transcript import dump_transcript, is_transcript, load_transcript, ref_to
from .values import dump, load

if TYPE_CHECKING:
    from typing_extensions import Self

CONCURRENCY = 8  # the default of resume
BATCH = 16  # checkpoints that are read together
BATCH_SIZE = 16 << 20  # bytes of a response after which a listing requests no further checkpoint
BATCH_STATES = 2  # the same limit as a multiple of the largest state, if that allows more
MAX_SAVING = 8  # a listing expects that deltas and compression save at most this factor
# Seconds that a run waits for another run; the lock of a crashed process expires in that time.
WAIT = TTL + 1
# The lowest max_concurrency that suffices for held writes, their checkpoint, and the reader of a
# stream.
MIN_THREADS = 3
# Digits in a channel version, as in LangGraph's Agent Server; LangGraph compares versions as
# strings.
DIGITS = 32
SHORT_VERSION = re.compile(r"\d{10}\.[0-9a-f]{8}")  # the format of earlier releases

# A key in a run's config: whether the run started at the newest checkpoint, and not at an explicit
# one. The key is missing if the thread had no checkpoint.
FOLLOWS = "__hawser_follows"
CHILD = "__hawser_child"  # in a parent's config during a walk over ancestors: the child's record
RESUMED = "resumed"  # the label of a checkpoint that a resumed run has saved

# The writes that checkpoints carry for their parents, by agent and version.
Carried = dict[tuple[str, int], tuple[Write, ...]]


class HawserSaver(BaseCheckpointSaver[str]):
    """Stores LangGraph checkpoints in Hawser, for ``invoke`` and for ``ainvoke``.

    A thread is an agent, ``langgraph/<thread_id>``, and each checkpoint is a version of that agent.
    Only the changes are sent and stored. A list in ``thread_tags``, beside ``thread_id`` in the
    config, replaces the agent's tags.

    With ``writers="one"``, a run waits up to 4 s for another run on its thread, and then fails with
    :class:`ConcurrentRun`. With ``"any"``, both runs proceed, as with other checkpointers, and the
    thread continues from the newest checkpoint.

    If the process dies or stalls for ``ttl`` seconds during a run, :meth:`resume` in any process
    takes over the thread. Checkpoints store the run's arguments for that purpose. They store its
    ``context`` only with ``store_context``, because a context often holds secrets and connections.

    With ``stream``, the thread's output stream shows the thread's AI messages, and previews a
    model's text as it arrives.
    """

    _is_served = False

    def __init__(
        self,
        hawser: Hawser | None = None,
        *,
        prefix: str = "langgraph",
        writers: Literal["any", "one"] = "any",
        serde: SerializerProtocol | None = None,
        ttl: float = TTL,
        stream: bool = False,
        store_context: bool = False,
    ) -> None:
        super().__init__(serde=serde)
        if writers not in ("any", "one"):
            raise Invalid(f'writers must be "any" or "one", not {writers!r}')
        if not prefix:
            raise Invalid('the prefix must not be empty: use a name such as "langgraph"')
        self.hawser = client_of(hawser)
        self._prefix = prefix
        self._writers = writers
        self._stream = stream
        self._store_context = store_context
        self._ttl = checked_ttl(ttl)
        self._monitor: RunMonitor | None = None
        self._logs = LRUCache(
            lambda name: CheckpointLog(self.hawser.agent(name), place_at(prefix, name) or Place(""))
        )

    @classmethod
    def from_conn_string(
        cls, conn_string: str, *, pipeline: bool = False, **options: Any
    ) -> Connection[Self]:
        """Create a saver as ``PostgresSaver`` and ``AsyncPostgresSaver`` do.

        Use it in a ``with`` or ``async with`` block.

        Args:
            conn_string: The addresses of nodes, or ``file:PATH`` for a local folder.
            pipeline: Ignored.
            **options: Further arguments of the class.

        Returns:
            A context manager that yields the saver, and closes its connections.

        Raises:
            Invalid: The connection string is for PostgreSQL, or is not a valid address.
        """
        saver = cls(connect(conn_string), **options)
        return Connection(saver, saver._close)

    def _close(self) -> None:
        if self._monitor:
            self._monitor.close()
        self.hawser.close()

    def setup(self) -> Ready:
        """Do nothing, because Hawser needs no tables.

        The method exists for programs that were written for PostgreSQL.

        Returns:
            An object that async programs can await.
        """
        return Ready()

    @property
    def _is_secret(self) -> bool:
        """Whether the contents of threads must be hidden from nodes."""
        return not isinstance(self.serde, JsonPlusSerializer)

    def _log(self, place: Place) -> CheckpointLog:
        """Return the checkpoint log of a place."""
        log = self._logs[place.agent(self.hawser, self._prefix)]
        log.place, log.root = place, self._log(Place(place.thread)) if place.ns else None
        log.is_served = self._is_served
        return log

    def get_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        """Return the checkpoint that a config names, by default the newest one of its thread."""
        place, id = place_of(config), get_checkpoint_id(config)  # noqa: A001
        log, loop = self._log(place), starting_run()
        run = self._run_of(loop, place)
        if run:
            run.acquire_lock(WAIT)
        record = log.read(id)
        if record is None and loop and id and log.newest:
            raise _gone(place, id)
        saved = self._tuple(place, record, follows=not id) if record else None
        if run and not run.stored:
            run.prepare(
                record,
                saved,
                self.serde,
                store_context=self._store_context,
                is_secret=self._is_secret,
            )
        scope = _enter(loop, log, run)
        if run:
            run.begin(record)
        if loop and scope and place.ns:
            # The checkpoint may belong to a process that has taken over.
            scope.run.check(refresh=True)
        if loop and scope and scope.run.is_resumed and record and saved:
            end = scope.run.request.replay
            if place.ns and end and not scope.has_saved(record):
                return self._memory_before(loop, config, end)
            return scope.resume(loop, record, saved)
        child = config["configurable"].get(CHILD) if record is None else None
        if child:
            return self._placeholder_parent(place, child)
        return saved

    def _memory_before(
        self, loop: Loop, config: RunnableConfig, end: str
    ) -> CheckpointTuple | None:
        """Start a subgraph from its last checkpoint before ``end``.

        LangGraph does the same in a run from an old checkpoint.
        """
        loop.take_input()
        loop.configure(FOLLOWS, False)
        return next(self.list(config, before=place_of(config).config(end), limit=1), None)

    def _tuple(self, place: Place, record: Record, *, follows: bool) -> CheckpointTuple:
        about = self._tuple_fields(place, record)
        if record.histories.keys() - {CARRIED} and record.parent and is_walking():
            about["parent_config"]["configurable"][CHILD] = record
        if self._writers == "one":
            about["config"]["configurable"][FOLLOWS] = follows
        return CheckpointTuple(checkpoint=self._checkpoint(record), **about)

    def _run_of(self, loop: Loop | None, place: Place) -> Run | None:
        """Return the object that follows a root graph's starting run; the first call creates it."""
        if not loop or place.ns:
            return None
        run = run_of(loop.manager)
        if run:
            return run
        if not self._monitor or self._monitor.pid != os.getpid():
            self._monitor = monitor_of(self.hawser, self._ttl)
        log = self._log(place)
        run = Run(log, self._prefix, self._monitor, loop, current_takeover(log))
        if self._stream:
            run.stream = GraphStream(
                run, log, loop, Reconciler(self, log, loop.channels.get(MESSAGES))
            )
        if self._writers == "one" and (log.is_taken_over or not isinstance(log.agent, Owned)):
            run.lock = Hold(self.hawser, "locks", f"{log.agent.name}/run", TTL, {"capacity": 1})
        return run

    def _placeholder_parent(self, place: Place, child: Record) -> CheckpointTuple:
        """Return a substitute for a removed parent, with the history of the child's delta channels.

        LangGraph's Agent Server walks over the parents of a checkpoint instead of calling
        get_delta_channel_history.
        """
        checkpoint = {
            **self._load(child.checkpoint),
            "id": child.parent,
            "channel_versions": {},
            "versions_seen": {},
        }
        checkpoint["channel_values"] = {
            name: self._load(past.seed) for name, past in child.histories.items() if past.seed
        }
        writes = self._pending(
            [write for past in child.histories.values() for write in past.writes]
        )
        return CheckpointTuple(
            place.config(child.parent), cast("Checkpoint", checkpoint), {}, None, writes
        )

    def _checkpoint(self, record: Record) -> Checkpoint:
        """Return a checkpoint with the values of its channels."""
        checkpoint = self._load(record.checkpoint)
        checkpoint["channel_values"] = {
            name: self._load(value) for name, (_, value) in record.channels.items()
        }
        for versions in (
            checkpoint["channel_versions"],
            *checkpoint.get("versions_seen", {}).values(),
        ):
            versions.update(
                {name: _pad_version(version, record) for name, version in versions.items()}
            )
        return checkpoint  # type: ignore[no-any-return]

    def _tuple_fields(self, place: Place, record: Record) -> dict[str, Any]:
        """Return the fields of a CheckpointTuple other than the checkpoint."""
        return {
            "config": place.config(record.id),
            "metadata": place.own_metadata(self._load(record.metadata)),
            "parent_config": place.config(record.parent) if record.parent else None,
            "pending_writes": self._pending(record.writes),
        }

    def _pending(self, writes: Sequence[Write]) -> list[PendingWrite]:
        return [(write.task, write.channel, self._load(write.value)) for write in writes]

    def _load(self, value: Value | None) -> Any:
        assert value is not None  # noqa: S101
        return ref_to(value) if value.kind == TRANSCRIPT else load(self.serde, value)

    def put(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        """Save a checkpoint after the one in the config, and return a config that names it."""
        if metadata.get("source") != "update":
            self._wait_for_decisions(config, checkpoint["id"])
        scope = scope_of(config) if metadata.get("source") == "loop" else None
        if scope:
            scope.wait_for_writes(get_checkpoint_id(config))
        log, change, new_config = self._enqueue_put(config, checkpoint, metadata, new_versions)
        log.wait(change)
        reconcile = self._reconciliation(log, config, checkpoint["id"])
        if reconcile:
            reconcile()
        return new_config

    def _wait_for_decisions(self, config: RunnableConfig, checkpoint_id: str) -> None:
        """Wait for the decisions that precede a change, but are still on another thread.

        An async graph needs no wait, because its saves begin in their order.
        """
        place = place_of(config)
        scope = _scope(config, self._log(place))
        if scope and scope.place == place:
            scope.run.decisions.wait_until_queued(place.ns, checkpoint_id)

    def _reconciliation(
        self,
        log: CheckpointLog,
        config: RunnableConfig,
        id: str,  # noqa: A002
    ) -> Callable[[], None] | None:
        """Return the function that reconciles the stream with a saved checkpoint, if needed."""
        if not self._stream or log.root:
            return None
        channels = updated_channels()
        if channels is not None:
            return functools.partial(
                Reconciler(self, log, channels.get(MESSAGES)).update,
                get_checkpoint_id(config) or "",
            )
        scope = _scope(config, log)
        return (
            functools.partial(scope.run.stream.on_saved, id) if scope and scope.run.stream else None
        )

    def _enqueue_put(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> tuple[CheckpointLog, Change, RunnableConfig]:
        place = place_of(config)
        log, change = self._log(place), self._put(config, checkpoint, metadata, new_versions)
        if not place.ns:
            change.tagging = Tagging.of(config["configurable"].get("thread_tags"))
        # A run writes its input to the channels without waiting for its first checkpoint, unless it
        # has only one thread.
        is_input_of_run = metadata.get("source") == "input" and (log.root or log).status.runs
        if is_input_of_run and config.get("max_concurrency") != 1:
            change.expects_writes = True
        scope = None if metadata.get("source") == "update" else _scope(config, log)
        if scope and scope.place == place:
            scope.newest, change.held, scope.held = checkpoint["id"], scope.held, None
        log.enqueue(change)
        return log, change, place.config(checkpoint["id"])

    def _put(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
        *,
        is_moved: bool = False,
    ) -> Change:
        """Return the change that saves a checkpoint.

        ``is_moved`` skips the check of the parent for a copied checkpoint.
        """
        place, where = place_of(config), config["configurable"]
        parent = get_checkpoint_id(config) or ""
        follows = (
            where.get(FOLLOWS, True) and not where.get(REPLAYS) and metadata.get("source") != "fork"
        )
        fresh: dict[str, Value] = {}
        rest = {key: value for key, value in checkpoint.items() if key != "channel_values"}
        about = get_checkpoint_metadata(config, metadata)
        labels = labels_of(about, is_secret=self._is_secret)
        scope = (
            None
            if is_moved or metadata.get("source") == "update"
            else _scope(config, self._log(place))
        )
        run = scope.run if scope else None
        if scope and scope.place == place:
            labels |= scope.labels(metadata)
        if run and run.is_resumed:
            labels[RESUMED] = "true"
        # Channel names and versions need no encryption, because the state's header contains them in
        # plaintext.
        names = self.serde.serde if isinstance(self.serde, EncryptedSerializer) else self.serde

        def apply(log: CheckpointLog, record: Record | None) -> Record:
            if run:
                run.decisions.save_before(log, checkpoint["id"])
            if not is_moved:
                _reject_purged(log, run, parent, checkpoint["id"])
                self._admit(log, run, parent, checkpoint["id"], follows=follows)
            before = log.find(parent)
            is_new = not is_moved and not (record and record.checkpoint)
            has_lost_parent = is_new and parent and not before and log.newest
            if has_lost_parent and not _is_self_contained(checkpoint, metadata, new_versions):
                raise _gone(place, parent)
            channels: dict[str, tuple[ChannelVersion, Value]] = {}
            for name, version in checkpoint["channel_versions"].items():
                old = before.channels.get(name) if before else None
                is_unchanged = name not in new_versions
                if is_unchanged and before and old and _pad_version(old[0], before) == version:
                    channels[name] = version, old[1]
                elif name in checkpoint["channel_values"]:
                    value = checkpoint["channel_values"][name]
                    if is_transcript(value):
                        fresh[name] = dump_transcript(self.serde, value, log.values(parent))
                    elif name not in fresh:
                        fresh[name] = dump(self.serde, value, old[1] if old else None)
                    channels[name] = version, fresh[name]
            if place.ns and not run and before and REQUEST in before.labels:
                # A correction does not approve a breakpoint.
                labels.update(
                    {
                        key: before.labels[key]
                        for key in (REQUEST, BREAKPOINT)
                        if key in before.labels
                    }
                )
            log.status.on_change(run)
            active = log.status.active() if checkpoint["id"] >= log.newest else None
            if active and not active.has_work(checkpoint):
                log.status.stop(checkpoint["id"], {STATUS: DONE})
            elif active and BREAKPOINT in labels:
                log.status.stop(checkpoint["id"], {STATUS: WAITING})
            elif metadata.get("source") == "loop":
                log.status.advance(parent, checkpoint["id"])
            return Record(
                checkpoint["id"],
                parent,
                dump(names, rest),
                dump(self.serde, about, before.metadata if before else None),
                channels,
                record.writes if record else (),
                _histories(before, channels, metadata),
                {
                    **labels,
                    **{
                        key: record.labels[key]
                        for key in (ASKS,)
                        if record and key in record.labels
                    },
                },
                run.stored if run and not place.ns else None,
            )

        return Change(checkpoint["id"], apply)

    def _admit(
        self,
        log: CheckpointLog,
        run: Run | None,
        parent: str,
        id: str,  # noqa: A002
        *,
        follows: bool,
    ) -> None:
        """Raise ConcurrentRun if a checkpoint must not be saved.

        Such a checkpoint would erase the work of a writer that has priority, or would itself be
        lost.
        """
        has_advanced = follows and log.newest not in (parent, id)
        if run:
            run.check(refresh=bool(log.root))
            if not log.root:
                has_advanced = not run.advance(id)
            if has_advanced and run.is_resumed:
                run.give_way()
        # The thread continues from the greatest id, and a resumed run may have saved a greater one
        # before it could yield.
        is_hidden = (
            id < log.newest != parent
            and (newest := log.find(log.newest))
            and RESUMED in newest.labels
        )
        if is_hidden or (has_advanced and self._writers == "one"):
            raise ConcurrentRun(
                f"thread {log.place.thread!r} has advanced from checkpoint {parent or 'none'} "
                f"to {log.newest or 'none'}"
            )

    def put_writes(
        self,
        config: RunnableConfig,
        writes: Sequence[tuple[str, Any]],
        task_id: str,
        task_path: str = "",
    ) -> None:
        """Save a task's writes for the checkpoint in the config."""
        self._wait_for_decisions(config, config["configurable"]["checkpoint_id"])
        log, change = self._enqueue_writes(config, writes, task_id, task_path)
        log.wait(change)

    def _enqueue_writes(
        self,
        config: RunnableConfig,
        writes: Sequence[tuple[str, Any]],
        task_id: str,
        task_path: str,
    ) -> tuple[CheckpointLog, Change]:
        id = config["configurable"]["checkpoint_id"]  # noqa: A001
        place = place_of(config)
        dumped: list[Write] = []  # a retry after a conflict reuses these
        log = self._log(place)
        scope = _scope(config, log)
        run = scope.run if scope else None

        def serialize() -> Sequence[Write]:
            dumped[:] = dumped or [
                Write(
                    task_id,
                    WRITES_IDX_MAP.get(channel, index),
                    channel,
                    task_path,
                    dump(self.serde, value),
                )
                for index, (channel, value) in enumerate(writes)
            ]
            return dumped

        def apply(log: CheckpointLog, record: Record | None) -> Record | None:
            if run:
                run.decisions.save_before(log, id)
                run.check(refresh=bool(place.ns))
            if record is None and id <= log.deleted:
                return None  # saving would recreate a deleted thread
            before = record or _early_record(id, log.find(log.newest))
            after = before.add(serialize())
            if not place.ns:  # the root graph also receives the interrupts of its subgraphs
                if not (run and run.has_asked(id)) or INTERRUPT in dict(writes):
                    # A sibling's answer closes no new question.
                    after = replace(
                        after, labels=with_question(after.labels, writes, is_secret=self._is_secret)
                    )
                log.status.on_change(run)
                if run and run.continues(id, task_id):
                    after = replace(after, request=run.stored)
                if scope and id >= log.newest and log.status.active():
                    tasks = tasks_after(scope.progress.ref(), id)
                    if scope.run.is_waiting(
                        after, task_id, [channel for channel, _ in writes], tasks
                    ):
                        log.status.stop(id, {STATUS: WAITING})
            return record if after == before else after

        change = Change(id, apply, may_be_early=True)
        has_threads = (config.get("max_concurrency") or MIN_THREADS) >= MIN_THREADS
        if (
            scope
            and scope.newest == id
            and has_threads
            and scope.progress.ends_step(task_id, (name for name, _ in writes))
        ):
            log.hold(change)
            scope.held = HeldWrites(change, serialize)
        else:
            log.enqueue(change)
        if scope:
            scope.run.decisions.on_writes(log, change, task_id, writes)
            scope.on_writes(id)
        return log, change

    def list(
        self,
        config: RunnableConfig | None,
        *,
        filter: dict[str, Any] | None = None,  # noqa: A002
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> Iterator[CheckpointTuple]:
        """Yield the checkpoints of one thread or of all threads, newest first.

        ``filter`` contains the metadata that a checkpoint must have. ``before`` limits the list to
        earlier checkpoints. Each checkpoint is decoded on first access.
        """
        id = get_checkpoint_id(config) if config else None  # noqa: A001
        end = get_checkpoint_id(before) if before else None
        wanted = Filter(filter)
        loop = starting_run() if config and end else None
        if config and loop:
            # A subgraph starts in a run from an old checkpoint.
            _enter(loop, self._log(place_of(config)), None)
        where = (config or {}).get("configurable", {})
        given = Place(thread_of(where.get("thread_id")), where.get("checkpoint_ns") or "")
        places = self._places(self._names(config))
        records = heapq.merge(
            *(newest_first(self.hawser, name, id) for name in places), reverse=True
        )
        candidates = (
            entry
            for entry in records
            if (not end or entry.id < end) and wanted.check_labels(entry.labels) is not False
        )
        left = limit
        carried: Carried = {}

        def match(name: str, state: bytes, stored: Unpacked) -> Listed | None:
            nonlocal left
            if not stored.record.checkpoint:
                return None
            place = places[name].resolve(given).resolve(stored.place)
            about = self._tuple_fields(place, stored.record)
            if not wanted.matches(about["metadata"]):
                return None
            left = None if left is None else left - 1
            return Listed.of(functools.partial(self._unpack, state), **about)

        while (left is None or left > 0) and (batch := _next_batch(candidates, left or BATCH)):
            # Without a loop variable, only the caller keeps a checkpoint in memory.
            yield from builtins.filter(None, itertools.starmap(match, self._states(batch, carried)))
        # A subgraph with its own memory looks up its state as of an old checkpoint of its thread.
        if config and end and left == limit and starting_run():
            log = self._log(place_of(config))
            log.refresh()
            if log.is_truncated():
                raise _gone(log.place, f"before {end}")

    def threads(self, *, filter: dict[str, Any] | None = None) -> Iterator[str]:  # noqa: A002
        """Yield the ids of the threads whose newest checkpoint has the metadata in ``filter``.

        For example, a filter can select the threads of one user. A filter of strings and integers
        reads no checkpoint, except for threads that are encrypted or were last saved by an earlier
        release.
        """
        wanted = Filter(filter)
        for agent in self.hawser.agents(self._prefix):
            place = place_at(self._prefix, agent.name)
            if not agent.version or not place or place.ns:
                continue
            verdict = wanted.check_labels(agent.version.labels) if filter else True
            if verdict and not place.thread.startswith(HASHED):
                yield place.thread
            elif verdict is not False:
                log = CheckpointLog(self.hawser.agent(agent.name), place)
                record = log.read(None)
                if record and wanted.matches(log.place.own_metadata(self._load(record.metadata))):
                    yield log.place.thread

    def _unpack(self, state: bytes) -> Checkpoint:
        return self._checkpoint(unpack(state).record)

    def _states(
        self, wanted: Sequence[RecordVersion], carried: Carried
    ) -> Iterator[tuple[str, bytes, Unpacked]]:
        """Return the agent's name, the state and the contents of each existing version.

        The contents lack the channels' values, and include the writes that a child carries.
        ``carried`` keeps such writes for the next call, which then need not load the child again.
        """
        own = {(entry.agent, entry.version) for entry in wanted}
        carriers = {(entry.agent, entry.carrier) for entry in wanted if entry.carrier}
        for key in carried.keys() - carriers:
            del carried[key]
        # Request the versions in ascending order, so that the node can send each as a delta against
        # the previous one.
        versions = sorted(own | (carriers - carried.keys()))
        wait = time_for(max((entry.size for entry in wanted), default=0))
        states: LazyStates | dict[tuple[str, int], bytes]
        if sum(entry.size for entry in wanted) > BATCH_SIZE:
            states = LazyStates(self.hawser, versions, wait)
        else:
            loaded = load_all(self.hawser, versions, wait)
            states = {(name, version): state for name, version, state in loaded}

        def contents(version: tuple[str, int]) -> tuple[bytes, Unpacked] | None:
            state = states.get(version)
            if state is None:
                return None
            stored = unpack(state, with_values=False)
            carried[version] = stored.record.carried
            return state, stored

        def complete(entry: RecordVersion) -> tuple[str, bytes, Unpacked] | None:
            carrier = entry.agent, entry.carrier
            if entry.carrier and carrier not in carried:
                contents(carrier)
            found = contents((entry.agent, entry.version))
            if not found:
                return None
            (state, stored), writes = found, carried.get(carrier)
            if writes and not stored.record.writes:
                stored = replace(stored, record=stored.record.add(writes))
            return entry.agent, state, stored

        return filter(None, map(complete, wanted))

    def _places(self, names: Iterable[str]) -> dict[str, Place]:
        """Return the places of agents by name, without the agents that no thread id maps to."""
        return {name: place for name in names if (place := place_at(self._prefix, name))}

    def _names(self, config: RunnableConfig | None) -> Iterator[str]:
        """Yield the names of the agents that a config selects.

        Only a config without a thread_id selects all threads.
        """
        where = (config or {}).get("configurable", {})
        if "thread_id" in where and where.get("checkpoint_ns") is None:
            yield from self._agents_of(where["thread_id"])
        elif "thread_id" in where or where.get("checkpoint_ns") is not None:
            yield place_of(config or {}).agent(self.hawser, self._prefix)
        else:
            yield from (agent.name for agent in self.hawser.agents(self._prefix) if agent.version)

    def _agents_of(self, thread_id: object) -> Iterator[str]:
        """Yield the agents of a thread and of its subgraphs. An empty id has none."""
        thread = thread_of(thread_id)
        if thread:
            place = Place(thread)
            for name in dict.fromkeys(
                [place.agent(self.hawser, self._prefix), place.path(self._prefix)]
            ):
                yield from (agent.name for agent in self.hawser.agents(name) if agent.version)

    def agent(self, thread_id: object) -> Agent:
        """Return the agent that stores a thread, for example to read its output stream.

        The thread need not exist. The agent's name contains the id in percent-encoding, or a hash
        of a long id.

        Raises:
            Invalid: The id is empty.
        """
        return self.hawser.agent(
            place_of({"configurable": {"thread_id": thread_id}}).agent(self.hawser, self._prefix)
        )

    def own(self, thread_id: str, *, ttl: float = TTL, timeout: float | None = None) -> Ownership:
        """Own a thread during a block. Other workers wait until the block ends.

        For example::

            with saver.own("thread-1") as own:  # or: async with
                graph.invoke(message, {"configurable": {"thread_id": "thread-1"}})

        A node of the graph can call ``own.effect`` for calls that must not happen twice in the
        thread.

        If this process dies or stalls for ``ttl`` seconds, the next worker gets the thread, and
        further writes of this process are rejected. From then on the thread and its subgraphs
        accept writes from owners only. ``timeout`` limits the wait, which then raises
        :class:`Busy`.
        """
        return Ownership(
            self._log(place_of({"configurable": {"thread_id": thread_id}})), ttl, timeout
        )

    def unfinished(self, graph: Any = None) -> Iterator[RunnableConfig]:
        """Yield the threads whose process died during a run, and end when none is left.

        No other process gets a thread until the loop continues, so resume each thread inside the
        loop::

            for config in saver.unfinished():
                graph.invoke(None, config)

        If threads appear to be running, the loop waits ``ttl`` + 1 seconds, in which the lease of a
        dead process expires.

        Args:
            graph: Yield only the threads of graphs with this graph's name. By default all threads
                are yielded.

        Yields:
            The config of the crashed run. A run with this config also gets that run's breakpoints
            and answers, and never passes a breakpoint. It raises :class:`CannotResume` if it lacks
            a value or a context that is not stored.
        """
        with contextlib.closing(takeovers(self, _topics(graph))) as found:
            for takeover in found:
                yield takeover.enter()

    async def aunfinished(self, graph: Any = None) -> AsyncIterator[RunnableConfig]:
        """Async version of :meth:`unfinished`."""
        found = takeovers(self, _topics(graph))
        try:
            while takeover := await _wait(lambda: next(found, None), lambda: None):
                yield takeover.enter()
        finally:
            await _call(found.close)

    def resume(
        self,
        graph: Any,
        *,
        run: Callable[[RunnableConfig], object] | None = None,
        concurrency: int = CONCURRENCY,
    ) -> Resumer:
        """Resume a graph's threads in the background whenever their process dies.

        Exactly one process resumes each thread. A thread that waits at an interrupt, has finished,
        has failed or was abandoned by its caller is not resumed. After three takeovers without a
        new checkpoint, a thread is left to a person. So is a thread whose arguments cannot be
        restored. A resumed run stops as soon as another writer changes its thread.

        Args:
            graph: A graph that was compiled with this saver. Graphs that share a prefix need
                different names.
            run: A function that resumes the thread of a config, and can add the ``context`` and the
                values that are not stored. The default calls ``graph.invoke(None, config)``.
            concurrency: The max number of threads that are resumed at once.

        Returns:
            An object that stops the background work. It is also a context manager.

        Raises:
            Invalid: The graph has another checkpointer, or ``concurrency`` is below 1.
        """
        return Resumer(
            self, graph, run or (lambda config: graph.invoke(None, config)), concurrency, None
        )

    def aresume(
        self,
        graph: Any,
        *,
        run: Callable[[RunnableConfig], object] | None = None,
        concurrency: int = CONCURRENCY,
    ) -> Resumer:
        """Async version of :meth:`resume`.

        It calls ``graph.ainvoke`` or ``run`` in the caller's event loop.
        """
        run = run or (lambda config: graph.ainvoke(None, config))
        return Resumer(self, graph, run, concurrency, asyncio.get_running_loop())

    def answered(self) -> Iterator[RunnableConfig]:
        """Yield the threads whose questions were answered in the console.

        The existing ones come first, and then each new one. The graph finds the answer in the
        thread. The config is that of the run that has asked, as in :meth:`unfinished`. Resume the
        threads in a single process::

            for config in saver.answered():
                graph.invoke(None, config)
        """
        with self.hawser.watch(self._prefix, kinds=["VERSION_SAVED"]) as events:
            names = (
                agent.name
                for agent in self.hawser.agents(self._prefix)
                if agent.version and ANSWERED in agent.version.labels
            )
            saved = (event.name for event in events if event.instance != self.hawser.instance)
            for name in itertools.chain(names, saved):
                with contextlib.suppress(NotFound):
                    version = self.hawser.agent(name).show().version
                    is_answered = version and ANSWERED in version.labels
                    place = place_at(self._prefix, name) if is_answered else None
                    if not version or not place or place.ns:
                        continue
                    log = CheckpointLog(self.hawser.agent(name), place)
                    record = log.read(None)
                    if not record:
                        continue
                    try:
                        request = Request.load(self.serde, record)
                    except CannotResume as error:
                        with contextlib.suppress(Busy):  # the thread's owner continues it
                            decline(log, version.number, error)
                    else:
                        yield request.config_for(log.place.thread)

    def delete_thread(self, thread_id: str) -> None:
        """Delete all checkpoints of a thread, with those of its subgraphs.

        An empty id deletes nothing.
        """
        for name in tuple(self._agents_of(thread_id)):
            self._logs[name].delete()

    def delete_for_runs(self, run_ids: Sequence[str]) -> None:
        """Delete the checkpoints that the given runs have created.

        This method searches all threads.
        """
        runs = set(map(label_of, many(run_ids, "run_ids")))
        for name in self._places(self._names(None)) if runs else ():
            self._logs[name].remove(lambda version: version["labels"].get("run") in runs)

    def prune(self, thread_ids: Sequence[str], *, strategy: str = "keep_latest") -> None:
        """Remove all checkpoints of threads except the newest, or with ``"delete"`` all."""
        if strategy not in ("keep_latest", "delete", "delete_all"):
            # LangGraph's Agent Server passes "delete_all".
            raise Invalid(f'strategy must be "keep_latest" or "delete", not {strategy!r}')
        for thread_id in many(thread_ids, "thread_ids"):
            if strategy != "keep_latest":
                self.delete_thread(thread_id)
                continue
            for name in self._places(self._agents_of(thread_id)):
                self._logs[name].keep_newest()

    def copy_thread(self, source_thread_id: str, target_thread_id: str) -> None:
        """Copy all checkpoints of a thread, with those of its subgraphs, to another one.

        A new thread also gets the tags.
        """
        target = place_of({"configurable": {"thread_id": target_thread_id}}).thread
        for name, place in self._places(self._agents_of(source_thread_id)).items():
            versions = list(newest_first(self.hawser, name))[::-1]
            head = self.hawser.agent(name).show().version
            tags = head.tags if head else ()
            for i in range(0, len(versions), BATCH):
                for _, state, _ in self._states(versions[i : i + BATCH], {}):
                    stored = unpack(state)
                    self._log(Place(target, place.resolve(stored.place).ns)).copy(
                        stored.record, tags
                    )

    def get_delta_channel_history(
        self, *, config: RunnableConfig, channels: Sequence[str]
    ) -> Mapping[str, DeltaChannelHistory]:
        """Return the history of delta channels: each last full value, and the writes since."""
        record = self._log(place_of(config)).read(get_checkpoint_id(config))
        known = record.histories if record else {}
        missing = [name for name in channels if name not in known]
        histories = dict(super().get_delta_channel_history(config=config, channels=missing))
        for name, history in known.items():
            if name in channels:
                seed = {"seed": self._load(history.seed)} if history.seed else {}
                histories[name] = cast(
                    "DeltaChannelHistory", {"writes": self._pending(history.writes), **seed}
                )
        return histories

    def get_transcript(self, *, config: RunnableConfig, ref: Any) -> Any:
        """Return the messages to which a checkpoint points."""
        log, id = self._log(place_of(config)), get_checkpoint_id(config)  # noqa: A001
        log.read(id)
        return load_transcript(self.serde, ref, log.values(id or log.newest))

    async def aget_transcript(self, *, config: RunnableConfig, ref: Any) -> Any:
        """Async version of :meth:`get_transcript`."""
        return await _call(functools.partial(self.get_transcript, config=config, ref=ref))

    async def aget_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        """Async version of :meth:`get_tuple`."""
        run = self._run_of(starting_run(), place_of(config))
        if run and run.lock and not run.lock.fence:
            # Wait on a dedicated thread, because the active run needs the pool.
            await _wait(functools.partial(run.acquire_lock, WAIT), run.lock.release, leave=True)
        return await read(self.get_tuple, config)

    async def aput(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        """Async version of :meth:`put`."""
        log, change, new_config = self._enqueue_put(config, checkpoint, metadata, new_versions)
        await _await_saved(log, change)
        reconcile = self._reconciliation(log, config, checkpoint["id"])
        if reconcile:
            await _call(reconcile)
        return new_config

    async def aput_writes(
        self,
        config: RunnableConfig,
        writes: Sequence[tuple[str, Any]],
        task_id: str,
        task_path: str = "",
    ) -> None:
        """Async version of :meth:`put_writes`."""
        log, change = self._enqueue_writes(config, writes, task_id, task_path)
        await _await_saved(log, change)

    async def alist(
        self,
        config: RunnableConfig | None,
        *,
        filter: dict[str, Any] | None = None,  # noqa: A002
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> AsyncIterator[CheckpointTuple]:
        """Async version of :meth:`list`.

        It decodes each checkpoint on another thread, to avoid blocking the event loop.
        """
        found = map(
            CheckpointTuple._make, self.list(config, filter=filter, before=before, limit=limit)
        )
        while (item := await read(next, found, None)) is not None:
            yield item

    async def adelete_thread(self, thread_id: str) -> None:
        """Async version of :meth:`delete_thread`."""
        await _call(self.delete_thread, thread_id)

    async def adelete_for_runs(self, run_ids: Sequence[str]) -> None:
        """Async version of :meth:`delete_for_runs`."""
        await _call(self.delete_for_runs, run_ids)

    async def aprune(self, thread_ids: Sequence[str], *, strategy: str = "keep_latest") -> None:
        """Async version of :meth:`prune`."""
        await _call(functools.partial(self.prune, thread_ids, strategy=strategy))

    async def acopy_thread(self, source_thread_id: str, target_thread_id: str) -> None:
        """Async version of :meth:`copy_thread`."""
        await _call(self.copy_thread, source_thread_id, target_thread_id)

    async def aget_delta_channel_history(
        self, *, config: RunnableConfig, channels: Sequence[str]
    ) -> Mapping[str, DeltaChannelHistory]:
        """Async version of :meth:`get_delta_channel_history`."""
        return await _call(
            functools.partial(self.get_delta_channel_history, config=config, channels=channels)
        )

    def get_next_version(self, current: ChannelVersion | None, channel: None) -> Any:
        """Return a version for a new value of a channel, which no other branch of the thread uses.

        A thread with numeric versions keeps using numbers, because LangGraph compares versions.
        """
        if isinstance(current, (int, float)):
            return current + 1
        number = int(current.partition(".")[0]) if current else 0
        return f"{number + 1:0{DIGITS}}.{secrets.token_hex(4)}"


def _scope(config: RunnableConfig, log: CheckpointLog) -> Scope | None:
    """Return the scope in a config, unless a node has passed it to another thread or saver."""
    scope = scope_of(config)
    return scope if scope and scope.run.is_on(log) else None


def _enter(loop: Loop | None, log: CheckpointLog, run: Run | None) -> Scope | None:
    """Create the scope of a graph at its first read.

    ``run`` is None for a subgraph, which belongs to the run of its parent.
    """
    if not loop:
        return None
    outer = _scope(loop.config, log)
    if outer and outer.progress.ref() is loop.ref():
        return None
    run = run or (outer.run if outer else None)
    return Scope(run, log.place, loop) if run else None


def _topics(graph: Any) -> tuple[str, ...] | None:
    """Return the queue topics of a graph's threads, or None for the threads of all graphs."""
    if graph is None:
        return None
    if not hasattr(graph, "name"):
        raise TypeError(f"graph must be a compiled graph, not {type(graph).__name__}")
    return topics_of(graph.name)


async def _await_saved(log: CheckpointLog, change: Change) -> None:
    """Do what ``log.wait`` does.

    A change that another caller saves needs no thread. A cancelled call still saves its change.
    """
    delay = change.delay
    if delay:
        loop, ended = asyncio.get_running_loop(), asyncio.Event()

        def end() -> None:
            with contextlib.suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(ended.set)

        delay.on_end(end)
        timer = loop.call_later(delay.timeout, ended.set)
        try:
            await ended.wait()
        except asyncio.CancelledError:
            in_thread(functools.partial(log.wait, change))
            raise
        finally:
            timer.cancel()
    if change.is_done:
        log.save(change)  # this only raises the change's error
    else:
        await _call(log.save, change, always=True)


def _next_batch(candidates: Iterator[RecordVersion], limit: int) -> list[RecordVersion]:
    """Return the next versions that a listing reads together.

    The node sends a delta for most versions that it stores in few bytes.
    """
    batch, size = [], 0
    for entry in itertools.islice(candidates, min(limit, BATCH)):
        batch.append(entry)
        size += min(max(MAX_SAVING * entry.stored_size, entry.size // MAX_SAVING), entry.size)
        if size >= max(BATCH_SIZE, BATCH_STATES * max(each.size for each in batch)):
            break
    return batch


def _early_record(id: str, newest: Record | None) -> Record:  # noqa: A002
    """Return a record for writes that arrive before their checkpoint.

    It contains the values of the newest checkpoint, so that the deltas to the previous and next
    states are small.
    """
    return (
        replace(newest, id=id, parent="", checkpoint=None, writes=(), labels={})
        if newest
        else Record(id)
    )


def _pad_version(version: ChannelVersion, record: Record) -> ChannelVersion:
    """Convert an earlier release's or TypeScript's channel version to get_next_version's format."""
    if isinstance(version, str):
        return version.zfill(DIGITS + 9) if SHORT_VERSION.fullmatch(version) else version
    is_typescript = record.checkpoint and record.checkpoint.kind == "json"
    return f"{version:0{DIGITS}}.0" if is_typescript and isinstance(version, int) else version


def _reject_purged(log: CheckpointLog, run: Run | None, parent: str, id: str) -> None:  # noqa: A002
    """Raise CheckpointGone if a checkpoint continues a purged one.

    Its writes and its descendants are then rejected too.
    """
    if parent and (parent <= log.purged or (log.is_purged and not run)) and not log.find(parent):
        log.purged = log.deleted = max(log.deleted, id)
        raise log.purge_error()


def _gone(place: Place, id: str) -> CheckpointGone:  # noqa: A002
    subgraph = f", subgraph {place.ns!r}," if place.ns else ""
    return CheckpointGone(
        f"thread {place.thread!r}{subgraph} has no checkpoint {id} to continue from"
    )


def _is_self_contained(
    checkpoint: Checkpoint, metadata: CheckpointMetadata, new_versions: ChannelVersions
) -> bool:
    """Report whether a checkpoint is complete without its parent.

    That is the case if its run has read the parent, and it has all values.
    """
    versions = checkpoint["channel_versions"]
    deltas = (
        name for name in metadata.get("counters_since_delta_snapshot") or () if name in versions
    )
    return any(name not in new_versions for name in versions) and all(
        name in checkpoint["channel_values"] for name in deltas
    )


def _histories(
    before: Record | None,
    channels: Mapping[str, tuple[ChannelVersion, Value]],
    metadata: CheckpointMetadata,
) -> dict[str, History]:
    """Return the histories of the delta channels that have no value in a checkpoint."""
    histories: dict[str, History] = {}
    for name in metadata.get("counters_since_delta_snapshot") or ():
        if before is None or name in channels:
            continue
        if name in before.channels:
            past = History(before.channels[name][1])
        elif name in before.histories or not before.parent:
            past = before.histories.get(name, History())
        else:
            continue  # the writer of the parent did not store the history
        writes = tuple(write for write in before.writes if write.channel == name)
        histories[name] = History(past.seed, past.writes + writes)
    return histories
