# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Moves the steps of a crew one operation at a time, and checks what they observe."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from model.crews.observer import Observer, Record
from model.crews.program import WOKE, Program, Task
from model.crews.reference import Content, Message, Reference
from model.crews.workers import Report, Workers
from model.invariants import Invariant, Violation
from model.stage import Stage

SLEEP_HOURS = 1.5  # events advance whole hours, so a wake time never races with a message
RECIPIENT_CHECK = 5  # seconds between an asker's checks of its recipient


@dataclass
class Step:
    """One attempt to handle a message, or else the wake time."""

    agent: str
    epoch: int
    message: Message | None
    entry: str
    ops: list[dict[str, Any]]
    held: Report | None
    wake: float | None
    index: int = -1  # of the current operation
    sends: list[tuple[Task, str]] = field(default_factory=list)
    saving: Content | None = None

    @property
    def op(self) -> dict[str, Any]:
        return self.ops[self.index]

    @property
    def cause(self) -> str:
        return f"{self.agent}#{self.message.number}.{self.index}"

    @property
    def effect_id(self) -> str:
        return self.op.get("key", f"message-{self.message.number}.{self.index}")

    @property
    def result(self) -> str:
        """The only right result of the current effect or question."""
        if self.op["kind"] == "ask":
            return f"answer to {self.cause}"
        return f"receipt for {self.op.get('key', f'{self.message.task}.{self.index}')}"


class Director:
    def __init__(
        self, stage: Stage, program: Program, reference: Reference, observer: Observer
    ) -> None:
        self._stage, self._program = stage, program
        self._reference, self._observer = reference, observer
        self._start_time = stage.node.now()
        self._workers = Workers(stage, program)
        self._reports: list[Report] = []
        self._steps: dict[str, Step] = {}
        self._returned: dict[str, Report] = {}  # the agents whose ``run`` has returned
        self._run_at: dict[str, int] = {}  # each agent's head when its ``run`` was last called

    def start(self) -> None:
        self._workers.start()

    def stop(self) -> None:
        self._workers.kill()
        for each in (self._reports, self._steps, self._returned, self._run_at):
            each.clear()

    def settle(self) -> None:
        """Wait until every due step is held, or waits for a question that its recipient has."""
        self._stage.until(self._pending, RECIPIENT_CHECK)

    def move(self, choice: int) -> bool:
        """Let one step make its next operation, and report whether any step could."""
        held = [step for _, step in sorted(self._steps.items()) if step.held]
        if not held:
            return False
        step = held[choice % len(held)]
        self._instruct(step)
        if not step.saving and step.op["kind"] == "ask":
            self._reference.ask(step.agent, step.op["task"]["to"], step.cause)
        self.settle()
        return True

    def linger(self, names: list[str]) -> None:
        """Let steps that have just lost their claims try one more operation."""
        for name in names:
            step = self._steps.pop(name, None)
            if step and step.held:
                self._stage.count("operations without a claim")
                self._instruct(step)

    def _instruct(self, step: Step) -> None:
        report, step.held = step.held, None
        if report.kind == "call":
            self._workers.respond(report, "return", text=step.result)
            self._stage.note(f"  {step.agent} ends the effect {step.effect_id}")
            return
        self._skip_to_call(step)
        if step.index == len(step.ops):
            self._save(step, report)
        elif step.op["kind"] == "effect":
            self._workers.respond(report, "effect", text=step.effect_id)
            self._stage.note(f"  {step.agent} begins the effect {step.effect_id}")
        else:
            task = step.op["task"]
            self._workers.respond(report, "ask", **self._address(task, step.cause))
            self._stage.note(f"  {step.agent} asks {task['to']} for {task['id']} ({step.cause})")

    def _skip_to_call(self, step: Step) -> None:
        """Go to the next effect or question, and collect the operations that the save makes."""
        step.index += 1
        while step.index < len(step.ops) and step.op["kind"] in ("send", "sleep"):
            if step.op["kind"] == "send":
                step.sends.append((step.op["task"], step.cause))
            elif not self._program.uses_run(step.agent):
                step.wake = self._reference.hour + SLEEP_HOURS
            step.index += 1

    def _address(self, task: Task, cause: str) -> dict[str, str]:
        return {"to": self._program.path(task["to"]), "text": f"{task['id']} {cause}"}

    def _save(self, step: Step, report: Report) -> None:
        old = self._reference.agents[step.agent].content
        log = (*old.log, step.entry)
        is_last = self._program.is_last(step.agent, log)
        step.saving = Content(log, step.wake, is_last)
        has_new_wake = step.wake not in (None, old.wake)
        is_question = step.message and step.message.is_question
        self._workers.respond(
            report,
            "finish" if is_last else "save",
            text=step.entry,
            sends=[self._address(task, cause) for task, cause in step.sends],
            answer=f"answer to {step.message.cause}" if is_question else "",
            wake=int(self._start_time + 3600 * step.wake) if has_new_wake else 0,
        )
        verb = "finishes with" if is_last else "saves"
        self._stage.note(f"  {step.agent} {verb} {step.message or 'its wake time'}")

    def _commit(self, step: Step) -> None:
        agent = self._reference.agents[step.agent]
        agent.content = step.saving
        if step.message:
            agent.inbox.remove(step.message)
            agent.consumed.append(step.message)
        for task, cause in step.sends:
            self._reference.send(task["to"], task["id"], cause, step.agent)
        self._stage.count("steps")

    def _pending(self) -> Violation | None:
        # The agents are read after the reports, so a report with another epoch is outdated.
        self._reports += self._workers.take()
        listed = self._observer.agents()
        epochs = {name: agent["epoch"] for name, agent in listed.items() if agent["owner"]}
        for name, step in list(self._steps.items()):
            if (
                step.saving
                and listed[name]["version"]["version"] > self._reference.agents[name].head
            ):
                self._commit(self._steps.pop(name))
            elif step.epoch != epochs.get(name):
                del self._steps[name]
                if step.held:
                    self._workers.respond(step.held, "fail")
            elif step.saving:
                return Violation(Invariant.PROGRESS, "save", f"{name} does not save {step.entry}")
        self._observer.compare(listed)
        while self._reports:
            report = self._reports.pop(0)
            if report.kind == "returned":
                self._returned[report.agent] = report
            elif report.epoch != epochs.get(report.agent):
                self._workers.respond(report, "fail")
            elif report.kind == "begin":
                self._begin(report)
            else:
                self._continue(self._steps[report.agent], report)
        self._run_again()
        return next(filter(None, (self._awaited(*each) for each in listed.items())), None)

    def _run_again(self) -> None:
        """Call ``run`` again after each new version, as a restarted process would."""
        for name in list(self._returned):
            agent = self._reference.agents[name]
            if agent.is_active or self._run_at.get(name) != agent.head:
                self._run_at[name] = agent.head
                self._workers.respond(self._returned.pop(name), "run")

    def _awaited(self, name: str, record: Record) -> Violation | None:
        """Return the violation that applies if an agent stays as it is."""
        if step := self._steps.get(name):
            return None if step.held else self._awaited_result(step)
        if self._reference.is_due(name):
            return Violation(Invariant.PROGRESS, "due", f"{name} has work, but begins no step")
        is_active = self._reference.agents[name].is_active
        if self._program.uses_run(name):
            if not is_active and name not in self._returned:
                return _finished_runs(name)
            if is_active and not record["owner"]:
                return Violation(Invariant.PROGRESS, "run", f"{name} is unfinished, and not run")
        elif record["owner"] or (is_active and name in self._observer.with_answers):
            return Violation(
                Invariant.PROGRESS, "idle", f"{name} has no work, but keeps a claim or an answer"
            )
        return None

    def _awaited_result(self, step: Step) -> Violation | None:
        if step.op["kind"] == "effect":
            return Violation(Invariant.PROGRESS, "effect", f"the effect of {step.cause} hangs")
        to = step.op["task"]["to"]
        recipient = self._reference.agents[to]
        if recipient.is_active and recipient.has_pending(step.cause):
            return None
        return Violation(
            Invariant.PROGRESS,
            "deleted-question" if step.cause in self._reference.lost else "question",
            f"{step.agent} waits for the question {step.cause}, which {to} will not answer",
        )

    def _begin(self, report: Report) -> None:
        name = report.agent
        agent = self._reference.agents[name]
        if not agent.is_active:
            raise _finished_runs(name)
        if not self._reference.is_due(name):
            raise Violation(Invariant.ONCE, "step", f"{name} has no work, but gets {report.value}")
        message = None if self._reference.is_wake_next(name) else agent.inbox[0]
        expected = {"log": list(agent.content.log), "number": message.number if message else 0}
        if report.value != expected:
            raise Violation(
                Invariant.IDENTITY, "step", f"{name} begins with {report.value}, not {expected}"
            )
        if message:
            ops = self._program.tasks[message.task]["do"]
            step = Step(name, report.epoch, message, message.task, ops, report, agent.content.wake)
        else:
            step = Step(name, report.epoch, None, WOKE, [], report, None)
        self._steps[name] = step

    def _continue(self, step: Step, report: Report) -> None:
        step.held = report
        effects = self._reference.agents[step.agent].effects
        if report.kind == "call":
            if step.effect_id in effects:
                raise Violation(Invariant.ONCE, "effect", f"{step.agent} repeats {step.effect_id}")
        elif report.kind == "unanswered":
            self._check_failure(step, report.value)
        elif report.value != step.result:
            raise Violation(
                Invariant.IDENTITY,
                step.op["kind"],
                f"{step.agent} gets the {report.value}, not the {step.result}",
            )
        elif step.op["kind"] == "effect":
            effects.add(step.effect_id)

    def _check_failure(self, step: Step, error: str) -> None:
        reference = self._reference
        recipient = reference.agents[step.op["task"]["to"]]
        if recipient.is_active and step.cause not in reference.lost | reference.repeatable:
            raise Violation(Invariant.QUESTIONS, "failed", f"{step.cause} fails: {error}")
        step.entry += " unanswered"
        self._stage.note(f"  the question {step.cause} fails")
        self._stage.count("failed questions")


def _finished_runs(name: str) -> Violation:
    return Violation(Invariant.ONCE, "finished", f"{name} is finished, but runs again")
