# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Executes runs. One step of ``serve`` makes one attempt at the next run of a thread.

The claim on ``server/work/THREAD`` fences the events, and the claim on the saver's thread fences the checkpoints. The
records are saved by compare-and-swap, after a check of the claims; a later attempt begins by changing the thread's record.
"""

from __future__ import annotations

import asyncio
import functools

from ...._workers.crashes import Isolation
from ....aio import AsyncAgent, AsyncOwned, AsyncServeTurn
from ....errors import OwnershipLost
from .._access.auth import Caller
from .._access.local import check_run
from .._common.log import log
from .._common.tasks import background
from .._common.wire import Json, pick, plain
from .._resources import restored as _restored
from .._resources import runs as _runs
from .._resources.backend import Backend
from .._resources.state import (
    BREAKPOINT,
    OWN_TIMEOUT,
    checkpoint_id_of,
    questions,
    snapshot,
    status_of,
)
from .._storage.events import END, START, EventWriter, Part
from .._storage.records import PREFIX, retried
from .crashes import CRASH_RULE, Excuses, count_crashes, count_failure, crash_message
from .execution import Execution, Result, failure, failure_of

MAX_ENDED = 4  # ended runs that a thread lists for its subscribers
MAX_ANSWERED = 1000  # ids of the interrupts that unsuccessful runs have answered
MAX_BREAKPOINTS = 100  # checkpoints at which runs have stopped without a question
WATCH_DELAY = 0.1  # seconds before a run watches for its cancellation, which costs a connection
LAST_DELAY = 0.5  # seconds after which a run is offered again if the process is starting, or is busy with a last attempt


async def work(backend: Backend) -> None:
    """Execute runs until the process has drained."""
    excuses, isolation = Excuses(backend), Isolation(CRASH_RULE)

    async def step(turn: AsyncServeTurn[Json]) -> None:
        await Attempt(backend, turn, excuses).make(isolation)

    async with excuses.saving(backend.draining):
        await backend.hawser.serve(
            f"{PREFIX}/work",
            step,
            start=Json(),
            ttl=backend.ttl,
            step_limit=None,
            stop=backend.draining,
            grace=backend.grace,
        )


class Attempt:
    """One attempt at a run. If it raises an error, ``serve`` makes another attempt."""

    _agent: AsyncAgent
    _thread: Json
    _run_agent: AsyncAgent
    _run: Json
    _caller: Caller
    _own: AsyncOwned

    def __init__(self, backend: Backend, turn: AsyncServeTurn[Json], excuses: Excuses) -> None:
        self._backend, self._records, self._turn, self._excuses = (
            backend,
            backend.records,
            turn,
            excuses,
        )
        self._thread_id = turn.agent.name.rpartition("/")[2]
        self._continues = False  # whether an earlier attempt has stored the run's input
        self._is_stopped = False  # whether a cancellation or a timeout has stopped the graph
        self._has_returned = False  # whether the call of the graph has returned

    @property
    def _entry(self) -> Json:
        """The run's entry in its thread. It is empty if the run has ended, or the thread is deleted."""
        return _runs.entry_of(self._thread, self._run["run_id"])

    async def make(self, isolation: Isolation) -> None:
        """Execute the thread's next run, if one is due, and set the time of the next step.

        A run that ``isolation`` does not admit is offered again soon, to any process.
        """
        if (message := await self._turn.receive()) and _restored.is_notice(message.payload):
            await _restored.reconcile(self._backend, self._thread_id, was_restored=True)
        await self._load()
        entry = min(
            self._thread["open"],
            key=lambda entry: ("attempt" not in entry, self._delay(entry)),
            default=None,
        )
        if entry and not self._delay(entry) and not self._backend.draining.is_set():
            self._run_agent, self._run = await self._records.find(
                "runs", self._thread_id, entry["run_id"]
            )
            if "request" not in self._run:  # an operator has restored the thread without this run
                self._turn.check()
                await _restored.reconcile(self._backend, self._thread_id, was_restored=True)
                self._turn.sleep_for(0)
                return
            self._caller = Caller.of(self._backend.project.auth, self._run)
            crashes = await self._crashes(entry)
            may_execute = self._backend.may_execute(self._thread_id)
            admission = isolation.try_admit(crashes) if may_execute else None
            if admission is None:
                self._turn.sleep_for(LAST_DELAY)
                return
            with admission:
                async with self._backend.saver.own(
                    self._thread_id, ttl=self._backend.ttl, timeout=OWN_TIMEOUT
                ) as self._own:
                    if await retried(self._begin, self._load):
                        with self._excuses.watching(self._thread_id, self._entry):
                            await self._execute()
        if self._thread["open"]:
            self._turn.sleep_for(
                max(
                    min(map(self._delay, self._thread["open"])),
                    WATCH_DELAY * self._backend.draining.is_set(),
                )
            )
        else:
            self._turn.sleep_until(None)

    def _delay(self, entry: Json) -> float:
        """Return the seconds until a run is due."""
        return (
            0
            if "attempt" in entry or "cancel" in entry
            else max(float(entry.get("not_before", 0)) - self._records.now(), 0)
        )

    async def _load(self) -> None:
        self._agent, thread = await self._records.find("threads", self._thread_id)
        self._thread = thread if thread and not thread.get("is_deleted") else {"open": []}

    async def _reload(self) -> None:
        """Load the thread again, and let the next save of the run replace a version that an operator has restored."""
        await self._load()
        self._run_agent, _ = await self._records.find("runs", self._thread_id, self._run["run_id"])

    async def _crashes(self, entry: Json) -> int:
        """Return the number of the run's crashes, including that of its latest attempt."""
        if "attempt" not in entry or "cancel" in entry:
            return 0
        _, checkpoint = await asyncio.to_thread(self._backend.saver.position, self._thread_id)
        counted = dict(entry)
        count_failure(counted, checkpoint)
        return count_crashes(counted)

    def _check(self) -> None:
        self._turn.check()
        self._own.check()

    def _check_graph(self) -> None:
        """Raise OwnershipLost if the graph's code must not write. The claims outlast the end of a stopped run."""
        if self._is_stopped:
            raise OwnershipLost(f"run {self._run['run_id']} was stopped, so its nodes cannot write")
        if not self._has_returned:  # a graph may leave tasks that update its memory
            self._check()

    async def _begin(self) -> bool:
        """Count the attempt, and report whether the run is still open."""
        if not (entry := self._entry):
            return False
        thread, run = self._thread, self._run
        thread["attempt"] += 1
        if "attempt" in entry:
            run_id, checkpoint = await asyncio.to_thread(
                self._backend.saver.position, self._thread_id
            )
            count_failure(entry, checkpoint)
            self._continues = run_id == run["run_id"]
        else:
            entry.update(first_attempt=thread["attempt"], version=self._agent.head + 1)
            if "restored_at" in thread:  # the checkpoints can be newer than the record
                self._continues = (
                    await asyncio.to_thread(self._backend.saver.position, self._thread_id)
                )[0] == run["run_id"]
        entry["attempt"] = thread["attempt"]
        if "cancel" not in entry:
            thread.update(pick(run, ("graph_id", "assistant_id")))
            thread["config"] = self._backend.saver.without_secrets(run["request"]["config"])
        self._check()
        await self._records.save(self._agent, thread)
        return True

    async def _execute(self) -> None:
        entry = self._entry
        events = EventWriter(self._records, self._turn, self._run, entry["attempt"])
        start = {
            "attempt": entry["attempt"] - entry["first_attempt"] + 1,
            "graph_id": self._run["graph_id"],
        }
        async with events.sending():
            await events.add(
                Part(
                    START,
                    {**start, "answers": [key for key in entry["answers"] if key != BREAKPOINT]},
                )
            )
            result = await self._call_graph(events)
            if result and (outcome := await retried(lambda: self._end(result), self._reload)):
                await events.add(Part(END, outcome))

    async def _call_graph(self, events: EventWriter) -> Result | None:
        """Return the end of the run, or None if another process must continue the run."""
        if "cancel" in self._entry:
            return Result({"status": "interrupted"})
        if message := crash_message(self._entry):
            return Result(failure("RunCrashed", message))
        check_run.set(self._check_graph)
        timeout, entry = self._backend.run_timeout, self._entry
        roll_back = functools.partial(self._roll_back, entry["version"])
        execution = Execution(
            self._backend,
            self._thread,
            self._run,
            self._caller,
            events,
            entry,
            self._continues,
            self._note,
            roll_back,
        )
        async with (
            background(execution.result()) as graph,
            background(self._await_cancellation()) as cancellation,
        ):
            done, _ = await asyncio.wait(
                [graph, cancellation], timeout=timeout, return_when=asyncio.FIRST_COMPLETED
            )
            self._is_stopped = graph not in done
        if not done:
            return Result(
                failure(
                    "TimeoutError",
                    f"the run has exceeded the server's --run-timeout of {timeout:g} s",
                    "timeout",
                )
            )
        if graph not in done:
            cancellation.result()
            return Result({"status": "interrupted"})
        result = graph.result()
        self._has_returned = result is not None and "error" not in result.outcome
        return result

    async def _note(self, fields: Json) -> None:
        """Add fields to the run's entry. This uses its own handle, because another task reloads the thread."""

        async def change() -> None:
            agent, thread = await self._records.find("threads", self._thread_id)
            self._check()
            if (
                thread
                and not thread.get("is_deleted")
                and (entry := _runs.entry_of(thread, self._run["run_id"]))
            ):
                entry.update(fields)
                await self._records.save(agent, thread)

        await retried(change)

    async def _await_cancellation(self) -> None:
        await asyncio.sleep(WATCH_DELAY)
        while self._entry and "cancel" not in self._entry:
            await self._turn.agent.receive()  # a later step consumes the message
            await self._load()

    async def _end(self, result: Result) -> Json | None:
        """Save and return the run's outcome, unless its thread is deleted, or was restored to a time before the run began."""
        if "attempt" not in (entry := self._entry):
            return None
        self._check()
        if entry.get("cancel") == "rollback":
            result = Result({"status": "interrupted"})
            if not await self._roll_back(entry["version"]):
                entry["cancel"] = "interrupt"
        thread, outcome = self._thread, {**result.outcome, "attempt": entry["attempt"]}
        thread["status"] = "error" if "error" in outcome else "idle"
        if result.keeps_questions or not ("error" in outcome or result.is_idle):
            await self._inspect(outcome)
        if result.outcome["status"] == "success":
            thread.pop("answered", None)
        elif entry.get("cancel") != "rollback" and not result.keeps_questions:
            thread["answered"] = [*thread.get("answered", ()), *entry["answers"]][-MAX_ANSWERED:]
        outcome["checkpoint_id"] = self._backend.saver.newest(self._thread_id)
        thread["ended"] = [
            *thread["ended"],
            pick(entry, ("run_id", "position", "first_attempt", "attempt")),
        ][-MAX_ENDED:]
        self._turn.check()
        await _runs.end(self._records, self._agent, thread, self._run_agent, self._run, outcome)
        return outcome

    async def _inspect(self, outcome: Json) -> None:
        """Read the state, to set the thread's status and the questions of the outcome."""
        try:
            state = await snapshot(self._backend, self._thread, self._caller)
        except Exception as error:  # a graph factory that keeps failing must not keep the run open
            outcome.update(failure_of(error))
            log.exception("cannot read the state of thread %s", self._thread_id)
            self._thread["status"] = "error"
            return
        if outcome["status"] == "success":
            outcome.update(
                is_paused=status_of(state) == "interrupted", interrupts=plain(questions(state))
            )
        is_at_breakpoint = (
            "error" in outcome and state.next and not any(task.error for task in state.tasks)
        )
        if outcome.get("is_paused") or questions(state) or is_at_breakpoint:
            self._thread["status"] = "interrupted"
        if outcome.get("is_paused") and not questions(state):
            self._thread["breakpoints"] = [
                *self._thread.get("breakpoints", ()),
                checkpoint_id_of(state),
            ][-MAX_BREAKPOINTS:]

    async def _roll_back(self, number: int) -> bool:
        """Restore the checkpoints as of the version of the thread's record with which the run began, if that version exists."""
        async for version in self._agent.versions():
            if version.number == number:
                await asyncio.to_thread(
                    self._backend.saver.roll_back, self._own.sync, version.created_at
                )
                return True
        log.warning(
            "cannot roll back run %s, because its thread's record has lost the version of its start",
            self._run["run_id"],
        )
        return False
