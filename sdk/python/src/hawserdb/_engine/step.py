# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The state machine of one operation. The operation's record determines its state.

    state     fields of the record    next state
    new       no record               ready; a person must agree if it may replace a recorded step
    ready     args, failures, next    running, at the time in "next"
    running   began                   ready if the attempt may be repeated, else ended or in doubt
    in doubt  began, and either       ended by a late outcome or by a result from a person,
              once or a question      or ready by the answer "again"
    ended     result or error,        ready, only by a person's answer
              failures

Waits and children make no attempts, and go from ready to ended. Each state is saved before the
workflow acts on it, unless the driver waives the save of a first attempt (see commands.Begin).
"""

from __future__ import annotations

import math

from . import commands, kinds
from .agenda import SIMULTANEOUS
from .commands import Ask, Save
from .events import (
    Answered,
    AttemptFailed,
    Cancelled,
    ChildNamed,
    Ended,
    Flow,
    Reply,
    SaveWaived,
    Seen,
    Time,
)
from .expected import divergence_question, missed_answers, undelivered_inside, unreached_inside
from .journal import JournalView, drop_fields, in_doubt, recorded_with
from .operation import Kind
from .records import (
    Field,
    StepRecord,
    has_child,
    has_due_time,
    has_failed,
    has_lost_result,
    has_message,
    has_open_attempt,
    has_outcome,
    has_result,
    is_child_retried,
    is_child_started,
    is_receive,
    is_unseen,
    must_not_repeat,
    only,
    was_cancelled,
    without,
)
from .scope import StepState, ask_to_continue, ask_to_keep

# The fields that move between an entry of the inbox and the record of a receive.
MESSAGE: tuple[Field, ...] = ("result", "result_types", "sent", "message_id")


def reach(step: StepState) -> None:
    """Identify an operation that the workflow has reached, and create its state machine."""
    scope, op = step.scope, step.op
    step.base = {"args": op.args, "lead": scope.lead()}
    if scope.outer:
        step.base["in"] = scope.outer
    if op.handles:
        step.base["handles"] = list(op.handles)
    scope.identify(step)
    scope.shared.count += 1
    step.flow = _flow(step)


def leave(step: StepState) -> None:
    """End the state machine of an operation, and let the next waiting operation continue."""
    scope = step.scope
    step.flow = None
    scope.held.pop(step, None)
    scope.attempting.discard(step)
    scope.agenda.remove(step)
    scope.shared.running.discard(step.key)
    scope.release(step)


def _flow(step: StepState) -> Flow[None]:
    needs_outcome = not step.is_passed and (yield from _admit(step))
    if needs_outcome:
        step.scope.release(step)
        yield commands.Start()
        yield from _WORK[step.op.kind](step)
        if not step.is_cancelled and has_lost_result(step.record):
            yield Ask(kinds.UNKNOWN_OUTCOME, _doubt(step), refusal=step.record["unkept"])
    # An error is delivered, so that it can fail the run. Expected stops a workflow that handles it.
    if "skipped" in step.record and not (
        has_failed(step.record) or step.is_cancelled or step.scope.is_unwinding
    ):
        journal = step.scope.journal
        yield divergence_question(journal, f"the end of step {step.key!r}", step.record["skipped"])
        drop_fields(journal, step.key, "skipped")
    yield commands.Deliver()


def _admit(step: StepState) -> Flow[bool]:
    """Wait until the replay order lets a step continue, and report whether it must be executed.

    If the step's record does not decide that, a person is asked.
    """
    scope = step.scope
    yield from scope.await_turn(step)
    if step.op.is_async:
        yield from _replay_timers(step)
    if scope.is_unwinding:
        if not has_outcome(step.record):
            yield commands.Unwind()
        return False
    yield from scope.reconcile(step)
    record = step.record
    if not record:
        return True
    if has_outcome(record):
        if step.op.has_args_of(record, scope.shared.program):
            return False
        return (yield from _ask_about_outcome(step, record))
    if has_child(record) and not step.op.has_args_of(record, scope.shared.program):
        is_kept = yield from ask_to_keep(recorded_with(step.key))
        scope.journal.put(step.key, record | step.base if is_kept else step.base.copy())
        return True
    return (yield from _ask_about_attempt(step, record))


def _ask_about_outcome(step: StepState, record: StepRecord) -> Flow[bool]:
    """Ask a person whether to keep an outcome that was recorded with other arguments.

    Report whether to run the step again.
    """
    step.moves_to_end = False
    is_kept = yield from ask_to_keep(recorded_with(step.key))
    if is_kept:
        step.scope.journal.put(step.key, record | step.base)
    return not is_kept


def _ask_about_attempt(step: StepState, record: StepRecord) -> Flow[bool]:
    """Ask a person what to do if an unfinished attempt may have had its side effect.

    Report whether to run the step again.
    """
    question = _doubt(step)
    if not question:
        return True
    answer: Answered = yield Ask(kinds.UNKNOWN_OUTCOME, question, refusal=record.get("unkept", ""))
    if answer.word == "again":
        return True
    yield _save(step, ended(step, answer.outcome) | only(record, "attached"))
    return False


def _replay_timers(step: StepState) -> Flow[None]:
    """Fire the asyncio timers that had fired before the step's recorded outcome or cancellation.

    If the record shows a cancellation that does not happen again, a person must let the step run.
    """
    record, scope = step.record, step.scope
    if "at" in record and (was_cancelled(record) or is_seen(step)):
        yield commands.AdvanceTimers(record["at"])
    if was_cancelled(record):
        question = f"The program has changed: it no longer cancels step {step.key!r}. Continue?"
        yield commands.ExpectCancel()
        yield from scope.await_cancel(step, question)
        yield commands.Unwind() if scope.is_unwinding else ask_to_continue(question)
        drop_fields(scope.journal, step.key, "cancelled")


def is_seen(step: StepState) -> bool:
    """Report whether an earlier execution has certainly given the workflow the step's outcome."""
    record = step.record
    return step.scope.journal.format >= 3 and has_outcome(record) and not is_unseen(record)


def _doubt(step: StepState) -> str:
    """Return the question to ask before an unfinished step is called again, or an empty string."""
    record = step.record
    if has_lost_result(record):
        return (
            f"Step {step.key!r} has happened, but {record['unkept']}. "
            "Answer with its result, or: again"
        )
    if not has_open_attempt(record):
        return ""
    question = in_doubt(step.key)
    is_asked = question in step.scope.journal.questions
    return question if step.op.once or must_not_repeat(record) or is_asked else ""


def _attempt(step: StepState) -> Flow[None]:
    """Make attempts until the step has an outcome or is cancelled."""
    scope, record = step.scope, step.record
    failures = 0 if has_outcome(record) else record.get("failures", 0)
    due = record.get("next")
    while True:
        if failures or due is not None:
            yield commands.SetTimer(due, failures)
        if step.is_cancelled:
            yield _save_unfinished(step)
            return
        scope.shared.attempts += 1
        attempt = f"{scope.shared.nonce}{scope.shared.attempts}"
        began = _record_of_attempt(step, attempt, failures)
        may_skip_save = not step.op.once and _runs_alone(step)
        if may_skip_save and isinstance((yield commands.Begin()), SaveWaived):
            scope.journal.put(step.key, began)
        else:
            yield _save(step, began)
        scope.attempting.add(step)
        reply: Reply | None = None if step.is_cancelled else (yield commands.Call(attempt, began))
        scope.attempting.remove(step)
        if isinstance(reply, Ended):
            record = ended(step, reply.outcome, began)
            if reply.is_cut_off and (lost := undelivered_inside(scope.shared, step.key)):
                record["skipped"] = lost
            yield _save(step, record, attempt)
            return
        if not isinstance(reply, AttemptFailed):  # a cancellation has stopped the call
            yield _save(step, {**step.base, "failures": failures})
            return
        failures += 1
        due = reply.retry_at
        yield _save(
            step, {**step.base, "failures": failures, "last": reply.description, "next": due}
        )


def _record_of_attempt(step: StepState, attempt: str, failures: int) -> StepRecord:
    """Return the record of a step during the attempt with the id ``attempt``."""
    record: StepRecord = {**step.base, "began": attempt, "failures": failures}
    if step.op.once:
        record["once"] = True
    if step.op.is_timed:
        record["timed"] = True
    return record


def _runs_alone(step: StepState) -> bool:
    """Report whether only this step and the steps that enclose it are in progress.

    In a replay, any other step in progress may be about to restore its recorded outcome.
    """
    running = step.scope.shared.running
    return all(key == step.key or step.key.startswith(f"{key} / ") for key in running)


def _deadline(step: StepState) -> Flow[float]:
    """Return the cluster's time at which a wait ends. A replay keeps the recorded time."""
    record = step.record
    if has_due_time(record):
        return float(record["next"])
    if has_open_attempt(record):  # in old runs, a sleep makes an attempt when its time is up
        return 0.0
    time: Time = yield commands.ReadClock()
    begin = time.now
    if step.scope.journal.format >= 4:
        begin = step.base.setdefault("since", round(begin, 3))
    return step.op.deadline(begin) if step.op.deadline else math.inf


def _sleep(step: StepState) -> Flow[None]:
    """Save the end of a sleep, and wait until that time."""
    agenda = step.scope.agenda
    is_new = not has_due_time(step.record)
    due = yield from _deadline(step)
    if not step.is_cancelled:
        agenda.set(step, due)
    if is_new:
        yield _save(step, {**step.base, "next": due})
    yield commands.SetTimer(due)
    if agenda.listeners and not step.is_cancelled:
        yield commands.ReadInbox()  # a message that arrived before this sleep ended comes first
    yield from _await_earlier_waits(step)
    if step.is_cancelled:
        yield _save_unfinished(step)
    else:
        yield _save(step, ended(step, {"result": None}))


def _receive(step: StepState) -> Flow[None]:
    """Wait for a message or the timeout, and save the outcome."""
    journal = step.scope.journal
    is_new = not is_receive(step.record)
    due = yield from _deadline(step)
    step.base["receives"] = True
    if due < math.inf:
        step.base["next"] = due
    # A receive whose deadline has already passed still takes a message that arrived before it.
    cutoff = max(due, step.base.get("since", 0))
    if not step.is_cancelled:
        step.scope.agenda.set(step, cutoff, listens=True)
        journal.put(step.key, step.base.copy())
        if is_new and not journal.about.get("inbox"):
            yield _save(step, step.record)
    outcome = yield from _await_message(step, due, cutoff)
    if outcome is None:
        yield _save_unfinished(step)
    else:
        yield _save(step, ended(step, outcome))


def _await_message(step: StepState, due: float, cutoff: float) -> Flow[StepRecord | None]:
    """Return the outcome of a receive, or None if the awaiting coroutine is cancelled.

    The receive times out at ``due``, and takes only a message that has arrived by ``cutoff``.
    """
    journal, agenda = step.scope.journal, step.scope.agenda
    max_arrival = cutoff + SIMULTANEOUS if journal.format >= 4 else math.inf
    while not step.is_cancelled:
        reply: Time | Ended = yield commands.Listen(due)
        if step.is_cancelled:
            break
        if isinstance(reply, Ended):  # the inbox cannot be read
            agenda.set(step, cutoff)
            return reply.outcome
        is_due = reply.now >= due
        if is_due or agenda.has_unread_message():
            yield from _await_earlier_waits(step)
        if step.is_cancelled:
            break
        if agenda.arrival() < max_arrival:
            agenda.set(step, -math.inf)  # other sleeps and receives must end after this message
            return journal.about["inbox"].pop(0)
        if is_due or agenda.has_unread_message():
            agenda.set(step, cutoff)
            default = step.op.default or {}
            return {**default, "timed_out": True}
    return None


def _await_earlier_waits(step: StepState) -> Flow[None]:
    """Delay a sleep's or receive's end until the workflow has handled earlier messages and timers.

    The workflow thus sees them in the order of their times, even if several are due at once.
    """
    scope, op = step.scope, step.op
    if step.is_cancelled or op.blocks:
        return
    is_extra_task = op.is_async and op.is_side
    if len(scope.agenda) > 1 or scope.has_unmatched() or is_extra_task:
        yield from scope.hold(step)


def _child(step: StepState) -> Flow[None]:
    """Start a child run, wait for its end, and save the outcome."""
    scope, record = step.scope, step.record
    child = step.op.child or record.get("child", "")
    has_reported_end = scope.journal.about.get("children", {}).get(child)
    if has_reported_end and not step.is_cancelled:
        # The child ended while no worker executed the run, so its end precedes overdue timers.
        scope.agenda.set(step, -math.inf)
    end = yield from _name_child(step, record)
    if not (end or step.is_cancelled):
        end = yield from _run_child(step)
    if end and not step.is_cancelled:
        yield _save(step, ended(step, end.outcome))
    else:
        yield commands.CancelChild()
        yield _save_unfinished(step)


def _name_child(step: StepState, record: StepRecord) -> Flow[Ended | None]:
    """Save the child's id, so that every replay starts the same run. Return a failure, if any."""
    reply: ChildNamed | Ended = yield commands.NameChild(record)
    if isinstance(reply, Ended):
        return reply
    step.base["child"] = reply.child
    if reply.is_started:
        step.base["started"] = True
    has_new_id = record.get("child") != reply.child
    lacks_start = reply.is_started and not is_child_started(record)
    if (is_child_retried(record) or has_new_id or lacks_start) and not step.is_cancelled:
        yield _save(step, step.base.copy())
    return None


def _run_child(step: StepState) -> Flow[Ended | None]:
    """Start the child run and return its end, or None if the awaiting coroutine is cancelled."""
    reply: Reply = yield commands.StartChild()
    if isinstance(reply, Ended):
        return reply
    step.base["started"] = True
    if not is_child_started(step.record):
        step.scope.journal.put(step.key, (step.record or step.base) | {"started": True})
    while not step.is_cancelled:
        reply = yield commands.AwaitChild()
        if isinstance(reply, Ended):
            return reply
        step.scope.agenda.remove(step)
    return None


_WORK = {Kind.STEP: _attempt, Kind.SLEEP: _sleep, Kind.RECEIVE: _receive, Kind.CHILD: _child}


def ended(step: StepState, outcome: StepRecord, began: StepRecord | None = None) -> StepRecord:
    """Return the record of an operation that has ended with an outcome.

    ``began`` is the record of the last attempt, if the operation made one.
    """
    record: StepRecord = {**step.base, **_after(step), **outcome}
    if step.op.is_async and step.scope.journal.format >= 3:
        record["unseen"] = True
    if began and began["failures"]:
        record["failures"] = began["failures"]
    if step.op.once and has_failed(outcome):
        record["once"] = True
    if began and has_result(outcome) and (skipped := _skipped_answers(step)):
        record["skipped"] = skipped
    if began and has_failed(outcome) and (skipped := unreached_inside(step.scope.shared, step.key)):
        record["skipped"] = skipped
    if began and has_lost_result(outcome):
        return began | record
    return record


def _skipped_answers(step: StepState) -> list[str]:
    """Return the answers that a step's function has missed. It may have opened no scope."""
    shared = step.scope.shared
    unreached = [each.name for each in missed_answers(shared, step.key).values()]
    return shared.skipped.pop(step.key, None) or unreached


def _after(step: StepState) -> StepRecord:
    """Return the field "after", with which a replay delivers the outcome at the same point."""
    last = step.scope.last_reached
    if last and last[0] != step.key and step.moves_to_end:
        return {"after": last}
    return {}


def _save(step: StepState, record: StepRecord, attempt: str = "") -> Save:
    """Put a step's new record into the journal, and return the command that stores the journal."""
    has_ended = has_outcome(record)
    if step.is_cancelled:  # a person may have allowed the cancellation meanwhile
        record = without(record, "skipped") | only(step.record, "skipped")
    step.scope.journal.put(step.key, record, last=step.moves_to_end and has_ended)
    if step.moves_to_end and has_ended:
        step.scope.last_ended = step.key
    step.is_undelivered = has_ended and not step.is_cancelled
    if has_ended or (step.is_cancelled and not has_open_attempt(record)):
        step.scope.shared.note_end(step.key)
    return Save(record, attempt)


def _save_unfinished(step: StepState) -> Save:
    """Return the command that stores the record of a cancelled operation, without an outcome."""
    return _save(step, step.record or step.base)


def discard_result(step: StepState) -> None:
    """Replace a result that is too large to be stored by a note that the step has happened."""
    reason = f"the result of step {step.key!r} is too large for the run"
    step.scope.journal.put(step.key, {**step.base, "unkept": reason})


def record_late_outcome(journal: JournalView, key: str, record: StepRecord) -> None:
    """Record an outcome that came after its execution had ended, and withdraw its question."""
    journal.put(key, record, last=True)
    journal.forget(in_doubt(key))


def see(step: StepState, event: Seen) -> None:
    """Record that a coroutine receives an outcome. A replay delivers outcomes in the same order."""
    journal, record = step.scope.journal, step.record
    if step.is_undelivered and step.moves_to_end:
        delivered = without(record, "unseen", "after") | _after(step) | event.stamp
        # With no timer and no other running step, a replay cannot deliver anything before this
        # outcome. So the next step need not wait until this change is saved.
        is_minor = (
            not event.stamp
            and len(step.scope.shared.running) == 1
            and delivered.get("after") == record.get("after")
        )
        journal.put(step.key, delivered, last=True, is_minor=is_minor)
        step.scope.last_ended = step.key
    elif is_unseen(record):
        journal.put(step.key, without(record, "unseen") | event.stamp)
    step.is_undelivered = False


def cancel(step: StepState, event: Cancelled) -> None:
    """Record that asyncio has cancelled the coroutine that awaits an operation.

    If a cancelled receive has a message that the workflow has not seen, the next receive gets it.
    """
    scope, journal = step.scope, step.scope.journal
    if step in scope.agenda:
        scope.wake(step)
    scope.on_cancel(step)
    step.is_cancelled = True
    step.moves_to_end = False
    scope.shared.cancelled.add(step.key)
    if scope.is_unwinding:
        return
    if event.is_recorded:
        _record_cancellation(step, event.stamp)
    record = step.record
    # has_message would miss the records that lack the field "receives".
    got_message = step.op.kind is Kind.RECEIVE and has_result(record) and "timed_out" not in record
    if got_message and (step.is_undelivered or is_unseen(record)):
        _return_message(journal, step.key, record)
    elif event.cancels_child and record and not has_outcome(record):
        journal.put(step.key, {**record, "again": True, "abandoned": True})


def _record_cancellation(step: StepState, stamp: StepRecord) -> None:
    scope = step.scope
    scope.last_cancelled.append(step.key)
    scope.on_recorded_cancel(step)
    if not was_cancelled(step.record):
        mark: StepRecord = {"cancelled": math.ceil(scope.elapsed()), **stamp}
        step.base |= mark
        scope.journal.put(step.key, step.base | without(step.record, "after") | mark, last=True)


def return_unseen_messages(journal: JournalView) -> None:
    """Move the messages that a finished workflow never saw from their records back to the inbox."""
    if "inbox" not in journal.about:
        return
    for key, record in reversed(journal.steps().items()):
        if has_message(record) and is_unseen(record):
            _return_message(journal, key, record)


def _return_message(journal: JournalView, key: str, record: StepRecord) -> None:
    journal.about.setdefault("inbox", []).insert(0, only(record, *MESSAGE))
    journal.put(key, without(record, *MESSAGE, "unseen"))
