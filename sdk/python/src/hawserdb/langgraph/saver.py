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
from collections.abc import AsyncIterator, Callable, Generator, Iterator, Mapping, Sequence
from typing import Any, Literal, Self, cast

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import (
    BaseCheckpointSaver,
    ChannelVersions,
    Checkpoint,
    CheckpointMetadata,
    CheckpointTuple,
    DeltaChannelHistory,
    get_checkpoint_id,
)
from langgraph.checkpoint.serde.base import SerializerProtocol
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer

from .._adapters.cache import LRUCache
from .._base.errors import Invalid
from .._base.tags import Tagging
from .._client.aio import _call, _wait
from .._client.client import Hawser, client_of
from .._leases.hold import TTL, Hold, checked_ttl
from .._store.agent import Agent, Owned
from .._tasks.calls import in_thread
from ._checkpoints.channel_versions import version_after
from ._checkpoints.decode import (
    decode_checkpoint,
    decode_state,
    decode_value,
    decode_writes,
    placeholder_parent,
    tuple_fields,
)
from ._checkpoints.listing import (
    BATCH,
    Carried,
    agents_of,
    load_states,
    next_batch,
    places_of,
    selected_agents,
)
from ._checkpoints.thread import Change, CheckpointLog, newest_first
from ._common.connection import Connection, Ready, connect
from ._runs.answered import answered_threads
from ._runs.identity import Identity
from ._runs.monitor import RunMonitor, monitor_of
from ._runs.ownership import Ownership
from ._runs.put import FOLLOWS, checkpoint_change, gone_error
from ._runs.run import Run, run_of
from ._runs.scope import enter_scope, scope_of, scope_on
from ._runs.takeover import Takeover, current_takeover, takeovers
from ._runs.writes import enqueue_writes
from ._streams.answers import MESSAGES
from ._streams.reconcile import Reconciler
from ._streams.stream import GraphStream
from .compat import Loop, is_walking, read, starting_run, updated_channels
from .errors import CheckpointGone as CheckpointGone
from .errors import ConcurrentRun as ConcurrentRun
from .labels import Filter, label_of
from .listed import Listed
from .place import HASHED, Place, many, place_at, place_of, thread_of
from .record import CARRIED, ChannelVersion, Record, Unpacked, unpack
from .resumer import Resumer
from .transcript import load_transcript

CONCURRENCY = 8  # the default of resume
# Seconds that a run waits for another run; the lock of a crashed process expires in that time.
WAIT = TTL + 1

CHILD = "__hawser_child"  # in a parent's config during a walk over ancestors: the child's record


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
            raise gone_error(place, id)
        saved = self._tuple(place, record, follows=not id) if record else None
        if run and not run.stored:
            run.prepare(
                record,
                saved,
                self.serde,
                store_context=self._store_context,
                is_secret=self._is_secret,
            )
        scope = enter_scope(loop, log, run)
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
            return placeholder_parent(self.serde, place, child)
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
        about = tuple_fields(self.serde, place, record)
        if record.histories.keys() - {CARRIED} and record.parent and is_walking():
            about["parent_config"]["configurable"][CHILD] = record
        if self._writers == "one":
            about["config"]["configurable"][FOLLOWS] = follows
        return CheckpointTuple(checkpoint=decode_checkpoint(self.serde, record), **about)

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
        scope = scope_on(config, self._log(place))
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
        scope = scope_on(config, log)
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
        scope = None if metadata.get("source") == "update" else scope_on(config, log)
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
        """Return the change that saves a checkpoint with the settings of this saver."""
        has_scope = not is_moved and metadata.get("source") != "update"
        return checkpoint_change(
            config,
            checkpoint,
            metadata,
            new_versions,
            scope=scope_on(config, self._log(place_of(config))) if has_scope else None,
            serde=self.serde,
            is_secret=self._is_secret,
            has_one_writer=self._writers == "one",
            is_moved=is_moved,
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
        log = self._log(place_of(config))
        change = enqueue_writes(
            log, config, writes, task_id, task_path, serde=self.serde, is_secret=self._is_secret
        )
        log.wait(change)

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
            enter_scope(loop, self._log(place_of(config)), None)
        where = (config or {}).get("configurable", {})
        given = Place(thread_of(where.get("thread_id")), where.get("checkpoint_ns") or "")
        places = places_of(self._prefix, selected_agents(self.hawser, self._prefix, config))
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
            about = tuple_fields(self.serde, place, stored.record)
            if not wanted.matches(about["metadata"]):
                return None
            left = None if left is None else left - 1
            return Listed.of(functools.partial(decode_state, self.serde, state), **about)

        while (left is None or left > 0) and (batch := next_batch(candidates, left or BATCH)):
            # Without a loop variable, only the caller keeps a checkpoint in memory.
            yield from builtins.filter(
                None, itertools.starmap(match, load_states(self.hawser, batch, carried))
            )
        # A subgraph with its own memory looks up its state as of an old checkpoint of its thread.
        if config and end and left == limit and starting_run():
            log = self._log(place_of(config))
            log.refresh()
            if log.is_truncated():
                raise gone_error(log.place, f"before {end}")

    def threads(self, *, filter: dict[str, Any] | None = None) -> Iterator[str]:  # noqa: A002
        """Yield the ids of the threads whose newest checkpoint has the metadata in ``filter``.

        For example, a filter can select the threads of one user. A filter of strings and integers
        reads no checkpoint, except for threads that are encrypted or lack the labels for their
        metadata.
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
                if record and wanted.matches(
                    log.place.own_metadata(decode_value(self.serde, record.metadata))
                ):
                    yield log.place.thread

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

    def unfinished(
        self, graph: Any = None, *, former_names: Sequence[str] = ()
    ) -> Iterator[RunnableConfig]:
        """Yield a graph's threads whose process died during a run, and end when none is left.

        No other process gets a thread until the loop continues, so resume each thread inside the
        loop::

            for config in saver.unfinished(graph):
                graph.invoke(None, config)

        If threads appear to be running, the loop waits ``ttl`` + 1 seconds, in which the lease of a
        dead process expires.

        Args:
            graph: The graph that continues the threads. It is required, and must have a name.
            former_names: Earlier names of the graph, as in :meth:`resume`.

        Yields:
            The config of the crashed run. A run with this config also gets that run's breakpoints
            and answers, and never passes a breakpoint. It raises :class:`CannotResume` if it lacks
            a value or a context that is not stored, and :class:`Invalid` in another graph.

        Raises:
            Invalid: The graph is missing, or has no name.
        """
        return _configs(takeovers(self, Identity(graph, former_names)))

    def aunfinished(
        self, graph: Any = None, *, former_names: Sequence[str] = ()
    ) -> AsyncIterator[RunnableConfig]:
        """Async version of :meth:`unfinished`."""
        return _aconfigs(takeovers(self, Identity(graph, former_names)))

    def resume(
        self,
        graph: Any,
        *,
        run: Callable[[RunnableConfig], object] | None = None,
        concurrency: int = CONCURRENCY,
        former_names: Sequence[str] = (),
    ) -> Resumer:
        """Resume a graph's threads in the background whenever their process dies.

        Exactly one process resumes each thread. A thread that waits at an interrupt, has finished,
        has failed or was abandoned by its caller is not resumed. After three takeovers without a
        new checkpoint, a thread is left to a person. So is a thread whose arguments cannot be
        restored. A resumed run stops as soon as another writer changes its thread.

        Args:
            graph: A graph that was compiled with this saver. Its name identifies its threads, so
                graphs that share a prefix need different names.
            run: A function that resumes the thread of a config, and can add the ``context`` and the
                values that are not stored. The default calls ``graph.invoke(None, config)``.
            concurrency: The max number of threads that are resumed at once.
            former_names: Earlier names of the graph, whose threads it adopts. A graph without a
                name has the name ``"LangGraph"``.

        Returns:
            An object that stops the background work. It is also a context manager.

        Raises:
            Invalid: The graph has no name or another checkpointer, or ``concurrency`` is below 1.
        """
        run = run or (lambda config: graph.invoke(None, config))
        return Resumer(self, graph, run, concurrency, None, former_names)

    def aresume(
        self,
        graph: Any,
        *,
        run: Callable[[RunnableConfig], object] | None = None,
        concurrency: int = CONCURRENCY,
        former_names: Sequence[str] = (),
    ) -> Resumer:
        """Async version of :meth:`resume`.

        It calls ``graph.ainvoke`` or ``run`` in the caller's event loop.
        """
        run = run or (lambda config: graph.ainvoke(None, config))
        return Resumer(self, graph, run, concurrency, asyncio.get_running_loop(), former_names)

    def answered(
        self, graph: Any = None, *, former_names: Sequence[str] = ()
    ) -> Iterator[RunnableConfig]:
        """Yield a graph's threads whose questions were answered in the console.

        The existing ones come first, and then each new one. The graph finds the answer in the
        thread. Resume the threads of a graph in a single process::

            for config in saver.answered(graph):
                graph.invoke(None, config)

        Args:
            graph: The graph that continues the threads. It is required, and must have a name.
            former_names: Earlier names of the graph, as in :meth:`resume`.

        Yields:
            The config of the run that has asked, as in :meth:`unfinished`.

        Raises:
            Invalid: The graph is missing, or has no name.
        """
        return answered_threads(self, Identity(graph, former_names))

    def delete_thread(self, thread_id: str) -> None:
        """Delete all checkpoints of a thread, with those of its subgraphs.

        An empty id deletes nothing.
        """
        for name in tuple(agents_of(self.hawser, self._prefix, thread_id)):
            self._logs[name].delete()

    def delete_for_runs(self, run_ids: Sequence[str]) -> None:
        """Delete the checkpoints that the given runs have created.

        This method searches all threads.
        """
        runs = set(map(label_of, many(run_ids, "run_ids")))
        names = selected_agents(self.hawser, self._prefix, None)
        for name in places_of(self._prefix, names) if runs else ():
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
            names = agents_of(self.hawser, self._prefix, thread_id)
            for name in places_of(self._prefix, names):
                self._logs[name].keep_newest()

    def copy_thread(self, source_thread_id: str, target_thread_id: str) -> None:
        """Copy all checkpoints of a thread, with those of its subgraphs, to another one.

        A new thread also gets the tags.
        """
        target = place_of({"configurable": {"thread_id": target_thread_id}}).thread
        names = agents_of(self.hawser, self._prefix, source_thread_id)
        for name, place in places_of(self._prefix, names).items():
            versions = list(newest_first(self.hawser, name))[::-1]
            head = self.hawser.agent(name).show().version
            tags = head.tags if head else ()
            for i in range(0, len(versions), BATCH):
                for _, state, _ in load_states(self.hawser, versions[i : i + BATCH], {}):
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
                seed = {"seed": decode_value(self.serde, history.seed)} if history.seed else {}
                histories[name] = cast(
                    "DeltaChannelHistory",
                    {"writes": decode_writes(self.serde, history.writes), **seed},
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
        log = self._log(place_of(config))
        change = enqueue_writes(
            log, config, writes, task_id, task_path, serde=self.serde, is_secret=self._is_secret
        )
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
        return version_after(current)


def _configs(found: Generator[Takeover]) -> Iterator[RunnableConfig]:
    with contextlib.closing(found):
        for takeover in found:
            yield takeover.enter()


async def _aconfigs(found: Generator[Takeover]) -> AsyncIterator[RunnableConfig]:
    try:
        while takeover := await _wait(lambda: next(found, None), lambda: None):
            yield takeover.enter()
    finally:
        await _call(found.close)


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
