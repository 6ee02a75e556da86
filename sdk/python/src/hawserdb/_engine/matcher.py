# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Decides when each operation of a run in format 4 continues: rules 4 to 7 of docs/reference/replay.md."""

from __future__ import annotations

from . import kinds
from .commands import AdvanceTimers, Ask, Command
from .events import Asked, Flow
from .exchanges import Exchanges, exchange_question
from .identities import Identities
from .journal import (
    KEEP_OR_AGAIN,
    Record,
    Records,
    add_fields,
    has_outcome,
    in_doubt,
    is_answered,
    is_dormant,
    name_of_question,
    only,
    recorded_with,
    without,
)
from .keys import Loan
from .labels import ANY, UNNUMBERED, Branch
from .operation import Program
from .order import Order
from .questions import Repeats
from .scope import Scope, Shared, Step


class Matcher(Scope):
    """Gives recorded outcomes their turns, one at a time, and then starts the other operations."""

    def __init__(self, shared: Shared, records: Records, outer: str) -> None:
        super().__init__(shared, records, outer)
        own = {key: record for key, record in records.items() if record.get("in", "") == outer}
        dormant = {key for key, record in own.items() if is_dormant(record, records)}
        self._unexpected = dormant | {key for key, record in own.items() if "optional" in record}
        self._identities, self._order = Identities(self, own, dormant), Order(own, self._unexpected)
        self._exchanges = Exchanges(own)
        self._main: Step | None = None  # the last operation of the scope's own task or thread
        self._turn: Step | None = None
        self._program: Program | None = None  # of the last Idle event
        self._lends_at_once = False  # the grace period for similar records is over
        self._given_up: set[str] = (
            set()
        )  # operations named in "after" that the program has not reached
        self._repeats: dict[str, Repeats] = {}  # by the text of a question
        # Held steps:
        self._unmatched: dict[Step, None] = {}  # they may take a similar record
        self._new: dict[Step, None] = {}  # they have no outcome, and wait for the recorded ones
        self._doubtful: dict[Step, None] = {}  # they may replace a free record
        self._doomed: dict[Step, None] = {}  # they wait for a recorded cancellation

    def identify(self, step: Step) -> None:
        if not self._identities.identify(step):
            self.take(step, f"{self.prefix}{step.op.name} (unmatched {self.shared.count})")
            self._unmatched[step] = None
        if not step.op.is_side:
            self._main = step

    def doubt_about_question(self, text: str, branch: Branch) -> str:
        return (
            self._repeats_of(text).doubt()
            if branch.label == UNNUMBERED and not self.is_unwinding
            else ""
        )

    def number_question(self, text: str, branch: Branch) -> str:
        return self._repeats_of(text).next_text(branch)

    def _repeats_of(self, text: str) -> Repeats:
        if text not in self._repeats:
            self._repeats[text] = Repeats(self.journal, text, self.outer)
        return self._repeats[text]

    def on_question(self, asked: Asked) -> None:
        name, branches = name_of_question(asked.question), self._identities.branches
        fields = branches.locate(asked.previous, asked.branch, is_side=asked.is_side)
        if name not in self.journal.about.get("asked", ()):
            self.journal.note_asked(
                name, without(fields, "lead") | ({"step": self.outer} if self.outer else {})
            )
        elif claim := asked.branch.claim(self.journal.about["asked"][name]):
            self.journal.note_asked(name, claim)
        self.reach(name, fields["lead"], is_handler=asked.is_handler)
        branches.advance(asked.previous, name, self.journal.about["asked"][name], is_anchor=True)
        self._advance(None)

    def on_cancel(self, step: Step) -> None:
        super().on_cancel(step)
        if step in self._unmatched:
            key = self._identities.similar(step, None)
            self._match(step, key if key and "cancelled" in self.records[key] else "")

    def has_unmatched(self) -> bool:
        return bool(self._unmatched)

    def unreached(self) -> list[str]:
        return [
            key for key in self._identities.calls.binding() if "cancelled" not in self.records[key]
        ]

    def await_turn(self, step: Step) -> Flow[None]:
        if step.op.blocks and step in self._unmatched:
            self._match(step, self._identities.similar(step, step.op.blocks))
        if self.records and not step.op.blocks:
            if step not in self._unmatched:
                self._enqueue(step)
            self.held[step] = None
            self._advance(None)
            yield None

    def _match(self, step: Step, key: str) -> None:
        del self._unmatched[step]
        self._identities.lend(step, key)

    def _enqueue(self, step: Step) -> None:
        if not self._order.add(step):
            self._new[step] = None

    def release(self, step: Step) -> None:
        if not step.flow:
            self._identities.branches.advance(
                step.op.previous, step.key, step.base, is_anchor=not step.op.is_wait
            )
        if self.records:
            for held in (self._unmatched, self._new, self._doubtful, self._doomed):
                held.pop(step, None)
            if (
                step.key in self.records or not self._doubtful
            ):  # a branch that polls must not postpone a question forever
                self.count_quiet()
                self.quiet = 0
            self._end_turn(step)
            self._advance(None)

    def _end_turn(self, step: Step) -> None:
        self._order.remove(step.key)
        if self._turn is step:
            self._turn = None

    def on_idle(self, program: Program) -> Command | None:
        self._program, turn = program, self._turn
        if turn and turn in self._doomed and (program.is_blocked or self._is_cancel_overdue(turn)):
            self._end_turn(turn)  # an added step may precede the cancellation
        awaited = self._advance(program)
        if awaited is None and not (self._turn or self.shared.woken):
            for step in [
                *self._doubtful,
                *(() if self.attempting else filter(self._is_cancel_overdue, self._doomed)),
            ]:
                self.wake(step)
        is_timed = (
            awaited and "at" in awaited and "cancelled" not in awaited
        )  # a recorded timer may lead to that record
        return AdvanceTimers(awaited["at"]) if awaited and is_timed else None

    def _advance(self, program: Program | None) -> Record | None:
        """Continue the next steps, or return the record that holds them up. Only an idle ``program`` leaves the recorded order."""
        if self._turn:
            return None
        if program and (awaited := self._lend(program)):
            return awaited
        position, step = self._order.earliest()
        if not (step or self._new):
            return None
        if awaited := self._awaited(position, step):
            is_unreachable = bool(program and self._is_unreachable(awaited, program))
            if not (program and (is_unreachable or self._is_overdue(awaited))):
                return awaited
            self._given_up.add(awaited.get("name", ""))
            self._order.skip_to(
                position, permanently=not is_unreachable or program.has_queued_tasks
            )
        elif not program and (self._order.is_skipped(position) if step else self._unmatched):
            return None
        self._turn = step
        for each in [step] if step else [*self._new]:
            self._new.pop(each, None)
            self.wake(each)
        return None

    def _lend(self, program: Program) -> Record | None:
        """Give the unmatched steps their similar records. Return a record that its own operation may still reach."""
        for step in [*self._unmatched]:
            key = self._identities.similar(step, program)
            is_contested = key and not (self._lends_at_once or self._identities.is_certain(step))
            if is_contested and not self._is_unreachable(self.records[key], program):
                if not self._is_overdue(self.records[key]):
                    return without(self.records[key], "at")
                self._lends_at_once = True
            self._match(step, key)
            self._enqueue(step)
        return None

    def _awaited(self, position: float, step: Step | None) -> Record | None:
        """Return the record of an operation that the first execution had reached before a position, and that this one has not."""
        if key := self._order.awaited_before(position):
            return self.records[key]
        record = step.record if step else {}
        name, lead = record.get("after", ("", 0))
        if (
            not name
            or name in self.reached
            or name in self._given_up
            or self._order.is_skipped(position)
        ):
            return None
        other = self.records.get(name) or self.journal.about.get("asked", {}).get(
            name, {"side": True}
        )
        return {"name": name, "lead": lead} | only(other, "side") | only(record, "at")

    def _is_unreachable(self, record: Record, program: Program) -> bool:
        """Report whether the program certainly cannot reach a record until some other operation has ended."""
        return ("side" not in record and self._main in self.held) or program.is_blocked

    def _is_overdue(self, record: Record) -> bool:
        return bool(self.quiet >= self.shared.settings.grace + record.get("lead", 0))

    def _is_cancel_overdue(self, step: Step) -> bool:
        return self._is_overdue(
            {"lead": step.record["cancelled"]}
        )  # no timer of the scope can be older than the scope

    def await_cancel(self, step: Step, question: str) -> Flow[None]:
        if not is_answered(self.journal, question):
            self._doomed[step] = None
            yield from self.hold(step)

    def reconcile(self, step: Step) -> Flow[None]:
        if not self.records:
            return
        if step.key in self._unexpected:  # the next replay expects it here
            self.journal.put(
                step.key,
                without(step.record, "optional", "handles") | only(step.base, "handles"),
                last=True,
            )
        if step.op.branch.label == UNNUMBERED and step.key in self.records:
            yield from self._allow_exchange(step)
        if step.plain_key and (
            loan := self._identities.keys.pop_loan(step.plain_key, step.op.branch)
        ):
            yield from self._allow_loan(step.plain_key, loan)
        if "wait" in step.record:
            yield from self._identities.adjust(step)
        elif not step.op.is_wait and (not step.record or "bypassed" in step.record):
            yield from self._clear(step)
            self._bypass_unfinished(step)
        elif step.op.is_wait and not step.record:
            yield from self._clear_wait(step)
        elif (
            "call" in step.record and step.record["fn"] != step.op.function
        ):  # the function has moved
            self.journal.put(
                step.key, without(step.record, "portable") | only(step.base, "fn", "portable")
            )
        if not step.op.has_key and step.record and (fields := step.op.branch.claim(step.record)):
            add_fields(
                self.journal, step.key, **fields
            )  # the later records of the branch must not overtake this one

    def _clear(self, step: Step) -> Flow[None]:
        """Return when a new call may run, or has taken a record by a person's decision."""
        has_waited = False
        while doubt := self._identities.calls.doubt(step.op, step.base.get("anchor", "")):
            key, record = doubt.keys[0], self.records[doubt.keys[0]]
            if doubt.difference:
                ask = Ask(kinds.MISMATCH, recorded_with(key, doubt.difference), KEEP_OR_AGAIN)
            else:
                ask = self.replacement_question(step, doubt.keys)
            if not self._is_time_to_ask(step, ask, record, has_waited=has_waited):
                yield from self._hold_in_doubt(step)
                has_waited = True
                continue
            is_in_doubt = "once" in record and not has_outcome(record)  # its own question follows
            if (doubt.difference and is_in_doubt) or (yield ask).word == "keep":
                self._identities.bind(step, key)
                self.journal.put(key, without(step.record, "state", "portable") | step.base)
            else:
                self._excuse(doubt.keys)
            return

    def _clear_wait(self, step: Step) -> Flow[None]:
        """Return when a new wait may begin, or has taken a record by a person's decision."""
        has_waited = False
        while keys := self._identities.replaced_by(step):
            question = f"Wait {keys[0]!r} was recorded at another place, or with another duration. Keep its end, or wait again?"
            ask = Ask(kinds.MISMATCH, question, KEEP_OR_AGAIN)
            if not self._is_time_to_ask(step, ask, self.records[keys[0]], has_waited=has_waited):
                yield from self._hold_in_doubt(step)
                has_waited = True
                continue
            if (yield ask).word == "keep":
                self._order.remove(keys[0])
                yield from self._identities.move_wait(keys[0], step)
            else:
                self._excuse(keys)
            return

    def _is_time_to_ask(self, step: Step, ask: Ask, record: Record, *, has_waited: bool) -> bool:
        """Report whether the other branches have had their time to reach a record that a new operation may replace."""
        if step.op.blocks or (has_waited and is_answered(self.journal, ask.question)):
            return True
        if not (has_waited and self._is_overdue(record)):
            return False
        return not (
            "side" in record
            and self.attempting
            and self._program
            and self._program.has_queued_tasks
        )

    def _hold_in_doubt(self, step: Step) -> Flow[None]:
        self._doubtful[step] = None
        yield from self.hold(step)

    def _excuse(self, keys: list[str]) -> None:
        for key in keys:
            self._identities.excuse(key)
            self._unexpected.add(key)

    def _allow_exchange(self, step: Step) -> Flow[None]:
        """Ask a person before unnumbered branches get the outcomes of equal operations in the order of their arrival."""
        question = exchange_question(self.prefix + step.op.name)
        if keys := self._exchanges.pop_ambiguous(
            step.key, is_settled=is_answered(self.journal, question)
        ):
            yield Ask(kinds.CHANGED, question, ["continue"])
            for key in keys:
                add_fields(self.journal, key, branch=ANY)

    def _allow_loan(self, key: str, loan: Loan) -> Flow[None]:
        """Ask a person before a branch uses a key, because its outcome for that key has gone to another branch."""
        question = f"Parallel branches use the key {key!r}, and one has got the result of another. Continue?"
        yield Ask(kinds.CHANGED, question, ["continue"])
        add_fields(self.journal, loan.name, branch=loan.borrower.name)

    def _bypass_unfinished(self, step: Step) -> None:
        """Mark the unfinished steps that a new call may have replaced. They count as new if the program returns to them."""
        for key in self._identities.calls.pop_unfinished(step.base.get("anchor", "")):
            if in_doubt(key) not in self.journal.questions:
                self.journal.put(
                    key, without(self.journal.step(key) or {}, "began") | {"bypassed": True}
                )
                self.shared.interrupted.discard(key)
