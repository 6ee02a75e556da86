# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Executes runs. One step of ``serve`` makes one attempt at the next run of a thread.

The claim on ``server/work/THREAD`` fences the events, and the claim on the saver's thread fences
the checkpoints. The records are saved by compare-and-swap, after a check of the claims; a later
attempt begins by changing the thread's record.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools

from ...._workers.crashes import Isolation
from ....aio import AsyncAgent, AsyncOwned, AsyncServeTurn
from ....errors import OwnershipLost
from .._access.auth import Caller
from .._access.local import check_run
from .._common.log import log
from .._common.tasks import background, is_set_within
from .._common.wire import Json
from .._graph import spans
from .._graph.changes import GraphChanged
from .._resources import restored, runs
from .._resources.backend import Backend
from .._resources.forks import inherit_from_origins
from .._resources.state import (
    BREAKPOINT,
    OWN_TIMEOUT,
)
from .._schema.run import RunOutcome, StoredRun, has_failed, has_request
from .._schema.thread import (
    EndedEntry,
    EntryNotes,
    Handover,
    RunEntry,
    StoredThread,
    entry_of,
    has_started,
    is_cancelled,
    is_live,
    wants_rollback,
    was_restored,
)
from .._storage.events import END, START, EventWriter, Part
from .._storage.records import PREFIX, retried
from .._storage.run_tags import stored_thread_tags
from . import handover
from .crashes import CRASH_RULE, Excuses, count_crashes, count_failure, crash_message
from .execution import GraphExecution, Result, failure, halted
from .status import set_status

MAX_ENDED = 4  # ended runs that a thread lists for its subscribers
WATCH_DELAY = 0.1  # seconds before a run watches for its cancellation, which costs a connection
# The seconds after which a run that this process cannot begin yet is offered again.
LAST_DELAY = 0.5
DRAIN_POLL = 0.05  # seconds


async def work(backend: Backend) -> None:
    """Execute runs until the process has drained."""
    excuses, isolation = Excuses(backend), Isolation(CRASH_RULE)

    async def step(turn: AsyncServeTurn[Json]) -> None:
        await RunAttempt(backend, turn, excuses).make(isolation)

    async def serve(stop: asyncio.Event) -> None:
        await backend.hawser.serve(
            f"{PREFIX}/work",
            step,
            start=Json(),
            ttl=backend.ttl,
            step_limit=None,
            stop=stop,
            grace=backend.grace,
        )

    async def serve_awaited(is_done: asyncio.Event) -> None:
        """Claim runs again during the drain, once a node waits for one."""
        await backend.draining.wait()
        while not backend.awaited_by_nodes:
            if await is_set_within(is_done, DRAIN_POLL):
                return
        await serve(is_done)

    is_done = asyncio.Event()
    async with excuses.saving(), background(serve_awaited(is_done)) as awaited:
        await serve(backend.draining)
        while backend.attempts:  # the node of an awaited run can wait for a further run
            await asyncio.sleep(DRAIN_POLL)
        is_done.set()
        await awaited


def _without_runs(thread_id: str) -> StoredThread:
    """Return the placeholder for a deleted thread. It has no run, so no attempt saves it."""
    return {
        "thread_id": thread_id,
        "created_at": "",
        "metadata": {},
        "status": "idle",
        "ttl": None,
        "config": {},
        "open": [],
        "ended": [],
        "attempt": 0,
    }


def _ended_entry(entry: RunEntry) -> EndedEntry:
    return {
        "run_id": entry["run_id"],
        "position": entry["position"],
        "first_attempt": entry["first_attempt"],
        "attempt": entry["attempt"],
    }


class RunAttempt:
    """One attempt at a run. If it raises an error, ``serve`` makes another attempt."""

    _agent: AsyncAgent
    _thread: StoredThread
    _run_agent: AsyncAgent
    _run: StoredRun
    _caller: Caller
    _own: AsyncOwned

    def __init__(self, backend: Backend, turn: AsyncServeTurn[Json], excuses: Excuses) -> None:
        self._backend = backend
        self._records = backend.records
        self._turn = turn
        self._excuses = excuses
        self._thread_id = turn.agent.name.rpartition("/")[2]
        self._continues = False  # whether an earlier attempt has stored the run's input
        self._is_stopped = False  # whether a cancellation or a timeout has stopped the graph
        self._has_returned = False  # whether the call of the graph has returned
        self._handover: Handover | None = None  # set if the last attempt has lacked the run's code

    @property
    def _entry(self) -> RunEntry | None:
        """The run's entry in the loaded thread. None if the run has ended or the thread is gone."""
        return entry_of(self._thread, self._run["run_id"])

    async def make(self, isolation: Isolation) -> None:
        """Execute the thread's next run, if one is due, and set the time of the next step.

        A run that ``isolation`` does not admit is offered again soon, to any process.
        """
        message = await self._turn.receive()
        if message and restored.is_notice(message.payload):
            await restored.reconcile(self._backend, self._thread_id, was_restored=True)
        await self._load()
        entry = self._next_entry()
        if not entry or self._backend.must_hand_over(self._thread_id):
            self._schedule_next_step()
            return

        if handover.must_skip(self._backend, entry):
            self._turn.sleep_for(handover.next_offer())
            return

        self._run_agent, run = await self._records.find_run(self._thread_id, entry["run_id"])
        if not run or not has_request(run):  # an operator has restored the thread without this run
            self._turn.check()
            await restored.reconcile(self._backend, self._thread_id, was_restored=True)
            self._turn.sleep_for(0)
            return
        self._run = run
        self._caller = self._caller_of(run)

        crashes = await self._crashes(entry)
        may_execute = self._backend.may_execute(self._thread_id)
        admission = isolation.try_admit(crashes) if may_execute else None
        if admission is None:
            self._turn.sleep_for(LAST_DELAY)
            return
        with admission:
            await self._claim_and_execute()
        self._schedule_next_step()

    def _caller_of(self, run: StoredRun) -> Caller:
        thread, request = self._thread, run["request"]
        caller = Caller.of(self._backend.project.auth, run, request.get("headers"))
        caller = caller.with_record(thread)
        return caller.with_run(run["metadata"], stored_thread_tags(request["config"]))

    def _next_entry(self) -> RunEntry | None:
        """Return the run that has already started, or else the first run that is due."""
        entry = min(
            self._thread["open"],
            key=lambda entry: (not has_started(entry), self._delay(entry)),
            default=None,
        )
        return entry if entry and not self._delay(entry) else None

    def _schedule_next_step(self) -> None:
        if not self._thread["open"]:
            self._turn.sleep_until(None)
            return
        delay = min(map(self._delay, self._thread["open"]))
        if self._backend.must_hand_over(self._thread_id):
            delay = max(delay, WATCH_DELAY)
        self._turn.sleep_for(delay)

    async def _claim_and_execute(self) -> None:
        claim = self._backend.saver.own(self._thread_id, ttl=self._backend.ttl, timeout=OWN_TIMEOUT)
        async with claim as self._own:
            entry = await retried(self._begin, self._load)
            if entry:
                with (
                    self._excuses.watching(self._thread_id, entry),
                    self._backend.awaited_by_nodes.tracking(self._thread_id, entry["attempt"]),
                    self._span(),
                ):
                    await self._execute(entry)

    def _delay(self, entry: RunEntry) -> float:
        """Return the seconds until a run is due."""
        if has_started(entry) or is_cancelled(entry):
            return 0
        return max(entry.get("not_before", 0) - self._records.now(), 0)

    async def _load(self) -> None:
        self._agent, thread = await self._records.find_thread(self._thread_id)
        self._thread = thread if is_live(thread) else _without_runs(self._thread_id)

    async def _reload(self) -> None:
        """Load the thread and the run's handle again. An operator may have restored them."""
        await self._load()
        self._run_agent, _ = await self._records.find_run(self._thread_id, self._run["run_id"])

    async def _position(self) -> tuple[str, str]:
        """Return the run whose input the checkpoints have last stored, and the newest of them."""
        return await asyncio.to_thread(self._backend.saver.position, self._thread_id)

    async def _crashes(self, entry: RunEntry) -> int:
        """Return the number of the run's crashes, including that of its latest attempt."""
        if not has_started(entry) or is_cancelled(entry):
            return 0
        _, checkpoint = await self._position()
        counted = entry.copy()
        if not handover.waiting(entry):
            count_failure(counted, checkpoint)
        return count_crashes(counted)

    def _check(self) -> None:
        self._turn.check()
        self._own.check()

    def _check_graph(self) -> None:
        """Raise OwnershipLost if the graph's code must not write.

        The claims outlast the end of a stopped run, so checking them is not enough.
        """
        if self._is_stopped:
            raise OwnershipLost(f"run {self._run['run_id']} was stopped, so its nodes cannot write")
        if not self._has_returned:  # a graph may leave tasks that update its memory
            self._check()

    async def _begin(self) -> RunEntry | None:
        """Count the attempt. Return the run's entry, or None if the run is no longer open."""
        entry = self._entry
        if not entry:
            return None
        thread, run = self._thread, self._run
        if await inherit_from_origins(self._backend, thread):
            self._caller = self._caller_of(run)
        thread["attempt"] += 1
        if has_started(entry):
            run_id, checkpoint = await self._position()
            self._handover = handover.waiting(entry)
            if not self._handover:
                count_failure(entry, checkpoint)
            self._continues = run_id == run["run_id"]
        else:
            entry["first_attempt"] = thread["attempt"]
            entry["version"] = self._agent.head + 1
            if was_restored(thread):  # the checkpoints can be newer than the record
                run_id, _ = await self._position()
                self._continues = run_id == run["run_id"]
        entry["attempt"] = thread["attempt"]
        if not is_cancelled(entry) and run["graph_id"] in self._backend.project.graphs:
            thread["graph_id"] = run["graph_id"]
            thread["assistant_id"] = run["assistant_id"]
            thread["config"] = self._backend.saver.without_secrets(run["request"]["config"])
        self._check()
        await self._records.save(self._agent, thread)
        return entry

    def _span(self) -> contextlib.AbstractContextManager[None]:
        run = self._run
        return spans.executing(run["graph_id"], self._thread_id, run["run_id"], run.get("trace"))

    async def _execute(self, entry: RunEntry) -> None:
        events = EventWriter(self._records, self._turn, self._run, entry["attempt"])
        start = {
            "attempt": entry["attempt"] - entry["first_attempt"] + 1,
            "graph_id": self._run["graph_id"],
            "answers": [key for key in entry["answers"] if key != BREAKPOINT],
        }
        async with events.sending():
            await events.add(Part(START, start))
            result = await self._call_graph(entry, events)
            outcome = await retried(lambda: self._end(result), self._reload) if result else None
            spans.record_outcome(outcome)
            if outcome:
                await events.add(Part(END, outcome))

    async def _call_graph(self, entry: RunEntry, events: EventWriter) -> Result | None:
        """Return the end of the run, or None if another process must continue the run."""
        if is_cancelled(entry):
            return Result({"status": "interrupted"})
        if message := crash_message(entry):
            return Result(failure("RunCrashed", message))
        if self._handover and handover.has_left(self._backend, self._handover):
            return halted(GraphChanged, handover.timeout_message(self._backend, self._handover))
        if count_crashes(entry):
            log.warning(
                "run %s of thread %s was interrupted, and continues from its last checkpoint",
                self._run["run_id"],
                self._thread_id,
            )
        check_run.set(self._check_graph)
        execution = GraphExecution(
            backend=self._backend,
            thread=self._thread,
            run=self._run,
            caller=self._caller,
            events=events,
            entry=entry,
            continues=self._continues,
            note=self._note,
            roll_back=functools.partial(self._roll_back, entry["version"]),
        )
        timeout = self._backend.run_timeout
        async with (
            background(execution.result()) as graph,
            background(self._await_cancellation()) as cancellation,
        ):
            done, _ = await asyncio.wait(
                [graph, cancellation], timeout=timeout, return_when=asyncio.FIRST_COMPLETED
            )
            self._is_stopped = graph not in done
        if not done:
            message = f"the run has exceeded the server's --run-timeout of {timeout:g} s"
            return Result(failure("TimeoutError", message, "timeout"))
        if graph not in done:
            cancellation.result()
            return Result({"status": "interrupted"})
        try:
            result = graph.result()
        except GraphChanged as missing:
            await self._hand_over(entry, str(missing))
            return None
        self._has_returned = result is not None and not has_failed(result.outcome)
        return result

    async def _hand_over(self, entry: RunEntry, missing: str) -> None:
        log.warning(
            "run %s of thread %s waits for another process, because this process lacks %s",
            self._run["run_id"],
            self._thread_id,
            missing,
        )
        wait = handover.extended(self._backend, self._handover, entry["attempt"], missing)
        await self._note({"handover": wait})

    async def _note(self, notes: EntryNotes) -> None:
        """Add fields to the run's entry.

        This uses its own handle, because another task reloads the thread.
        """

        async def change() -> None:
            agent, thread = await self._records.find_thread(self._thread_id)
            self._check()
            if not is_live(thread):
                return
            entry: EntryNotes | None = entry_of(thread, self._run["run_id"])
            if entry:
                entry.update(notes)
                await self._records.save(agent, thread)

        await retried(change)

    async def _await_cancellation(self) -> None:
        await asyncio.sleep(WATCH_DELAY)
        while self._entry and not is_cancelled(self._entry):
            await self._turn.agent.receive()  # a later step consumes the message
            await self._load()

    async def _end(self, result: Result) -> RunOutcome | None:
        """Save and return the run's outcome.

        Return None if the thread is deleted, or was restored to a time before the run began.
        """
        entry = self._entry
        if not entry or not has_started(entry):
            return None
        self._check()
        if wants_rollback(entry):
            result = Result({"status": "interrupted"})
            if not await self._roll_back(entry["version"]):
                entry["cancel"] = "interrupt"
                result = await self._report_failed_rollback(entry)

        thread = self._thread
        outcome: RunOutcome = {**result.outcome, "attempt": entry["attempt"]}
        await set_status(self._backend, thread, self._caller, entry, result, outcome)
        outcome["checkpoint_id"] = self._backend.saver.newest(self._thread_id)
        thread["ended"] = [*thread["ended"], _ended_entry(entry)][-MAX_ENDED:]

        self._turn.check()
        await runs.end(
            self._records, self._agent, thread, entry, self._run_agent, self._run, outcome
        )
        return outcome

    async def _report_failed_rollback(self, entry: RunEntry) -> Result:
        """Return the end of a run that cannot be undone, and fail the runs that replace it."""
        message = (
            f"run {entry['run_id']} cannot be rolled back, because retention or a restore has "
            "removed the versions of its start; it is stopped, and the thread keeps its steps; "
            'to continue from them, use multitask_strategy="interrupt"'
        )
        for other in self._thread["open"]:
            if other is not entry:
                _, run = await self._records.find_run(self._thread_id, other["run_id"])
                if run and run["multitask_strategy"] == "rollback":
                    other["failure"] = failure("RollbackFailed", message)
        return Result(failure("RollbackFailed", message))

    async def _roll_back(self, number: int) -> bool:
        """Restore the checkpoints from before the run, and report whether that was possible.

        ``number`` is the version of the thread's record with which the run began. Retention may
        have removed that version, or the checkpoints of its time.
        """
        async for version in self._agent.versions():
            if version.number == number:
                roll_back = self._backend.saver.roll_back
                if await asyncio.to_thread(roll_back, self._own.sync, version.created_at):
                    return True
                break
        return False
