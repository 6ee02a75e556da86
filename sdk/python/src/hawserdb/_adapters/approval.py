# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Asks a person about tool calls, in the same way for all adapters.

A framework evaluates its approval rule again in each replay, and the result may differ. So the
journal takes precedence over the rule: a call with a recorded question gets that question, and a
call that ran without a question gets none.

The entry of a question in the run's field ``asked`` identifies the call:

    agent     the call of the agent, and the tool's step in that call

A stored entry may lack that field. These fields then identify the call:

    call      a digest of the tool's name and the call's id
    repeats   the number of earlier steps with that name and id, because some models reuse their ids
"""

from __future__ import annotations

import contextlib
import dataclasses
import enum
import json
import weakref
from collections.abc import Container, Iterator, Sequence
from typing import Any

from .._codec.values import printable
from .._engine.journal import name_of_question, short_digest
from .._engine.labels import ANY, Branch, label_of
from .._engine.operation import AgentCall, AgentStep
from .._engine.questions import text_in_step
from .._engine.records import StepRecord, has_outcome
from .._engine.state import AskedEntry
from ..durable import AsyncRun, Run
from ..durable._concurrency.tasks import branch_of_caller
from .old_texts import is_approval, names_call

YES, NO = "yes", "no"


class Recorded(enum.Enum):
    """What the journal contains for a tool call."""

    NOTHING = enum.auto()
    """The framework's rule decides whether the call needs an approval."""
    QUESTION = enum.auto()
    """The call needs an approval."""
    OUTCOME = enum.auto()
    """The call has run, wholly or in part, without an approval, and needs none."""


@dataclasses.dataclass(frozen=True)
class ToolCall:
    """A call that a model has requested."""

    tool: str | None
    id: str | None
    steps: Sequence[AgentStep]
    """The tool's own step, and any other steps with which the call can begin."""
    arguments: str | None = None
    """The arguments as the question shows them, usually JSON."""
    agent: str | None = None
    """The name of the agent, if the question shows it."""

    @property
    def question(self) -> str:
        """The text of the question. It identifies recorded questions, so it must never change."""
        subject = "The agent" if self.agent is None else f"Agent {self.agent!r}"
        return printable(
            f"{subject} wants to call {self.tool} with {self.arguments} ({self.id}). Allow it?"
        )

    @property
    def data(self) -> dict[str, Any]:
        """The data of the question, for readers of the output stream."""
        arguments: Any = self.arguments
        with contextlib.suppress(TypeError, ValueError, RecursionError):
            arguments = json.loads(arguments)
        return {"tool": self.tool, "arguments": arguments, "call_id": self.id}

    @property
    def digest(self) -> str:
        """The digest of the tool's name and the call's id."""
        return short_digest(f"{self.tool} {self.id}")


@dataclasses.dataclass
class _Progress:
    """The questions about tool calls that a replay has reached in one scope."""

    # The last numbered text of each question, by the agent's call. The call is None for a question
    # whose entry names no call of an agent.
    last: dict[tuple[AgentCall | None, str], str] = dataclasses.field(default_factory=dict)
    reached: set[str] = dataclasses.field(default_factory=set)


_progress: weakref.WeakKeyDictionary[object, _Progress] = weakref.WeakKeyDictionary()


class Approvals:
    """The approvals in the caller's scope, which is the workflow or the step around the agent."""

    def __init__(self, run: Run | AsyncRun) -> None:
        self._run = run.sync if isinstance(run, AsyncRun) else run
        self._scope, self._journal = self._run._execution.scope(), self._run._execution.journal
        with self._journal.changing:
            self._progress = _progress.setdefault(self._scope, _Progress())

    def recorded(self, call: ToolCall) -> Recorded:
        """Return what the journal contains for a call.

        A question counts even if a deploy has changed the arguments.
        """
        with self._journal.changing:
            waiting = [text for text in self._journal.questions if self._belongs_to(text, call)]
            if not self._has_run(call):
                return (
                    Recorded.QUESTION
                    if waiting or self._repeats_refusal(call)
                    else Recorded.NOTHING
                )
            if any(self._is_identified(text) or self._answer_to(text) == YES for text in waiting):
                return Recorded.QUESTION
            # An old refusal and an outcome may belong to two calls with one id. Either way, no tool
            # is called.
            return Recorded.NOTHING if waiting else Recorded.OUTCOME

    def allows(self, call: ToolCall) -> bool:
        """Report whether a call may run. The run stops until a person has answered."""
        is_allowed = self._decided(call)
        if is_allowed is not None:
            return is_allowed
        with self._asking(call) as text:
            answer = self._run._ask(text, [YES, NO], data=call.data, agent=call.steps[0])
        return bool(answer == YES)

    async def aallows(self, call: ToolCall) -> bool:
        """Do what :meth:`allows` does, in a coroutine workflow."""
        is_allowed = self._decided(call)
        if is_allowed is not None:
            return is_allowed
        with self._asking(call) as text:
            run = AsyncRun(self._run)
            answer = await run._ask(text, [YES, NO], data=call.data, agent=call.steps[0])
        return bool(answer == YES)

    def next_record(self, step: AgentStep) -> StepRecord:
        """Return the record that a step will take, or an empty record."""
        with self._journal.changing:
            return self._scope.next_record(step)

    def has_skipped_question(self, call: ToolCall) -> bool:
        """Report whether the workflow's own question may have held a call back.

        This applies only to a question that the replay has not reached. The model's request for the
        call must come from a record. The call has then not begun, although a branch that waits for
        the agent has asked something later, as it does for an interrupt of the framework.
        """
        with self._journal.changing:
            if not self._journal.questions or any(map(self.next_record, call.steps)):
                return False
            branches = {ANY, *self._branch().lineage, self._branch().label}
            return any(self._is_skipped(text, branches) for text in self._journal.questions)

    def _is_skipped(self, text: str, branches: Container[str]) -> bool:
        name = name_of_question(text)
        # Only the program's questions have entries.
        entry = self._journal.about.get("asked", {}).get(name)
        if entry is None or name in self._scope.reached or "call" in entry or is_approval(text):
            return False
        return entry.get("step", "") == self._scope.outer and label_of(entry) in branches

    def _branch(self) -> Branch:
        execution = self._run._execution
        return execution.branch_of(is_side=execution.is_side(branch_of_caller()))

    def _decided(self, call: ToolCall) -> bool | None:
        """Return whether a call may run, or None if its next question decides that."""
        with self._journal.changing:
            text = self._next_question(call)
            if text in self._journal.questions and self._belongs_to(text, call):
                return None
            if self._has_run(call):
                return True
            return False if self._repeats_refusal(call) else None

    @contextlib.contextmanager
    def _asking(self, call: ToolCall) -> Iterator[str]:
        """Yield the numbered text of a call's question, which the block must ask."""
        numbered = self._run._number(call.question, call.steps[0])
        with self._journal.changing:
            text = text_in_step(self._journal, numbered, self._scope.outer)
            is_new = text not in self._journal.questions
            self._progress.reached.add(text)
        try:
            yield numbered
        finally:
            with self._journal.changing:
                owner = call.steps[0].call if "agent" in self._entry(text) else None
                self._progress.last[owner, call.question] = text
                if is_new and name_of_question(text) in self._journal.about.get("asked", ()):
                    # Formats before 4 have no entries.
                    self._journal.note_asked(
                        name_of_question(text),
                        {"call": call.digest, "repeats": self._repeats(call)},
                    )

    def _next_question(self, call: ToolCall) -> str:
        """Return the text under which the journal keeps the next question about a call."""
        numbered = self._scope.next_question(call.question, self._branch(), call.steps[0])
        return text_in_step(self._journal, numbered, self._scope.outer)

    def _belongs_to(self, text: str, call: ToolCall) -> bool:
        """Report whether a recorded question is about a call, and is unreached in the replay."""
        entry = self._entry(text)
        if text in self._progress.reached or (entry and entry.get("step", "") != self._scope.outer):
            return False
        if "agent" in entry and (place := self._scope.place_of_approval(call.steps[0])):
            recorded = entry["agent"]
            return recorded["call"] == place["call"] and recorded["step"] == place["step"]
        if "call" not in entry:
            return names_call(text, call.tool, call.id)
        return bool(entry["call"] == call.digest and entry["repeats"] <= self._repeats(call))

    def _repeats_refusal(self, call: ToolCall) -> bool:
        """Report whether a call equals a refused call of the same agent.

        The adapter for OpenAI, which names the agent, asks again instead.
        """
        last = self._progress.last
        text = last.get((call.steps[0].call, call.question)) or last.get((None, call.question))
        return call.agent is None and text is not None and self._answer_to(text) == NO

    def _has_run(self, call: ToolCall) -> bool:
        """Report whether a call has ended, or has done recorded work without a question.

        A refusal would report to the model that none of that work has happened.
        """
        if any(has_outcome(self.next_record(step)) for step in call.steps):
            return True
        return any(map(self._scope.has_nested_outcome, call.steps)) and not any(
            self._belongs_to(text, call) for text in self._journal.questions
        )

    def _repeats(self, call: ToolCall) -> int:
        return sum(self._uses_of(step.key) for step in call.steps)

    def _uses_of(self, key: str) -> int:
        return self._scope.seen.get(self._scope.prefix + key, (0, ""))[0]

    def _entry(self, text: str) -> AskedEntry:
        entry: AskedEntry = self._journal.about.get("asked", {}).get(name_of_question(text), {})
        return entry

    def _is_identified(self, text: str) -> bool:
        return "call" in self._entry(text)

    def _answer_to(self, text: str) -> object:
        return self._journal.questions.get(text, {}).get("answer")
