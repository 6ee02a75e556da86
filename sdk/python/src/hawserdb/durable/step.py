# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The state machine of a step. Its record in the journal says where it is.

    state     record            next
    new       none              ready, after a person's answer if recorded steps are missing
    ready     args, failures,   running, at the time in next: after a failed attempt, or at the end of a sleep
              next
    running   began             ready if the attempt may be repeated, else ended or in doubt
    in doubt  began, and once   ended by a late receipt or a person's result, or ready by "again"
              or a question
    ended     result or error,  ready only by a person's answer
              failures

Each state is saved before the program acts on it. The machine is written once, as coroutines.
Step waits by blocking, so its coroutines never suspend; AsyncStep waits on the event loop.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import inspect
import math
import random
import secrets
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any

from .._values import printable
from ..aio import _call
from ..calls import in_thread
from ..errors import Invalid, TooLarge
from ..hold import now
from ..run import is_transient
from .claim import log
from .execution import CHANGED, LIMIT, TICK, Execution, Stopped
from .failure import describe, message_of, pack_error, unpack_error
from .journal import TIMED, hand_in, has_outcome, in_doubt, is_old_record
from .replay import MOST_LEAD

RETRIES, PAUSE, LAST_PAUSE = 5, 1.0, 60.0
SHOWN = 3  # keys in a question
FAILURES = (Exception, SystemExit, asyncio.CancelledError)  # what can be the outcome of a step or a run

Ended = tuple[Any, BaseException | None]  # what a call has returned, or raised


@dataclass(frozen=True)
class Policy:
    """How often and how long the function of a step is called."""

    once: bool = False
    retries: int | None = None
    pause: float = PAUSE
    timeout: float | None = None
    due: float | None = None  # the time before which the first attempt does not begin; the first one given is recorded
    replays: bool = False  # the function refuses a second call, so a retry replays the workflow to get a new function
    attach: Callable[[], Any] | None = None  # returns JSON that an adapter saves with the outcome, or None
    restore: Callable[[Any], None] | None = None  # gets that JSON just before the program gets the outcome

    def __post_init__(self) -> None:
        if self.retries is not None and not (isinstance(self.retries, (int, float)) and self.retries >= 0):
            raise Invalid(f"retries must be a number from 0 on, not {self.retries!r}")
        if not (isinstance(self.pause, (int, float)) and 0 <= self.pause < math.inf):
            raise Invalid(f"pause must be a number of seconds from 0 on, not {self.pause!r}")
        if self.timeout is not None and not (isinstance(self.timeout, (int, float)) and self.timeout > 0):
            raise Invalid(f"timeout must be a number of seconds above 0, not {self.timeout!r}")

    def repeats(self, error: BaseException, failures: int) -> bool:
        """Report whether another attempt follows after so many have failed."""
        if self.once or not isinstance(error, Exception):
            return False
        if self.retries is not None:
            return failures <= self.retries
        with contextlib.suppress(Exception):  # of the error's own __getattr__; the error must still be recorded
            return failures <= RETRIES and is_transient(error)
        return False

    def pause_after(self, failures: int) -> float:
        """Return the seconds until the next attempt."""
        return min(self.pause * 2.0 ** min(failures - 1, 30), max(self.pause, LAST_PAUSE)) * random.uniform(0.75, 1)  # noqa: S311


class Step:
    """One step of one execution. Call admit, then work if admit says so, then outcome."""

    def __init__(self, execution: Execution, key: str, call: Callable[..., Any], args: Sequence[Any], policy: Policy) -> None:
        if not callable(call):
            raise TypeError(f"step {key!r} needs a function: write step(key, pay, order), not step(key, pay(order))")
        self._execution, self._journal = execution, execution.journal
        self._call, self._args, self.policy = call, args, policy
        self._timeout = policy.timeout if policy.timeout and policy.timeout < threading.TIMEOUT_MAX else None
        self._replay, outer = execution.scope()
        self._base: dict[str, Any] = {
            "args": execution.values.digest(args),
            "lead": min(math.ceil(now() - self._replay.began), MOST_LEAD),
            **({"in": outer} if outer else {}),
            **({"handles": handles} if (handles := execution.handled()) else {}),
        }
        self._error: BaseException | None = None  # as the function raised it
        self._moves = True  # the outcome goes to the end of the journal, unless it replaces an earlier outcome
        self.key = self._enter(printable(str(key)), outer)
        if is_old_record(self._journal.step(self.key)):
            del self._base["lead"]  # the record stays old, so that all replays agree on where the old part of the run ends

    def _enter(self, key: str, outer: str) -> str:
        """Return the key of the record. A key that comes up again with the same arguments counts up."""
        execution, digest = self._execution, self._base["args"]
        if outer and not is_old_record(self._journal.step(key)):  # commit bc06c10a recorded inner steps under their bare keys
            key = f"{outer} / {key}"
        with execution.lock:
            count, first = self._replay.seen.get(key, (0, digest))
            last = f"{key} #{count}" if count > 1 else key
            is_old = self._replay.is_in_old_part() or (self._journal.is_old and self.policy.once)
            if count and is_old and first == digest and last not in execution.running:
                name = last  # in commit bc06c10a a repeated key meant the first step
            else:
                name = f"{key} #{count + 1}" if count else key
                is_ambiguous = first != digest or execution.running & {last, name} or (count and name in self._replay.seen)
                if is_ambiguous or (count and self.policy.once):
                    raise Invalid(f"run {execution.id!r} has two steps {key!r}; give each a key of its own")
                self._replay.seen |= {name: (1, ""), key: (count + 1, digest)}
            execution.running.add(name)
            execution.count += 1
        return name

    def leave(self) -> None:
        """Note that the step runs no longer."""
        self._replay.leave(self.key)
        self._execution.leave(self.key)

    async def admit(self) -> bool:
        """Wait for the step's turn, settle what needs a person, and report whether the function has to be called."""
        execution, key = self._execution, self.key
        execution.check()
        while turn := self._replay.turn(key):
            await self._wait(turn, TICK)
            execution.check()
        record = self._journal.step(key)
        if record is None:
            self._check_program()
            return True
        if key not in self._replay.ordered:  # it had no turn in this replay, and gets one in the next
            record = {name: part for name, part in record.items() if name not in ("optional", "handles")}
            record |= {"handles": self._base["handles"]} if "handles" in self._base else {}
            self._journal.put(key, record, last=True)
        if has_outcome(record):
            if record["args"] == self._base["args"]:
                return False
            self._moves = False
            question = f"Step {key!r} was recorded with other arguments. Keep its result, or run it again?"
            if execution.decide(question, ["keep", "again"]) == "keep":
                self._journal.put(key, {**record, **self._base})
                return False
        elif doubt := self._doubt(record):
            result = execution.decide(doubt, error=Invalid(record["unkept"]) if "unkept" in record else None)
            if not (isinstance(result, str) and result == "again"):
                attached = {"attached": record["attached"]} if "attached" in record else {}
                await self._block(self._save, self._ended(result, None, {}) | attached)
                return False
        return True

    def _check_program(self) -> None:
        """Ask a person if this new step may be a recorded step under another key."""
        if missing := self._replay.replaced_by(self._base.get("handles", ())):
            keys = ", ".join(map(repr, missing[:SHOWN]))
            end = f", and has not come to {keys}. Continue?"
            # Any of several parallel new steps may have been the one that asked.
            asked = (text for text in list(self._journal.questions) if text.endswith(end))
            self._execution.decide(next(asked, f"{CHANGED}: it runs step {self.key!r}{end}"), ["continue"])
            for key in missing:
                self._journal.put(key, {**(self._journal.step(key) or {}), "optional": True})
            self._replay.accept(missing)

    def _doubt(self, record: dict[str, Any]) -> str:
        """Return what to ask before a step without an outcome is called again, empty for nothing."""
        if "unkept" in record:
            return f"Step {self.key!r} has happened, but {record['unkept']}. Answer with its result, or: again"
        is_once = self.policy.once or "once" in record or record.get("began") is True  # the form of commit bc06c10a
        question = in_doubt(self.key)
        return question if "began" in record and (is_once or question in self._journal.questions) else ""

    async def work(self) -> None:
        """Make attempts until the step has an outcome, and record it."""
        execution, policy = self._execution, self.policy
        record = self._journal.step(self.key) or {}
        failures = 0 if has_outcome(record) else record.get("failures", 0)
        due = record.get("next", execution.clock() + policy.pause_after(failures) if failures else None)
        if policy.due is not None and not record:
            due = policy.due
            await self._block(self._save, {**self._base, "next": due})
        while True:
            if due is not None:
                with contextlib.closing(execution.pause(self.key, due)) as pause:
                    for seconds in pause:
                        await self._wait(Future(), seconds)
            began = {**self._base, "began": secrets.token_hex(8), "failures": failures, **({"once": True} if policy.once else {})}
            began |= {TIMED: True} if policy.timeout else {}
            await self._block(self._save, began)
            value, error = await self._attempt(began)
            failures += 1
            if error is None or execution.culprits(error) or not policy.repeats(error, failures):
                self._error = error
                return await self._finish(began, self._ended(value, error, began))
            log.warning("run %r goes on in a moment: attempt %d of step %r: %s", execution.id, failures, self.key, describe(error))
            due = execution.clock() + policy.pause_after(failures)
            await self._finish(began, {**self._base, "failures": failures, "last": describe(error), "next": due})
            if policy.replays:
                execution.is_to_replay = True
                execution.stop()

    async def _attempt(self, began: dict[str, Any]) -> Ended:
        """Call the function once."""
        execution = self._execution
        with execution.attempt(self.key, self.policy.timeout or LIMIT) as attempt:
            ended = await self._invoke()
        if isinstance(ended, Future):  # the call has timed out, and may go on
            attempt.is_over = True
            if self.policy.once:
                ended.add_done_callback(lambda late: in_thread(self._hand_in_late, began, late.result()))
                execution.decide(in_doubt(self.key))
            return None, TimeoutError(f"step {self.key!r} has not ended in {self._timeout:g} s")
        if ended[1] is not None and not isinstance(ended[1], FAILURES):
            raise ended[1]
        if attempt.is_over:  # the function has swallowed Stopped
            execution.stop()
        return ended

    def _ended(self, value: Any, error: BaseException | None, began: dict[str, Any]) -> dict[str, Any]:
        """Return the record of an outcome."""
        base = {**self._base, "failures": began["failures"]} if began.get("failures") else self._base
        attached = self.policy.attach() if self.policy.attach and began else None
        extra = {} if attached is None else {"attached": attached}
        base = {**base, **extra}
        if error is not None:
            inner = sorted(self._execution.culprits(error))
            more = {"once": True} if self.policy.once else {}
            return {**base, **more, "error": pack_error(error), **({"inner": inner} if inner else {})}
        try:
            return {**base, **self._execution.values.pack("result", value, f"the result of step {self.key!r}")}
        except Invalid as refusal:
            return {**began, **self._base, **extra, "unkept": printable(refusal.detail)}

    async def _finish(self, began: dict[str, Any], record: dict[str, Any]) -> None:
        """Save how an attempt has ended."""
        try:
            await self._block(self._save, record)
        except Stopped:
            if "last" not in record:
                await self._wait(in_thread(hand_in, self._journal.claim, self.key, began["began"], record), None)
            raise
        if doubt := self._doubt(saved := self._journal.step(self.key) or {}):
            self._execution.decide(doubt, error=Invalid(saved["unkept"]))

    def _save(self, record: dict[str, Any]) -> None:
        """Save a record. Stop unless this process still owns the run afterwards."""
        with self._execution.saving():
            self._journal.put(self.key, record, last=self._moves and has_outcome(record))
            if has_outcome(record):
                self._execution.note_outcome(self.key)
            try:
                self._journal.save()
            except TooLarge:
                if "result" not in record:
                    raise
                self._journal.put(self.key, {**self._base, "unkept": f"the result of step {self.key!r} is too large for the run"})
                self._journal.save()
            self._journal.claim.confirm()

    def _hand_in_late(self, began: dict[str, Any], ended: Ended) -> None:
        """Record how a call has ended after its timeout."""
        value, error = ended
        if isinstance(error, Exception) or (error is None and not inspect.isawaitable(value)):
            hand_in(self._journal.claim, self.key, began["began"], self._ended(value, error, began))

    def outcome(self) -> Any:
        """Return the recorded value, or raise the recorded error."""
        execution, record = self._execution, self._journal.step(self.key) or {}
        if self.policy.restore and "attached" in record:
            self.policy.restore(record["attached"])
        if "result" in record:
            return execution.restore("result", record)
        error = self._error
        if error is None or message_of(error) != execution.values.unpack("message", record["error"]):
            error = unpack_error(record["error"])  # the program gets the same message now as in every replay
            if self._error:
                error.__traceback__ = self._error.__traceback__
                vars(error).update(vars(self._error))
        execution.note_error(self.key, error)
        raise error

    def _plain_call(self) -> Ended:
        try:
            return self._call(*self._args), None
        except BaseException as error:
            return None, error

    async def _invoke(self) -> Ended | Future[Ended]:
        """Return how the call has ended, or at its timeout the future of that."""
        if self._timeout is None:
            return self._plain_call()  # on the caller's thread, to which connections and transactions may be bound
        future: Future[Ended] = in_thread(self._plain_call)
        await self._wait(future, self._timeout)
        return future.result() if future.done() else future

    async def _wait(self, future: Future[Any], seconds: float | None) -> None:
        concurrent.futures.wait([future], seconds)

    async def _block(self, function: Callable[..., None], *args: Any) -> None:
        function(*args)


class AsyncStep(Step):
    """A step of a workflow that is a coroutine."""

    async def _invoke(self) -> Ended | Future[Ended]:
        late: Future[Ended] = Future()
        task = asyncio.ensure_future(self._await_call(late))
        try:
            await asyncio.wait([task], timeout=self._timeout)
            return task.result() if task.done() else late
        finally:
            task.cancel()

    async def _await_call(self, late: Future[Ended]) -> Ended:
        """Await the function. If it runs on a thread that may time out, ``late`` gets its end."""
        if inspect.iscoroutinefunction(self._call):
            ended = self._plain_call()
        elif self._timeout is None:
            ended = await asyncio.to_thread(self._plain_call)
        else:
            thread = in_thread(self._plain_call)
            thread.add_done_callback(lambda done: late.set_result(done.result()))
            await self._wait(thread, None)
            ended = thread.result()
        if not inspect.isawaitable(ended[0]):
            return ended
        try:
            return await ended[0], None
        except BaseException as error:
            return None, error

    async def _wait(self, future: Future[Any], seconds: float | None) -> None:
        loop, event = asyncio.get_running_loop(), asyncio.Event()

        def wake(_: object) -> None:
            with contextlib.suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(event.set)

        future.add_done_callback(wake)
        timer = None if seconds is None else loop.call_later(seconds, event.set)
        try:
            await event.wait()
        finally:
            if timer:
                timer.cancel()

    async def _block(self, function: Callable[..., None], *args: Any) -> None:
        await _call(function, *args)
