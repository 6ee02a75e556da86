# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Decides when each operation of a run in format 4 continues.

These are rules 4 to 7 of docs/reference/replay.md.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection
from typing import NamedTuple

from . import kinds
from .branches import set_follows
from .commands import AdvanceTimers, Ask, Command
from .completions import Completions
from .events import Answered, Asked, Flow, Returned
from .exchanges import EqualRequests, Exchanges, exchange_question
from .expected import divergence_question
from .identities import Identities
from .journal import (
    KEEP_OR_AGAIN,
    MAX_SHOWN,
    add_fields,
    drop_fields,
    in_doubt,
    is_answered,
    name_of_question,
    recorded_with,
)
from .keys import Loan
from .labels import ANY, UNNUMBERED, Branch, Undelivered, label_of
from .operation import AgentStep
from .order import Order
from .program import TaskView
from .questions import Repeats
from .records import (
    AgentPlace,
    Location,
    Records,
    StepRecord,
    has_outcome,
    is_bypassed,
    is_keyless_call,
    is_keyless_wait,
    is_on_side_branch,
    is_once,
    is_optional,
    is_stale_handler,
    only,
    was_cancelled,
    without,
)
from .scope import Scope, Shared, StepState, ask_to_continue, ask_to_keep
from .state import AskedEntry
from .waiters import has_same_asker


class Awaited(NamedTuple):
    """A recorded operation or question that the replay expects the workflow to reach next."""

    lead: int  # the seconds that the first execution needed to reach it
    is_side: bool  # it belongs to a task or thread that the workflow or outer step has started
    # Recorded asyncio timers up to this time may have to fire before the workflow can reach it.
    at: float | None = None
    name: str = ""  # its key or name, if another record names it in the field "after"

    @classmethod
    def of(cls, record: StepRecord, at: float | None = None) -> Awaited:
        """Return the Awaited that describes a recorded operation."""
        return cls(record.get("lead", 0), is_on_side_branch(record), at)


class Matcher(Scope):
    """Delivers the recorded outcomes one at a time, and then starts the other operations."""

    def __init__(self, shared: Shared, records: Records, outer: str) -> None:
        super().__init__(shared, records, outer)
        own = {key: record for key, record in records.items() if record.get("in", "") == outer}
        stale_handlers = {key for key, record in own.items() if is_stale_handler(record, records)}
        optional = {key for key, record in own.items() if is_optional(record)}
        self._unexpected = stale_handlers | optional  # the records that the replay may skip
        self._identities = Identities(self, own, stale_handlers)
        self._expected = self._identities.expected
        self._agents = self._identities.agents
        self.completions = Completions([*own.values(), *self.recorded_entries().values()])
        self._order = Order(own, self._unexpected)
        self._is_replay = bool(records or self._expected)
        self._exchanges = Exchanges(own)
        self._equal_requests = EqualRequests(own)
        # The last operation of the task or thread that runs the workflow's or outer step's
        # function.
        self._main: StepState | None = None
        # The step whose recorded outcome is being delivered; all other steps wait for it.
        self._turn: StepState | None = None
        self._tasks: TaskView | None = None  # the state of the asyncio tasks at the last Idle event
        # Whether a step without an exact match takes a similar record at once. If false, it first
        # waits in case the workflow still makes the call that matches that record exactly.
        self._borrows_at_once = False
        # The operations that the workflow did not reach in time. Outcomes that name them in the
        # field "after" are delivered without waiting for them.
        self._given_up: set[str] = set()
        self._repeats: dict[str, Repeats] = {}  # the numbering of repeated questions, by text
        # The steps that match no record exactly, and may get a similar record.
        self._unmatched: dict[StepState, None] = {}
        # The steps that have no outcome. They start after the recorded outcomes are delivered.
        self._new: dict[StepState, None] = {}
        # The new steps that may be a changed form of a recorded step. Before they ask a person,
        # they wait in case another task reaches that recorded step.
        self._doubtful: dict[StepState, None] = {}
        # The steps that wait for asyncio to repeat their recorded cancellation.
        self._awaiting_cancel: dict[StepState, None] = {}

    def identify(self, step: StepState) -> None:
        self._expected.note_operation(step.op.branch)
        if not self._identities.identify(step):
            self.take(step, f"{self.prefix}{step.op.name} (unmatched {self.shared.count})")
            self._unmatched[step] = None
        if not step.op.is_side:
            self._main = step

    def doubt_about_question(self, text: str, branch: Branch) -> str:
        return "" if self.is_unwinding else self._repeats_of(text).doubt(branch)

    def next_record(self, step: AgentStep) -> StepRecord:
        key = self._agents.next_key(step)
        return (self.journal.step(key) or {}) if key else {}

    def has_nested_outcome(self, step: AgentStep) -> bool:
        key = self._agents.next_key(step)
        return bool(key) and any(map(has_outcome, self.journal.steps_inside(key).values()))

    def place_of_approval(self, step: AgentStep) -> AgentPlace:
        return self._agents.place_of_approval(step)

    def next_question(self, text: str, branch: Branch, agent: AgentStep | None) -> str:
        return self._repeats_of(text).peek(branch, self.place_of_approval(agent) if agent else None)

    def number_question(self, text: str, branch: Branch, agent: AgentStep | None) -> str:
        place = self.place_of_approval(agent) if agent else None
        return self._repeats_of(text).next_text(branch, place)

    def _repeats_of(self, text: str) -> Repeats:
        if text not in self._repeats:
            self._repeats[text] = Repeats(self.journal, text, self.outer)
        return self._repeats[text]

    def replaces_answer(self, asked: Asked) -> bool:
        is_new = name_of_question(asked.question) not in self.journal.about.get("asked", {})
        return is_new and not asked.agent and self._expected.is_answer_missed_by(asked.branch)

    def on_question(self, asked: Asked) -> None:
        name = name_of_question(asked.question)
        branches = self._identities.branches
        entry: AskedEntry = {}
        lead = branches.locate(entry, asked.previous, asked.branch, is_side=asked.is_side)
        recorded = self.journal.about.get("asked", {}).get(name)
        if recorded is None:
            entry["lead"] = lead
            if asked.agent:
                entry["agent"] = self.place_of_approval(asked.agent)
                self._expected.supersede(entry["agent"])
            elif asked.branch.input:
                entry["input"] = asked.branch.input
            if self.outer:
                entry["step"] = self.outer
            if not self._expected.is_missed_by(asked.branch):
                set_follows(entry, self.last_ended)
            self.journal.note_asked(name, {**entry, **self._stamp(entry, asked.modules)})
        else:
            self._replay_question(name, recorded, asked)
        self.reach(name, lead, is_handler=asked.is_handler)
        branches.advance(asked.previous, name, self.journal.about["asked"][name], is_anchor=True)
        self._advance()

    def _replay_question(self, name: str, recorded: AskedEntry, asked: Asked) -> None:
        is_same = self.shared.revision.has_reached(recorded) and has_same_asker(recorded, asked)
        if not (is_same and self._expected.is_late(name, asked.branch)):
            self._expected.discard(name)
        self._expected.note_answer(asked.question, asked.branch)
        self._expected.rejoin_at_question(recorded, asked.branch)
        self.completions.note_taker(recorded, asked.branch, asked.agent)
        fields: AskedEntry = {**recorded, **self._stamp(recorded, asked.modules)}
        if asked.branch.must_relabel(recorded):
            fields["branch"] = asked.branch.name
        if "waiters" in recorded and not is_same:
            fields["waiters"] = []
        if fields != recorded:
            self.journal.note_asked(name, fields)

    def _stamp(self, location: Location, modules: Collection[str]) -> Location:
        """Return the fields that record the code and the futures that have led to a location."""
        return self.shared.revision.stamp(location, modules) | self.completions.stamp(location)

    def undelivered(self, waiter: Branch) -> list[Undelivered]:
        for step in itertools.chain(self.held, self.attempting):
            branch = step.op.branch
            expects_timeout = was_cancelled(step.record) and waiter.name in branch.lineage
            if expects_timeout or branch.name == waiter.name:
                return []  # the timeout cancels this step; see on_recorded_cancel
        return self._expected.undelivered(waiter)

    def on_recorded_cancel(self, step: StepState) -> None:
        self._expected.note_cancelled(step)

    def on_return(self, returned: Returned) -> Ask | None:
        missed = self._expected.before_return(returned.abandoned)
        if self.outer:  # the outer step asks, once its outcome is saved
            answers = [each.name for each in missed if each.is_answer or each.contains_answer]
            self.shared.skipped[self.outer] = answers
            return None
        if missed and not returned.is_allowed:
            names = [each.name for each in missed]
            return divergence_question(self.journal, "the end of the workflow", names)
        self._expected.waive(missed)
        return None

    def on_cancel(self, step: StepState) -> None:
        super().on_cancel(step)
        if step in self._unmatched:
            key = self._identities.similar(step, None)
            self._match(step, key if key and was_cancelled(self.records[key]) else "")

    def has_unmatched(self) -> bool:
        return bool(self._unmatched)

    def unreached(self) -> list[str]:
        expected = self._identities.calls.binding()
        return [key for key in expected if not was_cancelled(self.records[key])]

    def await_turn(self, step: StepState) -> Flow[None]:
        if step.op.blocks and step in self._unmatched:
            self._match(step, self._identities.similar(step, step.op.blocks))
        if self._is_replay and not step.op.blocks:
            if step not in self._unmatched:
                self._enqueue(step)
            self.held[step] = None
            self._advance()
            yield None

    def _match(self, step: StepState, key: str) -> None:
        del self._unmatched[step]
        self._identities.borrow(step, key)

    def _enqueue(self, step: StepState) -> None:
        if not self._order.add(step):
            self._new[step] = None
        if not step.record:
            self._expected.note_new(step)

    def release(self, step: StepState) -> None:
        if not step.flow:
            self._identities.branches.advance(
                step.op.previous, step.key, step.base, is_anchor=not step.op.is_wait
            )
        if not self._is_replay:
            return
        self._expected.note_released(step)
        for waiting in (self._unmatched, self._new, self._doubtful, self._awaiting_cancel):
            waiting.pop(step, None)
        # New steps do not restart the timeout of a step that is about to ask a person. Otherwise a
        # branch that polls would postpone that question forever.
        if step.key in self.records or not self._doubtful:
            self.count_quiet()
            self.quiet = 0
        self._end_turn(step)
        self._advance()

    def _end_turn(self, step: StepState) -> None:
        self._order.remove(step.key)
        if self._turn is step:
            self._turn = None

    def on_idle(self, tasks: TaskView) -> Command | None:
        self._tasks = tasks
        turn = self._turn
        awaits_cancel = turn in self._awaiting_cancel
        if turn and awaits_cancel and (tasks.is_blocked or self._is_cancel_overdue(turn)):
            # Let other steps continue, because the cancellation may come only after a step that a
            # deploy has added.
            self._end_turn(turn)
        awaited = self._advance_when_idle(tasks)
        if awaited:
            return None if awaited.at is None else AdvanceTimers(awaited.at)
        if not (self._turn or self.shared.woken):
            self._wake_to_ask()
        return None

    def _wake_to_ask(self) -> None:
        """Wake the steps that may have to ask a person, because no other step can continue."""
        steps = [*self._doubtful]
        if not self.attempting:
            steps += filter(self._is_cancel_overdue, self._awaiting_cancel)
        for step in steps:
            self.wake(step)

    def _advance(self) -> None:
        """Wake the next steps, if that keeps the recorded order of outcomes."""
        if self._turn:
            return
        position, step = self._order.earliest()
        if not (step or self._new) or self._awaited(position, step):
            return
        # If the step's position was skipped, or some steps still lack a record, a step that should
        # go first may yet appear. In that case, wait until the workflow is idle.
        needs_idle = self._order.is_skipped(position) if step else self._unmatched
        if not needs_idle:
            self._give_turn(step)

    def _advance_when_idle(self, tasks: TaskView) -> Awaited | None:
        """Wake the next steps, and skip the records that the workflow no longer reaches.

        If the steps must still wait, return the record that they wait for.
        """
        if self._turn:
            return None
        if contested := self._match_similar(tasks):
            return contested
        position, step = self._order.earliest()
        if not (step or self._new):
            return None
        if awaited := self._awaited(position, step):
            is_unreachable = self._is_unreachable(awaited, tasks)
            if not (is_unreachable or self._is_overdue(awaited.lead)):
                return awaited
            self._given_up.add(awaited.name)
            self._order.skip_to(position, permanently=not is_unreachable or tasks.has_queued_tasks)
        self._give_turn(step)
        return None

    def _give_turn(self, step: StepState | None) -> None:
        """Wake a step that has a recorded outcome, or with None all steps that have no outcome."""
        self._turn = step
        for each in [step] if step else [*self._new]:
            self._new.pop(each, None)
            self.wake(each)

    def _match_similar(self, tasks: TaskView) -> Awaited | None:
        """Give each step that matches no record exactly a similar record, or else a new key.

        Stop if the workflow may still make the call that matches such a similar record exactly, and
        return that record as the one to wait for.
        """
        for step in [*self._unmatched]:
            key = self._identities.similar(step, tasks)
            is_contested = key and not (self._borrows_at_once or self._identities.is_certain(step))
            if is_contested:
                awaited = Awaited.of(self.records[key])
                if not self._is_unreachable(awaited, tasks):
                    if not self._is_overdue(awaited.lead):
                        return awaited
                    self._borrows_at_once = True
            self._match(step, key)
            self._enqueue(step)
        return None

    def _awaited(self, position: float, step: StepState | None) -> Awaited | None:
        """Return an operation that the first execution, but not this one, had reached by now.

        ``step`` is the next step to get its outcome, and ``position`` is its place in the order.
        """
        if key := self._order.awaited_before(position):
            earlier = self.records[key]
            return Awaited.of(earlier, None if was_cancelled(earlier) else earlier.get("at"))
        record = step.record if step else {}
        name, lead = record.get("after", ("", 0))
        is_pending = name and name not in self.reached and name not in self._given_up
        if not is_pending or self._order.is_skipped(position):
            return None
        questions = self.journal.about.get("asked", {})
        location: Location | None = self.records.get(name) or questions.get(name)
        is_side = location is None or is_on_side_branch(location)
        return Awaited(lead, is_side, record.get("at"), name)

    def _is_unreachable(self, awaited: Awaited, tasks: TaskView) -> bool:
        """Report whether the workflow cannot reach a record until another operation has ended."""
        is_own_branch_waiting = not awaited.is_side and self._main in self.held
        return is_own_branch_waiting or tasks.is_blocked

    def _is_overdue(self, lead: int) -> bool:
        """Report whether the replay has waited too long for an event that took ``lead`` seconds."""
        return self.quiet >= self.shared.settings.grace + lead

    def _is_cancel_overdue(self, step: StepState) -> bool:
        # "cancelled" holds the seconds from the start of the workflow or outer step until the
        # recorded cancellation. The timeout that caused it cannot be longer, so wait that long.
        return self._is_overdue(step.record["cancelled"])

    def await_cancel(self, step: StepState, question: str) -> Flow[None]:
        if not is_answered(self.journal, question):
            self._awaiting_cancel[step] = None
            yield from self.hold(step)

    def reconcile(self, step: StepState) -> Flow[None]:
        if self._is_replay:
            yield from self._reconcile_replay(step)
        record = step.record
        if stamp := self._stamp(record, step.op.modules):
            step.base = {**step.base, **stamp}
            if record and not stamp.items() <= record.items():
                self.journal.put(step.key, {**record, **stamp})

    def _reconcile_replay(self, step: StepState) -> Flow[None]:
        op = step.op
        self._expected.rejoin_at_record(step.key, op.branch)
        if step.record:
            self.completions.note_taker(step.record, op.branch, op.agent)
        if has_outcome(step.record):
            self.last_ended = step.key
        if step.key in self._unexpected:  # the workflow has reached it, so later replays expect it
            record = without(step.record, "optional", "handles") | only(step.base, "handles")
            self.journal.put(step.key, record, last=True)
        if op.branch.label == UNNUMBERED or not op.is_exclusive:
            yield from self._allow_exchange(step)
        if op.agent:
            yield from self._reconcile_agent(step, op.agent)
        loan = step.plain_key and self._identities.keys.pop_loan(step.plain_key, op.branch)
        if loan:
            yield from self._allow_loan(step.plain_key, loan)
        yield from self._reconcile_record(step)
        # Store the label of the calling task in the record. Otherwise the next replay would prefer
        # that task's later records, which have its label, and use them out of order.
        is_exchanged = step.key in self._exchanges.allowed or step.record.get("branch") == ANY
        needs_label = is_exchanged or not op.has_key
        if needs_label and step.record and op.branch.must_relabel(step.record):
            add_fields(self.journal, step.key, {"branch": op.branch.name})

    def _reconcile_agent(self, step: StepState, agent: AgentStep) -> Flow[None]:
        """Ask a person if agents may get each other's records, and else record the step's owner."""
        if first := self._equal_requests.exchanged(step.key, step.op):
            yield ask_to_continue(exchange_question(first))
        if rivals := self._agents.rivals(agent, step.op):
            question = exchange_question(self.prefix + agent.call.name)
            if is_answered(self.journal, question):  # before another branch asks again
                self._agents.disown(rivals)
            yield ask_to_continue(question)
        record = step.record
        if record and not step.op.has_args_of(record, self.shared.program):
            return
        step.base["agent"]["branch"] = self._agents.settle(agent)
        if record and "agent" not in record:
            add_fields(self.journal, step.key, only(step.base, "agent"))

    def _reconcile_record(self, step: StepState) -> Flow[None]:
        """Adapt a step's record to changed code, or check if a new step is a changed old step."""
        op, record = step.op, step.record
        if is_keyless_wait(record):
            yield from self._identities.adjust(step)
        elif not op.is_wait and (not record or is_bypassed(record)):
            yield from self._clear_call(step)
            self._bypass_unfinished(step)
        elif op.is_wait and not record:
            yield from self._clear_wait(step)
        elif is_keyless_call(record) and record["fn"] != op.function:  # the function has moved
            moved = without(record, "portable") | only(step.base, "fn", "portable")
            self.journal.put(step.key, moved)

    def _clear_call(self, step: StepState) -> Flow[None]:
        """Return when a new call may run, or when a person has assigned it an existing record.

        A new call may be a changed form of a recorded call that the replay has not reached. It then
        waits for other tasks to reach that recorded call, and asks a person if they do not.
        """
        has_waited = False
        while doubt := self._identities.doubt(step):
            key = doubt.keys[0]
            record = self.records[key]
            if doubt.difference:
                ask = Ask(kinds.MISMATCH, recorded_with(key, doubt.difference), KEEP_OR_AGAIN)
            else:
                ask = self.replacement_question(step, doubt.keys)
            ask.is_divergence = key in self._expected
            if not self._is_time_to_ask(step, ask.question, record, has_waited=has_waited):
                yield from self._hold_in_doubt(step)
                has_waited = True
                continue
            if doubt.difference and is_once(record) and not has_outcome(record):
                is_kept = True  # no need to ask: a person is asked next about the unknown outcome
            else:
                answer: Answered = yield ask
                is_kept = answer.word == "keep"
            if is_kept:
                self._identities.bind(step, key)
                self.journal.put(key, without(step.record, "state", "portable") | step.base)
            else:
                self._excuse(doubt.keys)
            return
        yield from self._clear_path(step)

    def _clear_wait(self, step: StepState) -> Flow[None]:
        """Return when a new sleep or receive may begin, or a person has assigned it a record.

        It may be a changed form of a recorded operation that the replay has not reached. It then
        waits for other tasks to reach that recorded operation, and asks a person if they do not.
        """
        has_waited = False
        while keys := self._identities.replaced_by(step):
            key = keys[0]
            question = (
                f"Wait {key!r} was recorded at another place, or with another duration. "
                "Keep its end, or wait again?"
            )
            if not self._is_time_to_ask(step, question, self.records[key], has_waited=has_waited):
                yield from self._hold_in_doubt(step)
                has_waited = True
                continue
            if (yield from ask_to_keep(question)):
                self._order.remove(key)
                yield from self._identities.move_wait(key, step)
            else:
                self._excuse(keys)
            return
        yield from self._clear_path(step)

    def _clear_path(self, step: StepState) -> Flow[None]:
        """Return when the replay has reached the records that must precede a new operation.

        If the other branches do not reach them in time, a person must let the operation start.
        """
        has_waited = False
        while True:
            pending = self._expected.before(step, step.op.blocks or self._tasks)
            missed = [*itertools.islice(pending, MAX_SHOWN + 1)]
            if not missed:
                return
            reached = f"{step.key!r} at {step.op.where}"
            ask = divergence_question(self.journal, reached, [each.name for each in missed])
            if self._is_time_to_ask(step, ask.question, missed[0].location, has_waited=has_waited):
                if is_answered(self.journal, ask.question):  # before another branch asks again
                    self._expected.waive([*missed, *pending])
                yield ask
                return
            yield from self._hold_in_doubt(step)
            has_waited = True

    def _is_time_to_ask(
        self, step: StepState, question: str, record: Location, *, has_waited: bool
    ) -> bool:
        """Report whether a new step should stop waiting, and ask a person about ``record``.

        The new step may be a changed form of that recorded step. It first gives concurrent tasks
        time to reach the recorded step, because that would show that the two steps are different.
        """
        if step.op.blocks:
            return True
        if not has_waited:
            return False
        if is_answered(self.journal, question):
            return True
        if not self._is_overdue(record.get("lead", 0)):
            return False
        if is_on_side_branch(record) and self.attempting and self._tasks:
            # The record's task may wait for a semaphore that a running step holds.
            return not self._tasks.has_queued_tasks
        return True

    def _hold_in_doubt(self, step: StepState) -> Flow[None]:
        self._doubtful[step] = None
        yield from self.hold(step)

    def _excuse(self, keys: list[str]) -> None:
        for key in keys:
            self._identities.excuse(key)
            self._unexpected.add(key)

    def _allow_exchange(self, step: StepState) -> Flow[None]:
        """Ask a person before branches may get each other's results of equal operations."""
        keys = self._exchanges.ambiguous(step.key, step.op)
        if not keys:
            return
        question = exchange_question(self.prefix + step.op.name)
        if is_answered(self.journal, question):  # before another thread can ask again
            self._exchanges.allowed.update(keys)
        yield ask_to_continue(question)
        for key in keys:
            drop_fields(self.journal, key, "input")
            label = label_of(self.journal.step(key) or {})
            if key == step.key or not (
                label in step.op.branch.running or label in step.op.branch.ended
            ):
                add_fields(self.journal, key, {"branch": ANY})

    def _allow_loan(self, key: str, loan: Loan) -> Flow[None]:
        """Ask a person before a task uses a key whose recorded outcome went to another task."""
        yield ask_to_continue(
            f"Parallel branches use the key {key!r}, "
            "and one has got the result of another. Continue?"
        )
        add_fields(self.journal, loan.name, {"branch": loan.borrower.name})

    def _bypass_unfinished(self, step: StepState) -> None:
        """Mark the unfinished recorded steps that changed code may have replaced by a new call.

        If the workflow reaches such a step later, the step is treated as a new call.
        """
        for key in self._identities.calls.pop_unfinished(step.base.get("anchor", "")):
            if in_doubt(key) not in self.journal.questions:
                record = without(self.journal.step(key) or {}, "began")
                self.journal.put(key, record | {"bypassed": True})
                self.shared.interrupted.discard(key)
