# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The state machine of one operation. Its record determines its state.

    state     record            next
    new       none              ready, after a person's answer if it may replace a recorded step
    ready     args, failures,   running, at the time in next
              next
    running   began             ready if the attempt may be repeated, else ended or in doubt
    in doubt  began, and once   ended by a late outcome or a person's result, or ready by "again"
              or a question
    ended     result or error,  ready only by a person's answer
              failures

Waits and children make no attempts, and go from ready to ended. Each state is saved before the program acts on it. The
only exception is the command Begin.
"""

from __future__ import annotations

import math

from . import commands, kinds
from .agenda import SIMULTANEOUS
from .commands import Ask, Save
from .events import Answer, AttemptFailed, Cancelled, Ended, Flow, Seen
from .journal import (
    KEEP_OR_AGAIN,
    TIMED,
    Journal,
    Record,
    drop_fields,
    has_outcome,
    in_doubt,
    only,
    recorded_with,
    without,
)
from .operation import Kind
from .scope import Step

MESSAGE = (
    "result",
    "result_types",
    "sent",
)  # the fields of a message, in the inbox and in the record of a receive


def reach(step: Step) -> None:
    """Identify an operation that the program has reached, and create its state machine."""
    scope, op = step.scope, step.op
    step.base = {"args": op.args, "lead": scope.lead()}
    if scope.outer:
        step.base["in"] = scope.outer
    if op.handles:
        step.base["handles"] = list(op.handles)
    scope.identify(step)
    scope.shared.count += 1
    step.flow = _flow(step)


def _flow(step: Step) -> Flow[None]:
    if not step.is_passed and (yield from _admit(step)):
        step.scope.release(step)
        yield commands.Start()
        yield from _WORK[step.op.kind](step)
        if not step.is_cancelled and "unkept" in step.record:
            yield Ask(kinds.UNKNOWN_OUTCOME, _doubt(step), refusal=step.record["unkept"])
    yield commands.Deliver()


def _admit(step: Step) -> Flow[bool]:
    """Wait for the step's turn, ask a person if necessary, and report whether the step needs a new outcome."""
    scope, journal = step.scope, step.scope.journal
    yield from scope.await_turn(step)
    if step.op.is_async:
        yield from _replay_timers(step)
    if scope.is_unwinding:
        if not has_outcome(step.record):
            yield commands.Unwind()
        return False
    yield from scope.reconcile(step)
    if has_outcome(record := step.record):
        if step.op.has_args_of(record):
            return False
        step.moves_to_end = False
        if (yield Ask(kinds.MISMATCH, recorded_with(step.key), KEEP_OR_AGAIN)).word == "keep":
            journal.put(step.key, record | step.base)
            return False
    elif "child" in record and not step.op.has_args_of(record):
        is_kept = (yield Ask(kinds.MISMATCH, recorded_with(step.key), KEEP_OR_AGAIN)).word == "keep"
        journal.put(step.key, record | step.base if is_kept else dict(step.base))
    elif record and (doubt := _doubt(step)):
        answer: Answer = yield Ask(kinds.UNKNOWN_OUTCOME, doubt, refusal=record.get("unkept", ""))
        if answer.word != "again":
            yield _save(step, ended(step, answer.outcome) | only(record, "attached"))
            return False
    return True


def _replay_timers(step: Step) -> Flow[None]:
    """Fire the timers that preceded the recorded end. After a recorded cancellation, return only if a person allows that."""
    record, scope = step.record, step.scope
    if "at" in record and ("cancelled" in record or is_seen(step)):
        yield commands.AdvanceTimers(record["at"])
    if "cancelled" in record:
        question = f"The program has changed: it no longer cancels step {step.key!r}. Continue?"
        yield commands.ExpectCancel()
        yield from scope.await_cancel(step, question)
        yield (
            commands.Unwind() if scope.is_unwinding else Ask(kinds.CHANGED, question, ["continue"])
        )
        drop_fields(scope.journal, step.key, "cancelled")


def is_seen(step: Step) -> bool:
    """Report whether an earlier execution has certainly given the program the step's outcome."""
    return (
        step.scope.journal.format >= 3
        and has_outcome(record := step.record)
        and "unseen" not in record
    )


def _doubt(step: Step) -> str:
    """Return the question to ask before a step without an outcome is called again, or an empty string."""
    record, question = step.record, in_doubt(step.key)
    if "unkept" in record:
        return f"Step {step.key!r} has happened, but {record['unkept']}. Answer with its result, or: again"
    is_once = (
        step.op.once or "once" in record or record.get("began") is True
    )  # True is the form of 0.1.0
    return (
        question
        if "began" in record and (is_once or question in step.scope.journal.questions)
        else ""
    )


def _attempt(step: Step) -> Flow[None]:
    """Make attempts until the step has an outcome or is cancelled."""
    shared, op, record = step.scope.shared, step.op, step.record
    failures, due = 0 if has_outcome(record) else record.get("failures", 0), record.get("next")
    while True:
        if failures or due is not None:
            yield commands.SetTimer(due, failures)
        if step.is_cancelled:
            yield _save(step, step.record or step.base)
            return
        shared.attempts += 1
        began = {**step.base, "began": f"{shared.nonce}{shared.attempts}", "failures": failures}
        began |= ({"once": True} if op.once else {}) | ({TIMED: True} if op.is_timed else {})
        if not op.once and _runs_alone(step):
            yield commands.Begin(began)
        if step.record.get("began") != began["began"]:
            yield _save(step, began)
        step.scope.attempting.add(step)
        reply = None if step.is_cancelled else (yield commands.Call(began))
        step.scope.attempting.remove(step)
        if isinstance(reply, Ended):
            yield _save(step, ended(step, reply.outcome, began), began["began"])
            return
        if not isinstance(reply, AttemptFailed):
            yield _save(step, {**step.base, "failures": failures})
            return
        failures, due = failures + 1, reply.retry_at
        yield _save(
            step, {**step.base, "failures": failures, "last": reply.description, "next": due}
        )


def _runs_alone(step: Step) -> bool:
    """Report whether no step runs beside this one. In a replay, such a step may be about to restore its recorded outcome."""
    return all(
        key == step.key or step.key.startswith(f"{key} / ") for key in step.scope.shared.running
    )


def _deadline(step: Step) -> Flow[float]:
    """Return the end of a wait. A replay keeps the recorded one."""
    if "next" in step.record:
        return float(step.record["next"])
    if "began" in step.record:  # before 0.4.0, a sleep ended with an attempt
        return 0.0
    now = (yield commands.ReadClock()).now
    if step.scope.journal.format >= 4:
        now = step.base.setdefault("since", round(now, 3))
    return step.op.deadline(now) if step.op.deadline else math.inf


def _sleep(step: Step) -> Flow[None]:
    scope, is_new = step.scope, "next" not in step.record
    due = yield from _deadline(step)
    if not step.is_cancelled:
        scope.agenda.set(step, due)
    if is_new:
        yield _save(step, {**step.base, "next": due})
    yield commands.SetTimer(due)
    if scope.agenda.listeners and not step.is_cancelled:
        yield commands.ReadInbox()
    yield from _await_earlier_waits(step)
    yield _save(
        step, step.record or step.base if step.is_cancelled else ended(step, {"result": None})
    )


def _receive(step: Step) -> Flow[None]:
    journal, agenda, record = step.scope.journal, step.scope.agenda, step.record
    due = yield from _deadline(step)
    step.base |= {"receives": True, **({"next": due} if due < math.inf else {})}
    moment = max(
        due, step.base.get("since", 0)
    )  # a deadline in the past still admits the messages that are waiting
    if not step.is_cancelled:
        agenda.set(step, moment, listens=True)
        journal.put(step.key, dict(step.base))
        if "receives" not in record and not journal.about.get("inbox"):
            yield _save(step, step.record)
    outcome = None
    while outcome is None and not step.is_cancelled:
        reply = yield commands.Listen(due)
        if not isinstance(reply, Ended) and (reply.now >= due or agenda.arrival() < math.inf):
            yield from _await_earlier_waits(step)
        if step.is_cancelled:
            break
        if isinstance(reply, Ended):
            outcome = reply.outcome
        elif agenda.arrival() < (moment + SIMULTANEOUS if journal.format >= 4 else math.inf):
            moment, outcome = (
                -math.inf,
                journal.about["inbox"].pop(0),
            )  # the other waits follow its delivery
        elif reply.now >= due or agenda.arrival() < math.inf:
            outcome = {**(step.op.default or {}), "timed_out": True}
    if outcome is not None:
        agenda.set(step, moment)
    yield _save(step, step.record or step.base if outcome is None else ended(step, outcome))


def _await_earlier_waits(step: Step) -> Flow[None]:
    """Hold a wait that could end until the program has reacted to all earlier messages and timers."""
    scope = step.scope
    has_rivals = (
        len(scope.agenda) > 1 or scope.has_unmatched() or (step.op.is_async and step.op.is_side)
    )
    if has_rivals and not (step.is_cancelled or step.op.blocks):
        yield from scope.hold(step)


def _child(step: Step) -> Flow[None]:
    """Save the child's id before the child starts, so that every replay starts the same run."""
    record, agenda = step.record, step.scope.agenda
    if (
        step.scope.journal.about.get("children", {}).get(step.op.child or record.get("child"))
        and not step.is_cancelled
    ):
        agenda.set(
            step, -math.inf
        )  # the child has sent a notice while no worker had the run, so it precedes overdue timers
    reply = yield commands.NameChild(record)
    if not isinstance(reply, Ended):
        step.base |= reply.fields
        if (
            "again" in record or only(record, *reply.fields) != reply.fields
        ) and not step.is_cancelled:
            yield _save(step, dict(step.base))
        if not step.is_cancelled and not isinstance(reply := (yield commands.StartChild()), Ended):
            step.base["started"] = True
            if "started" not in step.record:
                step.scope.journal.put(step.key, {**(step.record or step.base), "started": True})
            while not (
                step.is_cancelled or isinstance(reply := (yield commands.AwaitChild()), Ended)
            ):
                agenda.remove(step)
    if step.is_cancelled:
        yield commands.CancelChild()
        yield _save(step, step.record or step.base)
    else:
        yield _save(step, ended(step, reply.outcome))


_WORK = {Kind.STEP: _attempt, Kind.SLEEP: _sleep, Kind.RECEIVE: _receive, Kind.CHILD: _child}


def ended(step: Step, outcome: Record, began: Record | None = None) -> Record:
    """Return the record of an outcome. ``began`` is the record of the attempt, if there was one."""
    record = {**step.base, **_after(step), **outcome}
    if step.op.is_async and step.scope.journal.format >= 3:
        record["unseen"] = True
    if began and began["failures"]:
        record["failures"] = began["failures"]
    if step.op.once and "error" in outcome:
        record["once"] = True
    return began | record if began and "unkept" in outcome else record


def _after(step: Step) -> Record:
    """Return the field by which a replay delivers the outcome at the same point of the program."""
    last = step.scope.last_reached
    return {"after": list(last)} if last and last[0] != step.key and step.moves_to_end else {}


def _save(step: Step, record: Record, attempt: str = "") -> Save:
    has_ended = has_outcome(record)
    step.scope.journal.put(step.key, record, last=step.moves_to_end and has_ended)
    step.is_undelivered = has_ended and not step.is_cancelled
    if has_ended or (step.is_cancelled and "began" not in record):
        step.scope.shared.note_end(step.key)
    return Save(record, attempt)


def see(step: Step, event: Seen) -> None:
    """Record that a coroutine receives an outcome. The journal keeps the order of these deliveries."""
    journal, record = step.scope.journal, step.record
    if step.is_undelivered and step.moves_to_end:
        delivered = without(record, "unseen", "after") | _after(step) | event.stamp
        # Without a timer or another step, nothing can overtake this outcome in a replay.
        is_minor = (
            not event.stamp
            and len(step.scope.shared.running) == 1
            and delivered.get("after") == record.get("after")
        )
        journal.put(step.key, delivered, last=True, is_minor=is_minor)
    elif "unseen" in record:
        journal.put(step.key, without(record, "unseen") | event.stamp)
    step.is_undelivered = False


def cancel(step: Step, event: Cancelled) -> None:
    """Record that asyncio has cancelled the caller. A message that the program has not seen goes to the next receive."""
    scope, journal = step.scope, step.scope.journal
    if step in scope.agenda:
        scope.wake(step)
    scope.on_cancel(step)
    step.is_cancelled, step.moves_to_end = True, False
    scope.shared.cancelled.add(step.key)
    if scope.is_unwinding:
        return
    if event.is_recorded:
        scope.last_cancelled.append(step.key)
        if "cancelled" not in step.record:
            mark = {"cancelled": math.ceil(scope.elapsed()), **event.stamp}
            step.base |= mark
            journal.put(step.key, step.base | without(step.record, "after") | mark, last=True)
    record = step.record
    has_message = step.op.kind is Kind.RECEIVE and "result" in record and "timed_out" not in record
    if has_message and (step.is_undelivered or "unseen" in record):
        _return_message(journal, step.key, record)
    elif event.cancels_child and record and not has_outcome(record):
        journal.put(step.key, {**record, "again": True, "abandoned": True})


def return_unseen_messages(journal: Journal) -> None:
    """Return the messages of the receives that a finished workflow has left behind to the inbox, where they count as unread."""
    for key, record in reversed(journal.steps().items()) if "inbox" in journal.about else ():
        if record.keys() >= {"receives", "result", "unseen"} and "timed_out" not in record:
            _return_message(journal, key, record)


def _return_message(journal: Journal, key: str, record: Record) -> None:
    journal.about.setdefault("inbox", []).insert(0, only(record, *MESSAGE))
    journal.put(key, without(record, *MESSAGE, "unseen"))
