# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Streams the text of a graph's models to the output stream of its thread. Each task of a node is a step of that stream."""

from __future__ import annotations

import threading
from collections.abc import Iterator, Mapping
from typing import Any
from uuid import UUID

from langchain_core.callbacks import BaseCallbackHandler
from langgraph.errors import GraphBubbleUp, GraphInterrupt
from langgraph.types import Command

from .._langchain_tokens import ModelCalls, TokenHandler
from .._lease import now
from .._scheduler import blocking
from .._stream_writer import Output, StreamWriter
from .._text_stream import TextStream
from .._waits import block
from ..agent import Agent
from ._thread import CheckpointLog
from .caller import Loop

NAMESPACE = "langgraph_checkpoint_ns"  # the key in a call's metadata that identifies its task
LINGER = 30.0  # seconds for which an append is retried during an outage
MAX_WAIT, POLL = 600.0, 0.01  # seconds for which chunks wait for the first checkpoint of a thread, and between two checks


class _Task(TextStream):
    """One attempt of a node."""

    def __init__(self, writer: StreamWriter, name: str) -> None:
        super().__init__()
        self.name = name
        self.output, self.calls = Output(writer, name), ModelCalls(self)

    def _add(self, data: bytes) -> None:
        self.output.check()
        self.output.add(data)

    def _reset(self) -> None:
        if not self.output.is_closed:  # otherwise the next attempt may have begun
            self.output.reset()
            self.output = Output(self.output.writer, self.name)


class GraphStream(BaseCallbackHandler):
    """Follows the tasks of one run of a root graph. Async graphs call its methods on a thread, so they may wait."""

    raise_error = True
    ignore_llm = ignore_chat_model = ignore_agent = ignore_retriever = ignore_custom_event = True

    def __init__(self, log: CheckpointLog, loop: Loop) -> None:
        self._log, self._root = log, loop.manager.run_id
        self._is_resumed = loop.input is None or isinstance(loop.input, Command)
        self._writer = StreamWriter(self._agent, LINGER)
        self._has_ended = threading.Event()
        self._lock = threading.Lock()  # guards the collections below
        self._tasks: dict[str, _Task] = {}  # the running tasks, by namespace
        self._namespaces: dict[UUID, str] = {}  # of the running tasks
        self._finished: dict[str, Output] = {}  # of the tasks that have streamed and succeeded, by name
        loop.manager.handlers = [*loop.manager.handlers, self]
        loop.manager.inheritable_handlers = [*loop.manager.inheritable_handlers, self, TokenHandler(self._calls_of)]

    def _calls_of(self, metadata: Mapping[str, Any]) -> ModelCalls | None:
        task = self._tasks.get(metadata.get(NAMESPACE, ""))
        return task.calls if task else None

    def _agent(self) -> Agent:
        """Return the handle for the next append. Raise ConcurrentRun if another process has taken over the thread."""
        log, end = self._log, now() + MAX_WAIT
        with blocking():
            while not (log.agent.head or self._has_ended.wait(POLL) or now() > end):  # the first checkpoint creates the agent
                pass
            if log.status.is_in_doubt:
                log.refresh()
        log._check_superseded()
        return log.agent

    def on_chain_start(self, *_: Any, run_id: UUID, metadata: Mapping[str, Any] | None = None, **options: Any) -> None:
        """Register a task. It is the outermost chain with its namespace."""
        with self._lock:
            if not metadata or not (namespace := metadata.get(NAMESPACE)) or namespace in self._tasks:
                return
            path = "".join(f".{index}" for index in _indexes(metadata.get("langgraph_path", ())))
            name = f"{self._prefix(namespace)}{metadata.get('langgraph_node')} {metadata.get('langgraph_step')}{path}"
            self._tasks[namespace], self._namespaces[run_id] = _Task(self._writer, name), namespace
        if self._is_resumed:  # an earlier run may have streamed for this task, and this attempt may stream nothing
            Output(self._writer, name).reset()

    def _prefix(self, namespace: str) -> str:
        """Return the names of the tasks around a task. Task ids would not do: they change if a crash loses a checkpoint."""
        outer = namespace.rpartition("|")[0]
        if task := self._tasks.get(outer):
            return task.name + " / "
        return outer and f"{self._prefix(outer)}{outer.rpartition('|')[2].partition(':')[0]} / "

    def on_chain_end(self, *_: Any, run_id: UUID, **options: Any) -> None:
        """End a task or the run."""
        self._end(run_id, None)

    def on_chain_error(self, error: BaseException, *, run_id: UUID, **options: Any) -> None:
        """End a task or the run."""
        self._end(run_id, error)

    def _end(self, run_id: UUID, error: BaseException | None) -> None:
        if run_id == self._root:
            self._end_run(error)
            return
        with self._lock:
            task = self._tasks.pop(self._namespaces.pop(run_id, ""), None)
        if task:
            self._end_task(task, error)

    def _end_task(self, task: _Task, error: BaseException | None) -> None:
        output = task.output
        output.is_closed = True
        if not output.has_chunks:
            return
        if error and not isinstance(error, GraphBubbleUp):  # interrupts and commands to a parent graph are not failures
            output.reset()
            return
        if self._log.agent.head:
            block(self._writer.flush())  # LangGraph saves the task's writes next, and then never repeats the task
            output.check()
        if not isinstance(error, GraphInterrupt):
            with self._lock:
                self._finished[task.name] = output

    def _end_run(self, error: BaseException | None) -> None:
        """Commit the finished tasks, whose writes are saved by now, and wait until all events are stored."""
        self._has_ended.set()
        with self._lock:
            abandoned, finished = [*self._tasks.values()], [] if error else [*self._finished.values()]
        for task in abandoned:
            if task.output.has_chunks:
                task.output.reset()
            task.output.is_closed = True
        for output in finished:
            output.commit()
        block(self._writer.flush())
        for output in finished:
            output.check()


def _indexes(path: Any) -> Iterator[int]:
    """Yield the numbers in a task's path, which distinguish parallel tasks of one node."""
    for part in path:
        if isinstance(part, (tuple, list)):
            yield from _indexes(part)
        elif type(part) is int:
            yield part
