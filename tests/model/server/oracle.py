# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Decides which events apply to a thread, and predicts their effects with plain LangGraph."""

from __future__ import annotations

import copy
import dataclasses
from dataclasses import dataclass, field

from pydantic import ValidationError

from model.graphs.grammar import Part, walk
from model.graphs.runs import Run
from model.plans import Plan
from model.server.plain import Plain, Snapshot
from model.server.programs import kinds_of
from model.server.states import ThreadView, questions_of, view_of
from model.server.turns import Turn

# Any other error is a mistake of the generator.
ERRORS = ("", "Outage", "Halt", "GraphRecursionError", "ValidationError")


@dataclass
class Knowledge:
    """What the oracle knows about a thread, besides its state in plain LangGraph."""

    # The ids of questions whose answer a failed run has stored.
    used: set[str] = field(default_factory=set)
    # The ids of the checkpoints at which runs have stopped.
    breakpoints: set[str] = field(default_factory=set)
    # The thread without its last step, whose result the state will reject.
    repair: Snapshot | None = None
    # Plain LangGraph cannot end a run as the server has, so only a message makes them equal again.
    needs_message: bool = False
    has_extra_steps: bool = False  # the server has added checkpoints to drop a step
    ignored_at: str = ""  # the id of the checkpoint at which an ignored answer has stopped a run


class Oracle:
    """The expected state of one thread."""

    def __init__(self, plan: Plan, plain: Plain) -> None:
        self._plan, self._is_parallel = plan, "parallel" in kinds_of(plan["graph"])
        self.plain, self.known = plain, Knowledge()

    def save(self) -> tuple[Snapshot, Knowledge]:
        return self.plain.save(), copy.deepcopy(self.known)

    def load(self, saved: tuple[Snapshot, Knowledge]) -> None:
        self.plain.load(saved[0])
        self.known = copy.deepcopy(saved[1])

    def roll_back(self, saved: tuple[Snapshot, Knowledge]) -> None:
        """Return to earlier checkpoints, and keep the store."""
        self.load((dataclasses.replace(saved[0], items=self.plain.items()), saved[1]))

    def view(self) -> ThreadView:
        return view_of(self.plain.state())

    def comparable(self, view: ThreadView) -> ThreadView:
        """Remove the fields of a view that plain LangGraph cannot predict."""
        if self.known.needs_message:
            view = dataclasses.replace(view, questions=[], failed=[])
        return dataclasses.replace(view, step=None) if self.known.has_extra_steps else view

    def request_for(self, event: Part) -> Part | None:
        """Adapt an event to the thread. Return None if the event does not apply."""
        view, request = self.view(), dict(event)
        if self.known.needs_message and event["kind"] != "message":
            return None
        if event["kind"] == "continue" and not self._adapt_continue(request, view):
            return None
        if event["kind"] == "regenerate":
            origins = [
                text
                for text, key in self.plain.origins().items()
                if "at_breakpoint" not in event or self._is_passed(key)
            ]
            if not origins:
                return None
            request["origin"] = origins[event["back"] % len(origins)]
        if event["kind"] == "invalid" and not self._validates():
            return None
        if request.pop("spoil", False) and self._validates():
            names = [
                part["name"] for part in walk(self._plan["graph"]) if part["kind"] == "estimate"
            ]
            request |= {"spoil": names[0]} if names else {}
        has_options = (
            request.keys() & {"before", "after"} or request.get("durability", "sync") != "sync"
        )
        if has_options or (event["kind"] in ("message", "invalid") and view.questions):
            # The thread protocol lacks those options, and takes that message as an answer.
            request.pop("protocol", None)
        return request

    def passes_ignored_answer(self, request: Part) -> bool:
        """Report whether a request would run the nodes that follow an ignored answer."""
        state = self.plain.state()
        if not state["tasks"] or not self._is_stopped(state["checkpoint"]["checkpoint_id"]):
            return False
        if request["kind"] == "regenerate":
            return self._is_stopped(self.plain.origins()[request["origin"]])
        return request["kind"] == "continue"

    def _is_stopped(self, checkpoint_id: str) -> bool:
        ignored_at = self.known.ignored_at
        return bool(ignored_at) and self.plain.follows_by_edits(checkpoint_id, {ignored_at})

    def _is_passed(self, checkpoint_id: str) -> bool:
        """Report whether the thread stopped at a checkpoint's breakpoint, and then continued."""
        is_newest = checkpoint_id == self.plain.state()["checkpoint"]["checkpoint_id"]
        return not is_newest and self.plain.follows_by_edits(checkpoint_id, self.known.breakpoints)

    def _validates(self) -> bool:
        """Report whether the root graph has a Pydantic state."""
        return self._plan.get("state") == "pydantic" and [
            block["kind"] for block in self._plan["graph"]
        ] != ["agent"]

    def _adapt_continue(self, request: Part, view: ThreadView) -> bool:
        questions = questions_of(self.plain.state())
        if not (view.next or questions):
            return False
        # LangGraph ignores another answer to a failed node.
        if not questions or self.known.used.intersection(questions):
            request["without_answer"] = True
            request.pop("pinned", None)  # with a checkpoint, this request would regenerate
        if self._is_parallel and any(
            fault["kind"] == "repeat" for fault in request.get("faults", [])
        ):
            # A plain answer would belong to the new question of another branch.
            request["by_id"] = True
        only = view.questions[0] if len(questions) == 1 and "without_answer" not in request else ""
        if request.pop("waived", False) and only.startswith("rule"):
            request["waived"] = only.removesuffix("?")
        return "wrong" not in request or ("form" in only and not self._is_parallel)

    def predict(self, turn: Turn) -> None:
        """Perform a run in plain LangGraph."""
        if self.known.repair:  # the message fails, and reports that the last step is dropped
            self.plain.load(self.known.repair)
            self.known = dataclasses.replace(self.known, repair=None)
            turn.expected, turn.is_rejected = Run(), False
            turn.expected.outcome = {"error": "ValidationError", "trace": ""}
            turn.expected.view = self.view()
            return
        answered = (
            set(questions_of(self.plain.state())) if turn.request["kind"] == "continue" else set()
        )
        before, turn.is_rejected = self.plain.save() if "spoil" in turn.request else None, False
        self._perform(turn)
        known = self.known = Knowledge(
            self.known.used, self.known.breakpoints, has_extra_steps=self.known.has_extra_steps
        )
        if before and any(call["name"] == turn.request["spoil"] for call in turn.expected.calls):
            self._reject_result(turn, before)
        known.needs_message |= turn.expected.outcome["error"] == "Halt"
        if turn.expected.outcome["error"] and "wrong" not in turn.request:
            known.used |= answered
        if "waived" in turn.request and not turn.expected.outcome["error"]:
            known.ignored_at = self.plain.state()["checkpoint"]["checkpoint_id"]
        view = turn.expected.view = self.view()
        if view.next and not view.questions and not turn.fails:
            known.breakpoints.add(self.plain.state()["checkpoint"]["checkpoint_id"])

    def _perform(self, turn: Turn) -> None:
        turn.expected = Run()
        if "origin" in turn.request and self._is_passed(
            origin := self.plain.origins()[turn.request["origin"]]
        ):
            self.plain.go_back(origin)  # a breakpoint asks again, as an interrupt does
            turn.expected.outcome = {"error": "", "trace": ""}
            return
        turn.expected.outcome = self.plain.perform(turn.request)
        if turn.expected.outcome["error"] not in ERRORS:
            raise RuntimeError(f"the generated program is wrong:\n{turn.expected.outcome['trace']}")

    def _reject_result(self, turn: Turn, before: Snapshot) -> None:
        """Perform the run again without the step that has returned an invalid result.

        If that step was the last one, the run succeeds. The next message fails, and drops the step.
        """
        succeeded = (turn.expected, self.plain.save()) if self._has_succeeded(turn) else None
        self.plain.load(before)
        turn.is_rejected = True
        self._perform(turn)
        self.known.needs_message = self.known.has_extra_steps = True
        if succeeded:
            self.known.repair = self.plain.save()
            turn.expected = succeeded[0]
            self.plain.load(succeeded[1])

    def _has_succeeded(self, turn: Turn) -> bool:
        try:
            self.plain.state()
        except ValidationError:
            return False
        return not turn.expected.outcome["error"]

    def edit_subgraph(self, values: Part, probe: Turn) -> bool:
        """Update the state of the subgraph that has asked.

        Do nothing and return False unless the same node then asks. The update gives the question a
        new id, which plain LangGraph accepts only after the run ``probe`` has asked again.
        """
        state, before = self.plain.state(), self.plain.save()
        questions = questions_of(state)
        tasks = [
            task
            for task in state["tasks"]
            if task["checkpoint"] and task["interrupts"] and not task["error"]
        ]
        if not len(state["tasks"]) == len(tasks) == len(questions) == 1:
            return False
        self.plain.update(values, tasks[0]["checkpoint"]["checkpoint_ns"])
        edited, asked = self.plain.save(), []
        # An id that differs between two runs shows that other nodes have run before the question.
        for _ in range(2):
            self.plain.load(edited)
            self.plain.perform({**probe.request, "without_answer": True})
            asked.append(questions_of(self.plain.state()))
        if asked[0] != asked[1] or len(asked[0]) != 1:
            self.plain.load(before)
            return False
        return True
