# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Streams the text of a run's models as a preview, which each checkpoint then corrects."""

from __future__ import annotations

import functools
import math
import threading
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any
from uuid import UUID

from langchain_core.callbacks import BaseCallbackHandler
from langgraph.errors import GraphBubbleUp, GraphInterrupt, GraphRecursionError, ParentCommand
from langgraph.types import Command

from ..._adapters.langchain_tokens import ModelCalls, TokenHandler
from ..._base.monotonic import now
from ..._store.agent import Agent
from ..._store.stream_writer import Output, StreamWriter
from ..._tasks.scheduler import blocking
from ..._tasks.waits import block
from .._checkpoints.shown import digest_of
from .._checkpoints.status import DONE, LEASE, STATUS, WAITING, ThreadRun
from .._checkpoints.thread import CheckpointLog
from ..compat import NULL_TASK, Loop, tasks_after
from ..record import Record
from .reconcile import LINGER, NamedText, Reconciler

NAMESPACE = "langgraph_checkpoint_ns"  # the key in a call's metadata that identifies its task
# Seconds for which chunks wait for the first checkpoint of a thread, and between two checks.
MAX_WAIT, POLL = 600.0, 0.01


class _Task(NamedText):
    """One attempt of a node."""

    def __init__(self, writer: StreamWriter, name: str) -> None:
        super().__init__(writer, name, drops_if_full=True)
        self.calls = ModelCalls(self)


class GraphStream(BaseCallbackHandler):
    """Follows the tasks of one run of a root graph.

    Async graphs call its methods on a thread, so they may wait.
    """

    raise_error = True
    ignore_llm = ignore_chat_model = ignore_agent = ignore_retriever = ignore_custom_event = True

    def __init__(
        self, run: ThreadRun, log: CheckpointLog, loop: Loop, reconciler: Reconciler
    ) -> None:
        self._run, self._log, self._reconciler, self._loop = run, log, reconciler, loop.ref
        self._has_input = loop.input is not None
        self._is_resumed = loop.input is None or isinstance(loop.input, Command)
        self._writer = StreamWriter(log.agent._db, self._agent, LINGER, peek=self._peek_agent)
        self._first: str | None = None  # the thread's newest checkpoint when the run began
        self._is_paused = False  # whether a task has stopped, and a later run will continue it
        self._has_ended = threading.Event()
        self._lock = threading.Lock()  # guards the collections below
        self._tasks: dict[str, _Task] = {}  # the running tasks, by namespace
        self._namespaces: dict[UUID, str] = {}  # of the running tasks
        # The outputs of the tasks that have streamed and succeeded, by name.
        self._finished: dict[str, Output] = {}
        tokens = TokenHandler(self._calls_of, lambda text: reconciler.withheld.add(digest_of(text)))
        loop.add_handlers(self, tokens, inherited=True)

    def begin(self, record: Record | None, *, continues: bool) -> None:
        """Reconcile the stream with the run's first checkpoint, before any task streams."""
        self._first = self._log.newest
        if record:
            self._reconciler.begin(record, continues=continues, has_input=self._has_input)

    def on_saved(self, id: str) -> None:  # noqa: A002
        """Reconcile the stream with a checkpoint of the root graph."""
        block(self._writer.flush())
        self._reconciler.advance(id, functools.partial(self._run.check, refresh=True))

    def _calls_of(self, metadata: Mapping[str, Any]) -> ModelCalls | None:
        task = self._tasks.get(metadata.get(NAMESPACE, ""))
        return task.calls if task else None

    def _peek_agent(self) -> Agent | None:
        """Return the handle for the next append, unless :meth:`_agent` would wait or raise."""
        log = self._log
        is_ready = log.agent.head and not log.status.is_in_doubt and not self._run.is_superseded
        return log.agent if is_ready else None

    def _agent(self) -> Agent:
        """Return the handle for the next append.

        Raise ConcurrentRun if another process has taken over the thread.
        """
        log, end = self._log, now() + MAX_WAIT
        with blocking():
            # The first checkpoint creates the agent.
            while not (log.agent.head or self._has_ended.wait(POLL) or now() > end):
                pass
            if log.status.is_in_doubt:
                log.refresh()
        if self._run.is_superseded:
            self._run.give_way()
        return log.agent

    def on_chain_start(
        self, *_: Any, run_id: UUID, metadata: Mapping[str, Any] | None = None, **options: Any
    ) -> None:
        """Register a task. It is the outermost chain with its namespace."""
        with self._lock:
            namespace = metadata.get(NAMESPACE) if metadata else None
            if not metadata or not namespace or namespace in self._tasks:
                return
            path = "".join(f".{index}" for index in _indexes(metadata.get("langgraph_path", ())))
            name = (
                f"{self._prefix(namespace)}{metadata.get('langgraph_node')} "
                f"{metadata.get('langgraph_step')}{path}"
            )
            self._tasks[namespace], self._namespaces[run_id] = _Task(self._writer, name), namespace
        if self._is_resumed:
            # An earlier run may have streamed for this task, and this attempt may stream nothing.
            Output(self._writer, name).reset()

    def _prefix(self, namespace: str) -> str:
        """Return the names of the tasks around a task.

        Task ids would not do: they change if a crash loses a checkpoint.
        """
        outer = namespace.rpartition("|")[0]
        task = self._tasks.get(outer)
        if task:
            return task.name + " / "
        return outer and f"{self._prefix(outer)}{outer.rpartition('|')[2].partition(':')[0]} / "

    def on_chain_end(self, *_: Any, run_id: UUID, **options: Any) -> None:
        """End a task."""
        self._end(run_id, None)

    def on_chain_error(self, error: BaseException, *, run_id: UUID, **options: Any) -> None:
        """End a task."""
        self._end(run_id, error)

    def _end(self, run_id: UUID, error: BaseException | None) -> None:
        with self._lock:
            task = self._tasks.pop(self._namespaces.pop(run_id, ""), None)
        if task:
            self._end_task(task, error)

    def _end_task(self, task: _Task, error: BaseException | None) -> None:
        output = task.output
        output.is_closed = True
        if error and not isinstance(error, GraphBubbleUp):
            # Interrupts and commands to a parent graph are not failures.
            self._discard(task)
            return
        if error and not isinstance(error, ParentCommand):
            self._is_paused = True
        if not output.has_chunks:
            return
        if self._log.agent.head:
            # LangGraph saves the task's writes next, and then never repeats the task.
            block(self._writer.flush())
            output.check()
        if not isinstance(error, GraphInterrupt):
            with self._lock:
                self._finished[task.name] = output

    def _discard(self, task: _Task) -> None:
        """Reset a task.

        Also reset its subgraphs, if a checkpoint can restore the text of the nodes that do not run
        again.
        """
        with self._lock:
            names = [
                name
                for name in self._finished
                if self._reconciler.has_messages and name.startswith(task.name + " / ")
            ]
            outputs = [task.output, *map(self._finished.pop, names)]
        for output in outputs:
            output.is_closed = True
            if output.has_chunks:
                output.reset()

    def end(self, error: BaseException | None) -> None:
        """Reconcile the stream with the thread, and wait until all events are stored.

        The thread's writes are saved by now.
        """
        if self._has_ended.is_set() or self._first is None:
            return
        self._has_ended.set()
        with self._lock:
            abandoned = [*self._tasks.values()]
        for task in abandoned:
            self._discard(task)
        if not error and not self._reconciler.has_messages:
            # No checkpoint covers the tasks beside an interrupt.
            for output in self._finished.values():
                step = self._log.shown.steps.get(output.step)
                if not step or not step.is_committed:
                    output.commit()
        block(self._writer.flush())
        status = (self._log.status.stopped_at(self._log.newest) or {}).get(STATUS)
        if not error or isinstance(error, GraphRecursionError) or status in (DONE, WAITING):
            self._reconciler.withheld.clear()
        if self._log.newest:
            self._reconciler.settle(self._show_last)

    def _show_last(self, record: Record) -> bool:
        """Show the newest checkpoint.

        If another writer has saved it, only repair the effects of this run's late events.
        """
        is_own = not self._run.is_superseded and (
            record.id == self._first or record.request == self._run.stored
        )
        tasks = tasks_after(self._loop(), record.id)
        if tasks:
            # LangGraph ignores the writes of a node that a deploy has removed.
            record = replace(
                record,
                writes=tuple(
                    write
                    for write in record.writes
                    if write.task in tasks or write.task == NULL_TASK
                ),
            )
        previews: float = bool(record.writes or (is_own and self._is_paused))
        if not is_own and self._has_successor():
            previews = math.inf
        return self._reconciler.show(
            record, previews=previews, with_writes=True, withholds=not is_own
        )

    def _has_successor(self) -> bool:
        """Report whether another run is in progress on the thread."""
        status = self._log.status
        return status.active() not in (None, self._run) or self._log.newest_labels().get(
            LEASE
        ) not in (None, status.lease)


def _indexes(path: Any) -> Iterator[int]:
    """Yield the numbers in a task's path, which distinguish parallel tasks of one node."""
    for part in path:
        if isinstance(part, (tuple, list)):
            yield from _indexes(part)
        elif type(part) is int:
            yield part
