# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The state machine of a step. Its record in the journal determines its state.

    state     record            next
    new       none              ready, after a person's answer if recorded steps are missing
    ready     args, failures,   running, at the time in next: after a failed attempt, or at the end of a sleep
              next
    running   began             ready if the attempt may be repeated, else ended or in doubt
    in doubt  began, and once   ended by a late outcome or a person's result, or ready by "again"
              or a question
    ended     result or error,  ready only by a person's answer
              failures

A step that waits for a message or a child makes no attempts: it goes from new to ended; see :mod:`.mailbox`.

Each state is saved before the program acts on it, with one exception: a step that may be repeated can begin
without a save right after another save (see ``Journal.begin_without_save``). The machine is written once, as coroutines.
Step waits by blocking, so its coroutines never suspend. AsyncStep waits on the event loop.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import functools
import inspect
import secrets
import threading
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any, TypeVar

from .._values import printable
from ..calls import in_thread
from ..errors import Invalid, TooLarge
from . import stream
from .children import cancel_abandoned
from .claim import log
from .execution import LIMIT, TICK, Attempt, Execution, previous
from .failure import describe, message_of, pack_error, unpack_error
from .journal import CHANGED, FORMAT, STREAMED, TIMED, has_outcome, in_doubt, is_old_record, without
from .keys import Origin, SleepId
from .late import record_outcome
from .mailbox import MESSAGES, Wait
from .parking import parked
from .policy import FAILURES, Policy, is_final
from .replay import GRACE
from .shared_loop import current_tenant
from .stopped import Stopped, Unwound

T = TypeVar("T")

MAX_SHOWN = 3  # keys in a question

Ended = tuple[Any, BaseException | None]  # the value that a call returned, or the error that it raised


@dataclass(frozen=True)
class StepCall:
    """A step as the program asks for it."""

    key: str
    function: Callable[..., Any]
    args: Sequence[Any]
    policy: Policy
    kwargs: Mapping[str, Any] = field(default_factory=dict)
    is_keyless: bool = False  # the key is only the function's name, and the arguments identify the step
    compared: Sequence[Any] | None = None  # the values that a replay compares, if they are not the arguments as given
    origin: Origin | None = None  # distinguishes calls whose compared arguments are equal
    sleep: SleepId | None = None  # identifies a sleep without a key
    wait: Wait | None = None  # replaces the function

    def __post_init__(self) -> None:
        if not callable(self.function):
            raise TypeError(f"step {self.key!r} requires a function: write step(key, pay, order), not step(key, pay(order))")

    def arguments(self) -> Sequence[Any]:
        """Return the values that a replay compares."""
        return flatten(self.args, self.kwargs) if self.compared is None else self.compared


def flatten(args: Sequence[Any], kwargs: Mapping[str, Any]) -> list[Any]:
    """Return arguments as one list, so that a keyword argument that cannot be recorded does not hide the others."""
    return [*args, *(part for name in sorted(kwargs) for part in (f"{name}=", kwargs[name]))]


def _changed_arguments(key: str) -> str:
    return f"Step {key!r} was recorded with other arguments. Keep its result, or run it again?"


class Step:
    """One step of one execution. Call admit, then work if admit returns True, then leave and outcome."""

    def __init__(self, execution: Execution, call: StepCall) -> None:
        self._execution, self._journal, self._call, self.policy = execution, execution.journal, call, call.policy
        timeout = call.policy.timeout
        self._timeout = timeout if timeout and timeout < threading.TIMEOUT_MAX else None
        self._replay, self._outer = execution.scope()
        identify = execution.values.fingerprint if self._journal.format == FORMAT else execution.values.digest
        self._base: dict[str, Any] = {
            "args": identify(call.arguments()),
            "lead": self._replay.lead(),
            **({"in": self._outer} if self._outer else {}),
            **({"handles": handles} if (handles := execution.handled()) else {}),
            **({"origin": list(call.origin)} if call.origin else {}),
            **({"sleep": list(call.sleep)} if call.sleep else {}),
        }
        self._error: BaseException | None = None  # the original error, as the function raised it
        self._moves_to_end = True  # the outcome goes to the end of the journal, unless it replaces an earlier outcome
        self._attempt: Attempt | None = None
        self._is_cancelled = False  # whether asyncio has cancelled the caller
        self._is_approved = False  # a person has decided that this new step runs
        with execution.lock:
            self._take(self._find_key() if call.is_keyless or call.sleep else self._number_key())
            execution.count += 1
            is_unordered = call.sleep and self.key not in self._replay.ordered
            longer = self._replay.keys.sleep_after(call.sleep) if call.sleep and is_unordered else ""
        self._is_added = bool(longer)  # a short sleep before a recorded one, which the code that recorded the run lacked
        record = self._record or {}
        self._is_passed = bool(is_unordered) and (
            has_outcome(self._journal.step(longer) or {}) or {"result", "optional"} <= record.keys()
        )
        """Whether the step is a sleep that the run has passed, which needs neither a turn nor a record."""
        if not self._is_passed:
            self._replay.reach(self.key, is_handler=bool(handles))
        if is_old_record(self._record):
            del self._base["lead"]  # the record stays old, so that all replays agree on where the old part of the run ends

    @property
    def _record(self) -> dict[str, Any] | None:
        return self._journal.step(self.key)

    def _take(self, key: str) -> None:
        self.key = key
        self._replay.seen.setdefault(key, (1, self._base["args"] if self._call.is_keyless else ""))
        self._execution.running.add(key)

    def _find_key(self) -> str:
        if self._call.sleep:
            return self._replay.keys.key_of_sleep(self._call.sleep)
        return self._replay.keys.key_of_call(
            printable(self._call.key), self._base["args"], self._call.origin, self._has_same_arguments
        )

    def _number_key(self) -> str:
        """Return the key of the record. A key that is used again with the same arguments gets a number."""
        execution, digest, key = self._execution, self._base["args"], printable(str(self._call.key))
        if self._outer and not is_old_record(self._journal.step(key)):  # 0.1.0 recorded inner steps under their bare keys
            key = f"{self._outer} / {key}"
        count, first = self._replay.seen.get(key, (0, digest))
        last = f"{key} #{count}" if count > 1 else key
        is_old = self._replay.is_in_old_part() or (self._journal.is_old and self.policy.once)
        if count and is_old and first == digest and last not in execution.running:
            return last  # in 0.1.0 a repeated key meant the first step
        name = f"{key} #{count + 1}" if count else key
        overlaps = name in execution.running or (last in execution.running and last not in execution.cancelled)
        if first != digest or overlaps or (count and (name in self._replay.seen or self.policy.once)):
            raise Invalid(f"run {execution.id!r} has two steps with the key {key!r}; give each step a unique key")
        self._replay.seen[key] = count + 1, digest
        return name

    def _has_same_arguments(self, record: Mapping[str, Any]) -> bool:
        recorded = record["args"].split(" ")  # the digest, and those for code whose classes lack the newest fields
        return self._base["args"].split(" ")[0] in recorded or self._execution.values.matches(self._call.arguments(), recorded[0])

    def leave(self) -> None:
        """Record that the step no longer runs."""
        self._replay.leave(self.key)
        self._execution.leave(self.key)

    async def admit(self) -> bool:
        """Wait for the step's turn, ask a person if necessary, and report whether the function has to be called."""
        execution = self._execution
        if self._is_passed:
            return False
        await self._await_turn()
        if execution.is_unwinding(self._outer):
            if not has_outcome(self._record or {}):
                raise Unwound
            return False
        if self._record is None:
            await self._adopt_changed_record()
        if (record := self._record) is None:
            if not self._is_approved:
                self._check_program()
            return True
        self._extend_sleep(record)
        record = self._record or record
        if "after" in record and self._replay.has_given_up(record["after"][0]):
            self._journal.put(self.key, record := without(record, "after"))
        if self.key not in self._replay.ordered or self._replay.has_lost_turn(self.key):  # it gets a new turn in the next replay
            record = without(record, "optional", "handles")
            record |= {"handles": self._base["handles"]} if "handles" in self._base else {}
            self._journal.put(self.key, record, last=True)
        if has_outcome(record):
            if self._has_same_arguments(record):
                return False
            self._moves_to_end = False
            if execution.decide(_changed_arguments(self.key), ["keep", "again"]) == "keep":
                self._journal.put(self.key, {**record, **self._base})
                return False
        elif "child" in record and not self._has_same_arguments(record):
            is_kept = execution.decide(_changed_arguments(self.key), ["keep", "again"]) == "keep"
            self._journal.put(self.key, {**record, **self._base} if is_kept else dict(self._base))
        elif doubt := self._in_doubt_question(record):
            result = execution.decide(doubt, error=Invalid(record["unkept"]) if "unkept" in record else None)
            if not (isinstance(result, str) and result == "again"):
                attached = {"attached": record["attached"]} if "attached" in record else {}
                await self._save(self._ended(result, None, {}) | attached)
                return False
        return True

    async def _await_turn(self, *, keep: bool = False) -> None:
        await self._check()
        while not self._blocks_other_branches() and (turn := self._replay.turn(self.key, keep=keep)):
            await self._wait(turn, TICK)
            await self._check()

    def _blocks_other_branches(self) -> bool:
        """Report whether this step blocks an event loop on which the run has other tasks, so that it cannot wait for them."""
        if asyncio._get_running_loop() is None:
            return False
        tenant = current_tenant.get()
        return sum(not task.done() for task in (tenant.tasks if tenant and tenant.tasks else asyncio.all_tasks())) > 1

    async def _check(self, *, is_interrupted: bool = False) -> None:
        """Stop if this step must not continue. During a shutdown, the steps inside of a running step continue."""
        execution = self._execution
        if execution.draining.done() and (is_interrupted or not self._outer):
            # Stopping unwinds the workflow, which may close clients that running steps still use.
            while execution.attempts and not (self._outer or self._journal.claim.over.done() or self._blocks_other_branches()):
                await self._wait(Future(), TICK / 5)
            execution.stop()
        execution.check()

    async def _adopt_changed_record(self) -> None:
        """Take over the record that a step without a key would have found, if a person says that it is the same step."""
        key = ""
        if self._call.sleep:
            key = "" if self._is_added else await self._changed_sleep(self._call.sleep)
        elif self._call.is_keyless:
            key = self._changed_call()
        if key:
            self._replay.accept([key])
            with self._execution.lock:
                self._execution.running.discard(self.key)
                self._take(key)

    def _changed_call(self) -> str:
        """Ask a person whether this new call is a missing call of the same function, and return that one's key if it is."""
        name, missing = printable(self._call.key), self._replay.replaced_by(self._base.get("handles", ()))
        with self._execution.lock:
            key, stale = self._replay.keys.changed_call(name, missing), self._replay.keys.unfinished_calls(name)
        for other in stale:  # an interrupted call with other arguments is not running, even if no branch reaches it again
            if in_doubt(other) not in self._journal.questions:
                self._journal.drop_fields(other, "began")
                self._execution.note_outcome(other)
        if not key or not has_outcome(record := self._journal.step(key) or {}):
            return key
        if self._execution.decide(_changed_arguments(key), ["keep", "again"]) == "keep":
            self._journal.put(key, {**record, **self._base})
            return key
        # The call may have been inserted, so the record stays for a later call with its arguments.
        self._journal.put(key, {**record, "optional": True})
        self._replay.accept([key])
        self._is_approved = True
        return ""

    async def _changed_sleep(self, sleep: SleepId) -> str:
        """Ask a person whether this new sleep is a recorded one, and return that one's key if it is."""
        keys, since, replaced = self._replay.keys, self._replay.elapsed(), set[str]()
        while True:
            is_at_end = not self._missing_steps()
            with self._execution.lock:
                key = keys.changed_sleep(sleep, replaced, is_at_end=is_at_end)
            if not key or not (record := self._journal.step(key)):
                return ""
            question = f"Sleep {key!r} was recorded with another duration or at another place. Keep its end, or sleep again?"
            is_late = self._journal.is_answered(question) or self._replay.elapsed() > since + GRACE + record["lead"]
            if keys.is_pending(key) and not is_late:  # a parallel branch may still reach it
                await self._wait(Future(), TICK / 5)
                await self._check()
            elif self._execution.decide(question, ["keep", "again"]) == "keep":
                self._journal.put(key, {**record, **self._base})
                return key
            else:
                self._journal.put(key, {**record, "optional": True, "replaced": True})  # the program may still reach it
                self._replay.accept([key])
                replaced.add(key)

    def _extend_sleep(self, record: dict[str, Any]) -> None:
        """Extend a sleep in progress if the program asks for a much longer one. One source line can serve several sleeps."""
        if self._call.sleep and "next" in record and (more := self._call.sleep.excess_over(SleepId(*record["sleep"]))):
            self._journal.put(self.key, {**record, "next": record["next"] + more, "sleep": self._base["sleep"]})

    def _missing_steps(self) -> list[str]:
        """Return the recorded steps, except sleeps, that the program has not reached."""
        missing = self._replay.replaced_by(self._base.get("handles", ()))
        return [key for key in missing if "sleep" not in (self._journal.step(key) or {})]

    def _check_program(self) -> None:
        """Ask a person if this new step may be a recorded step under another key. A removed sleep needs no question."""
        missing = self._replay.replaced_by(self._base.get("handles", ()))
        if steps := self._missing_steps():
            end = f", and has not come to {', '.join(map(repr, steps[:MAX_SHOWN]))}. Continue?"
            # Any of several parallel new steps may have been the one that asked.
            asked = (text for text in list(self._journal.questions) if text.endswith(end))
            self._execution.decide(next(asked, f"{CHANGED}: it runs step {self.key!r}{end}"), ["continue"])
        for key in missing:
            self._journal.put(key, {**(self._journal.step(key) or {}), "optional": True})
        self._replay.accept(missing)

    def _in_doubt_question(self, record: dict[str, Any]) -> str:
        """Return the question to ask before a step without an outcome is called again, or an empty string."""
        if "unkept" in record:
            return f"Step {self.key!r} has happened, but {record['unkept']}. Answer with its result, or: again"
        is_once = self.policy.once or "once" in record or record.get("began") is True  # True is the form of 0.1.0
        question = in_doubt(self.key)
        return question if "began" in record and (is_once or question in self._journal.questions) else ""

    async def work(self) -> None:
        """Make attempts until the step has an outcome or is cancelled, and record that."""
        if self._call.wait:
            return await self._await_source(self._call.wait)
        execution, policy = self._execution, self.policy
        if policy.due is not None and "next" not in (self._record or {}):
            await self._read_clock()
        record = self._record or {}
        failures = 0 if has_outcome(record) else record.get("failures", 0)
        due = record.get("next", execution.clock() + policy.pause_after(failures) if failures else None)
        if policy.due is None and "next" not in record:
            stream.reset_earlier_attempt(self._journal, self.key, record)
        if policy.due is not None and "next" not in record and "began" not in record:
            due = policy.due(execution.clock())
            await self._save({**self._base, "next": due})
        while True:
            if due is not None:
                await self._pause(due)
            while failures and not self._is_cancelled and (take_start := self._journal.claim.take_start):
                if (again_at := await self._ask_cluster(take_start)) is None:
                    await self._check()
                    break
                await self._pause(again_at)
            if self._is_cancelled:
                return await self._save(self._record or self._base)
            began = {**self._base, "began": secrets.token_hex(8), "failures": failures, **({"once": True} if policy.once else {})}
            began |= {TIMED: True} if policy.timeout else {}
            if policy.once or not (self._runs_alone() and self._journal.begin_without_save(self.key, began)):
                await self._save(began)
            ended = None if self._is_cancelled else await self._make_attempt(began)
            if ended is None:
                return await self._save({**self._base, "failures": failures})
            value, error = ended
            failures += 1
            is_last = error is None or bool(execution.culprits(error)) or not policy.repeats(error, failures)
            if error is not None:
                await self._stop_if_interrupted(error, is_last=is_last)
            if not is_last:
                await self._read_clock()
            if error is None or is_last or self._is_cancelled:
                self._error = error
                return await self._finish(began, self._ended(value, error, began))
            log.warning("run %r: attempt %d of step %r failed, retrying: %s", execution.id, failures, self.key, describe(error))
            if self._attempt and self._attempt.output:
                self._attempt.output.reset()
            due = execution.clock() + policy.pause_after(failures, error)
            await self._finish(began, {**self._base, "failures": failures, "last": describe(error), "next": due})
            if policy.replays:
                execution.is_to_replay = True
                execution.stop()

    async def _read_clock(self) -> None:
        """Make the run's clock include every jump of a test clock, before a deadline counts from it."""
        if self._execution.clock.cluster.is_test:
            await self._block(self._execution.clock.read)

    def _runs_alone(self) -> bool:
        """Report whether no step runs beside this one. In a replay, such a step may be about to restore its recorded outcome."""
        with self._execution.lock:
            return all(key == self.key or self.key.startswith(f"{key} / ") for key in self._execution.running)

    async def _await_source(self, wait: Wait) -> None:
        """Wait for a message or a child until the step has an outcome or is cancelled, and record that."""
        execution, ended = self._execution, None
        try:
            record = self._record or {}
            fields = await self._ask_cluster(lambda: wait.prepare(record))
            self._base |= fields
            is_new = "again" in record or any(record.get(name) != fields[name] for name in fields)
            if is_new and not self._is_cancelled and not (wait.source == MESSAGES and wait.is_ready()):
                await self._save(dict(self._base))
            if not self._is_cancelled:
                fields = await self._ask_cluster(wait.begin)
                self._base |= fields
                self._journal.put(self.key, {**(self._record or self._base), **fields})
            with parked() if self._outer else contextlib.nullcontext():  # the step around this one keeps its thread
                while not (ended or self._is_cancelled):
                    await self._pause(wait.due)
                    await self._ask_cluster(wait.poll)
                    with self._journal.changing:
                        if not self._is_cancelled and (result := wait.take()):
                            self._journal.put(self.key, ended := {**self._ended(None, None, {}), **result}, last=True)
        except Exception as error:
            self._error, ended = error, None if self._is_cancelled else self._ended(None, error, {})
        if ended is None:
            await self._ask_cluster(lambda: cancel_abandoned(execution, [self.key]))
        await self._save(ended or self._record or self._base)
        if not self._is_cancelled and (doubt := self._in_doubt_question(self._record or {})):
            execution.decide(doubt)

    async def _ask_cluster(self, call: Callable[[], T]) -> T:
        return await self._block(lambda: self._execution.persist(call))

    async def _pause(self, due: float) -> None:
        if self._is_cancelled:
            return
        wait = self._call.wait
        with contextlib.closing(self._execution.pause(self.key, due, wait)) as pause:
            for seconds in pause:
                with wait.mailbox.watching(wait) if wait else contextlib.nullcontext(Future[None]()) as changed:
                    await self._idle(seconds, changed)
                if self._is_cancelled:
                    return
        await self._check(is_interrupted=due > self._execution.clock())

    async def _idle(self, seconds: float, until: Future[None]) -> None:
        await self._wait(until, seconds)

    async def _stop_if_interrupted(self, error: BaseException, *, is_last: bool) -> None:
        """Stop without an outcome if a shutdown may have caused an error. The next owner treats the attempt as after a crash."""
        execution = self._execution
        if is_final(error):
            return
        if is_last and execution.signal_delay and not execution.draining.done():
            await self._wait(Future(), execution.signal_delay)
        if execution.draining.done():
            log.warning("run %r: the shutdown interrupted step %r: %s", execution.id, self.key, describe(error))
            await self._check(is_interrupted=True)

    async def _make_attempt(self, began: dict[str, Any]) -> Ended | None:
        """Call the function once. Return None if the call was stopped because the step is cancelled."""
        execution = self._execution
        with execution.attempt(self.key, self.policy.timeout or LIMIT) as self._attempt:
            ended = await self._invoke()
        attempt = self._attempt
        error = ended[1] if isinstance(ended, tuple) else None
        if attempt.replay and error is not None:
            execution.forget_cancellations(error, attempt.replay)
        if ended is None:
            return None
        if isinstance(ended, Future):  # the call has timed out, and may continue
            attempt.is_over = True
            if self.policy.once:
                ended.add_done_callback(lambda late: in_thread(self._record_late, began, late.result()))
                execution.decide(in_doubt(self.key))
            return None, TimeoutError(f"step {self.key!r} timed out after {self._timeout:g} s")
        if ended[1] is not None and not isinstance(ended[1], FAILURES):
            raise ended[1]
        if attempt.is_over and not self._is_cancelled:  # the function has swallowed Stopped
            execution.stop()
        if attempt.output and ended[1] is None:
            await self._block(stream.stream_of(self._journal).flush)
            if failure := stream.error_of(attempt):
                return None, failure
        return ended

    def _ended(self, value: Any, error: BaseException | None, began: dict[str, Any]) -> dict[str, Any]:
        """Return the record of an outcome."""
        record = {**self._base, **self._order(), **({"failures": began["failures"]} if began.get("failures") else {})}
        if began and self.policy.attach and (attached := self.policy.attach()) is not None:
            record["attached"] = attached
        if error is not None:
            inner = sorted(self._execution.culprits(error))
            record |= {"once": True} if self.policy.once else {}
            record |= {STREAMED: self._execution.streamed} if self._execution.streamed else {}
            packed = pack_error(error, keep_subclasses=self._journal.format == FORMAT)
            return {**record, "error": packed, **({"inner": inner} if inner else {})}
        try:
            return {**record, **self._execution.values.pack("result", value, f"the result of step {self.key!r}")}
        except Invalid as refusal:
            return {**began, **record, "unkept": printable(refusal.detail)}

    def _order(self) -> dict[str, Any]:
        """Return the fields by which a replay delivers the outcome at the same point of the program."""
        last = self._replay.last_reached
        return {"after": list(last)} if last and last[0] != self.key and self._moves_to_end else {}

    async def _finish(self, began: dict[str, Any], record: dict[str, Any]) -> None:
        """Save how an attempt has ended."""
        try:
            await self._save(record)
        except Stopped:
            if "last" not in record:
                await self._wait(in_thread(record_outcome, self._journal, self.key, began["began"], record), None)
            raise
        if not self._is_cancelled and (doubt := self._in_doubt_question(saved := self._record or {})):
            self._execution.decide(doubt, error=Invalid(saved["unkept"]))

    async def _save(self, record: dict[str, Any]) -> None:
        """Save a record. Stop unless this process still owns the run afterwards."""
        self._journal.put(self.key, record, last=self._moves_to_end and has_outcome(record))
        if has_outcome(record) or (self._is_cancelled and "began" not in record):
            self._execution.note_outcome(self.key)
        await self._block(functools.partial(self._commit, has_result="result" in record))

    def _commit(self, *, has_result: bool) -> None:
        with self._execution.saving():
            try:
                self._journal.save()
            except TooLarge:
                if not has_result:
                    raise
                self._journal.put(self.key, {**self._base, "unkept": f"the result of step {self.key!r} is too large for the run"})
                self._journal.save()
            self._journal.claim.confirm()

    def _record_late(self, began: dict[str, Any], ended: Ended) -> None:
        """Record how a call has ended after its timeout."""
        value, error = ended
        if error is not None and self._execution.may_be_shutdown(error):
            return
        if isinstance(error, Exception) or (error is None and not inspect.isawaitable(value)):
            record_outcome(self._journal, self.key, began["began"], self._ended(value, error, began))

    def outcome(self) -> Any:
        """Return the recorded value, or raise the recorded error."""
        execution, record = self._execution, self._record or {}
        if self._is_passed:
            return None
        if previous.get() is not None and not self._call.sleep:
            previous.set(self.key)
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
        self._replay.last_cancelled = []  # this error did not cause those cancellations
        raise error

    def _plain_call(self) -> Ended:
        try:
            return self._call.function(*self._call.args, **self._call.kwargs), None
        except BaseException as error:
            return None, error

    async def _invoke(self) -> Ended | Future[Ended] | None:
        """Return the outcome of the call or, after a timeout, a future for that outcome."""
        if self._timeout is None:
            return self._plain_call()  # on the caller's thread, to which connections and transactions may be bound
        future: Future[Ended] = in_thread(self._plain_call)
        await self._wait(future, self._timeout)
        return future.result() if future.done() else future

    async def _wait(self, future: Future[Any], seconds: float | None) -> None:
        concurrent.futures.wait([future], seconds)

    async def _block(self, function: Callable[[], T]) -> T:
        return function()
