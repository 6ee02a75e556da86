# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Calls the graph for one attempt, and turns the graph's faults into the result of its run."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import Any

from langgraph.errors import GraphDrained, is_invalid_resume

from ...._base.transient import MAX_CAUSES
from ....errors import Fenced, HawserError, OwnershipLost
from .._access.auth import Caller
from .._access.local import run_caller
from .._common.log import log
from .._common.wire import plain
from .._graph.calls import Calls
from .._graph.changes import GraphChanged
from .._graph.delivery import Delivery
from .._graph.exits import GraphExit
from .._graph.halt import Halt
from .._graph.saver import ServedRun, served_run
from .._graph.targets import Targets
from .._graph.untracked import Untracked
from .._resources.answers import (
    UnusedAnswer,
    count_answers,
    passes_ignored_answer,
    plan_delivery,
    returns_to_breakpoint,
)
from .._resources.backend import Backend
from .._resources.state import reading
from .._schema.run import RunError, RunOutcome, RunStatus, StoredRun, has_failed, is_answer
from .._schema.thread import EntryNotes, RunEntry, StoredThread
from .._storage.events import UNTRACKED, EventWriter
from .invoke import invoke
from .receipts import noting_receipts
from .repair import Inspection, continue_from
from .run_parts import PAUSED

MAX_MESSAGE = 4000  # characters of an error
UNUSED = (
    "no interrupt has received the answer, because its node has not asked again; "
    "the graph has stopped before its next node; send new input to discard the pending nodes, "
    "or update the thread's state with as_node to continue without the answer; "
    "if a node asks only while it lacks something, such as a sign-in, "
    "continue its waiting threads with a run without input, instead of an answer"
)
DISCARDED = (
    "the last node of the previous run has returned a value that the state class rejects, "
    "so the thread has returned to the checkpoint before that node; "
    "correct the node, and send the input again without a checkpoint: "
)


class UnfinishedRun(Exception):
    """A graph has returned without a question or a breakpoint, although nodes are pending."""


@dataclass
class Result:
    """The end of a run. ``outcome`` contains its status and its error."""

    outcome: RunOutcome
    is_idle: bool = False
    """Whether the graph is known to have no work left."""
    keeps_questions: bool = False
    """Whether the thread's questions are open for other answers, although the run has failed."""
    is_halted: bool = False
    """Whether the server has stopped the graph. Its next nodes then wait for no approval."""
    has_unused_answer: bool = False
    """Whether a task has ignored the run's answer."""


def halted(kind: type[Exception], message: str) -> Result:
    """Return the end of a run that the server has stopped before its next node."""
    return Result(failure(kind.__name__, message), keeps_questions=True, is_halted=True)


def failure(kind: str, message: str, status: RunStatus = "error") -> RunOutcome:
    """Return the outcome of a failed run."""
    error = RunError(error=kind, message=message[:MAX_MESSAGE])
    return {"status": status, "error": plain(error)}  # plain replaces lone surrogates


def failure_of(error: BaseException) -> RunOutcome:
    """Return the outcome for an error of the project's code.

    Raise the error if another attempt can succeed.
    """
    has_lost_claim = isinstance(error, (Fenced, OwnershipLost))
    is_transient = isinstance(error, HawserError) and error.retry != "never"
    if has_lost_claim or is_transient:
        raise error
    kind = error.kind if isinstance(error, GraphExit) else type(error).__name__
    return failure(kind, str(error))


def _is_refused_answer(error: BaseException | None) -> bool:
    """Report whether LangGraph has saved no answer, because of this error or one of its causes."""
    for _ in range(MAX_CAUSES):
        if error is None:
            break
        if isinstance(error, UnusedAnswer) or is_invalid_resume(error):
            return True
        error = error.__cause__ or error.__context__
    return False


@dataclass
class GraphExecution:
    """The work of an attempt that a cancellation or a timeout stops."""

    backend: Backend
    thread: StoredThread
    run: StoredRun
    caller: Caller
    events: EventWriter
    entry: RunEntry
    """The run's entry in its thread at the start of the attempt."""
    continues: bool
    """Whether an earlier attempt has stored the run's input."""
    note: Callable[[EntryNotes], Coroutine[Any, Any, None]]
    """Saves fields in the run's entry, for later attempts."""
    roll_back: Callable[[], Awaitable[bool]]
    """Restores the checkpoints from before the run, and reports whether that was possible."""

    async def result(self) -> Result | None:
        """Return the end of the run, or None if another process must continue the run.

        Raise GraphChanged if that process needs other code.
        """
        run_caller.set(self.caller)
        if self.run["graph_id"] not in self.backend.project.graphs:
            raise GraphChanged([f"the graph {self.run['graph_id']!r}"])
        noted_failure = self.entry.get("failure")
        result = Result(noted_failure) if noted_failure else await self._call()
        if result and has_failed(result.outcome):
            await self._repair(result)
        return result

    async def _call(self) -> Result | None:
        if self.entry.get("has_unused_answer"):
            return halted(UnusedAnswer, UNUSED)
        if not self.continues and await passes_ignored_answer(
            self.backend.saver, self.thread, self.run["request"]
        ):
            return halted(UnusedAnswer, f"in an earlier run, {UNUSED}")
        try:
            return await self._run_graph(await self._delivery())
        except GraphChanged:
            raise
        except BaseException as error:
            if isinstance(error, GeneratorExit) or _is_task_cancelled():
                raise
            outcome = failure_of(error)
            log.exception(
                "run %s of thread %s has failed", self.run["run_id"], self.run["thread_id"]
            )
            return Result(outcome, keeps_questions=_is_refused_answer(error))

    async def _delivery(self) -> Delivery:
        command = self.run["request"]["command"]
        if not is_answer(command):
            return Delivery()
        async with reading(self.backend, self.thread, self.caller) as reader:
            delivery = await plan_delivery(reader, command, self.entry, continues=self.continues)
            is_new_without_id = not self.continues and not delivery.by_id
            if is_new_without_id and (count := await count_answers(reader)):
                await self.note({"earlier_answers": count})
        receipt = self.entry.get("receipt")
        if receipt and receipt["code"] == self.backend.project.code:
            delivery.received.update(receipt["questions"])
        return delivery

    async def _run_graph(self, delivery: Delivery) -> Result | None:
        halt, result = Halt(), None
        halt.activate()
        async with noting_receipts(delivery, self.backend.project.code, self.note):
            with contextlib.suppress(GraphDrained):
                result = await self._stream(delivery, halt)
        if isinstance(halt.reason, UnusedAnswer):
            log.error("run %s of thread %s: %s", self.run["run_id"], self.run["thread_id"], UNUSED)
            return replace(halted(UnusedAnswer, UNUSED), has_unused_answer=True)
        if halt.reason:
            raise halt.reason
        if result and result.is_idle:
            result.is_idle = await self._check_end()
        return result

    async def _check_end(self) -> bool:
        """Report whether a graph that has announced no pause has no work left.

        Raise UnfinishedRun if it has work, but no question.
        """
        saver, thread_id = self.backend.saver, self.run["thread_id"]
        step = await asyncio.to_thread(saver.step_at, thread_id, "", saver.newest(thread_id))
        if not step or not step.tasks:
            return True
        if any(task.progress.interrupts for task in step.unfinished):
            return False
        names = sorted({task.name for task in step.tasks})
        raise UnfinishedRun(
            f"the graph has ended without running its pending nodes {names}; "
            "add those nodes to the graph, or send new input"
        )

    def _stop_for_unused_answer(self, halt: Halt) -> None:
        """Keep this attempt and all later attempts from starting another node.

        This blocks the graph, whose next checkpoint must not be saved before the note. The graph
        may run on the event loop, so the note needs its own loop.
        """
        if isinstance(halt.reason, UnusedAnswer):
            return
        halt.reason = UnusedAnswer()
        with ThreadPoolExecutor(1) as pool:
            error = pool.submit(asyncio.run, self.note({"has_unused_answer": True})).exception()
        if error:
            log.warning("cannot record the unused answer of run %s: %s", self.run["run_id"], error)

    async def _stream(self, delivery: Delivery, halt: Halt) -> Result:
        request = self.run["request"]
        stops_again = False
        if not self.continues:
            stops_again = await returns_to_breakpoint(self.backend.saver, self.thread, request)
        served = ServedRun(
            thread_id=self.run["thread_id"],
            is_stopping=lambda: self.backend.must_hand_over(self.run["thread_id"]),
            delivery=delivery,
            on_unused_answer=lambda: self._stop_for_unused_answer(halt),
            halt=halt,
            untracked=Untracked(self.run["run_id"], self.entry["attempt"], request),
            targets=Targets(halt),
            calls=Calls(halt, self.backend.project.code),
            stops_again=stops_again,
            wants_tokens=self.events.wants_tokens,
        )
        served_run.set(served)
        result = Result({"status": "success"}, is_idle=True)
        parts = invoke(self.backend, self.run, self.caller, continues=self.continues)
        async with contextlib.aclosing(parts):
            async for part in parts:
                if part is PAUSED:
                    result.is_idle = False
                    continue
                await self.events.add(part)
                if part.mode == UNTRACKED:
                    result.outcome["has_untracked"] = True
        return result

    async def _repair(self, result: Result) -> None:
        """Remove the values that the state class has rejected.

        If an earlier run has saved them, the error of this run reports their removal.
        """
        try:
            async with reading(self.backend, self.thread, self.caller) as reader:
                rejection = result.outcome["error"]
                inspection = Inspection(reader, self.run, rejection["error"])
                repair = await inspection.find_repair()
                if repair.valid:
                    # The copied checkpoint lacks the run's request. Without this note, a later
                    # attempt would send the input again.
                    await self.note({"failure": result.outcome})
                    await continue_from(reader, repair.valid)
                if not repair.is_input_rejected or not await self.roll_back():
                    return
                result.keeps_questions = True
                if self.run["request"]["command"]:
                    return
                earlier = await inspection.find_earlier_repair()
                if earlier.valid:
                    message = DISCARDED + rejection["message"].removeprefix(DISCARDED)
                    result.outcome = failure(rejection["error"], message)
                    result.keeps_questions = False  # the discarded node waits for no approval
                    await self.note({"failure": result.outcome})
                    await continue_from(reader, earlier.valid)
        except Exception as error:  # a graph factory that keeps failing must not keep the run open
            log.warning(
                "cannot check the state of thread %s: %s",
                self.run["thread_id"],
                failure_of(error)["error"]["error"],
            )


def _is_task_cancelled() -> bool:
    """Report whether the server has cancelled the current task.

    A node can also raise CancelledError itself.
    """
    task: Any = asyncio.current_task()
    return bool(task.cancelling())
