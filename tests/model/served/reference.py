# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The reference: it computes each agent's state, inbox, wake time and text.

It also checks every saved version.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from model.invariants import Invariant, Violation
from model.served.attempts import Attempt, Attempts
from model.served.program import Build, Op

# Seconds by which the estimates of the cluster's time may differ; all durations of a plan are far
# longer.
SLACK = 60
DEFAULTS = (0, "", "v0", [], None)


@dataclass(frozen=True)
class Mail:
    """An acknowledged message, which was sent between two times."""

    id: str
    sender: str
    to: str
    earliest: float
    latest: float


@dataclass(frozen=True)
class Saved:
    """A version, as the node reports it.

    ``state`` is empty for the version with which a message has created the agent.
    """

    agent: str
    number: int
    time: float
    writer: str
    schema: str
    wake: float | None
    is_finished: bool
    is_rollback: bool
    state: dict[str, Any]


@dataclass
class Agent:
    name: str
    versions: list[Saved] = field(default_factory=list)
    log: list[int] = field(default_factory=list)  # the receipts of the attempts that were saved
    values: dict[str, Any] = field(default_factory=dict)  # by dotted path, without defaults
    schema: str = ""
    wake: float | None = None
    inbox: list[Mail] = field(default_factory=list)
    # The saved attempts for each message and question.
    handled: dict[str, list[int]] = field(default_factory=dict)
    text: list[str] = field(default_factory=list)  # the chunks of the saved attempts
    is_finished: bool = False

    def has_work(self, now: float) -> bool:
        return not self.is_finished and bool(
            self.inbox or (self.wake is not None and self.wake <= now)
        )

    def is_readable_by(self, build: Build) -> bool:
        """Report whether a build has a type or a migration for the state."""
        if self.schema:
            return self.schema == build.schema or self.schema in build.migrations
        return all(
            self.values.get(each.path, "v0") in each.values
            for each in build.fields
            if each.type == "enum"
        )


def flatten(record: dict[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the fields of a state that do not have their default."""
    for name, value in record.items():
        if isinstance(value, dict):
            yield from flatten(value, f"{prefix}{name}.")
        elif value not in DEFAULTS and prefix + name != "log":
            yield prefix + name, value


class Reference:
    """The agents after a sequence of messages and versions. The caller holds the stage's lock."""

    def __init__(self, names: list[str], builds: list[Build], attempts: Attempts) -> None:
        self.agents = {name: Agent(name) for name in names}
        self.history: list[Mail | Saved] = []
        self._builds, self._attempts = builds, attempts

    def apply(self, change: Mail | Saved) -> None:
        """Add a message from the test, or check and add a version."""
        self.history.append(change)
        if isinstance(change, Mail):
            self.agents[change.to].inbox.append(change)
            return
        agent = self.agents[change.agent]
        if agent.versions:
            self._check(agent, change)
        agent.versions.append(change)
        agent.log, agent.values = change.state.get("log") or [], dict(flatten(change.state))
        agent.schema, agent.wake, agent.is_finished = change.schema, change.wake, change.is_finished

    def _violation(self, invariant: Invariant, check: str, saved: Saved, text: str) -> Violation:
        where = f"version {saved.number} of {saved.agent}, which {saved.writer} saved,"
        return Violation(invariant, check, f"{where} {text}")

    def _check(self, agent: Agent, saved: Saved) -> None:
        build, log = self._attempts.workers[saved.writer].build, saved.state.get("log") or []
        if saved.is_rollback or log[: len(agent.log)] != agent.log:
            text = (
                f"goes back from the attempts {agent.log} with {agent.values} to the attempts {log}"
            )
            raise self._violation(Invariant.STATE, "rolled-back", saved, text)
        if saved.schema != build.schema or (agent.schema and not agent.is_readable_by(build)):
            raise self._violation(
                Invariant.STATE,
                "schema",
                saved,
                f"has the schema {saved.schema!r} after {agent.schema!r}",
            )
        if agent.is_finished or len(log) > len(agent.log) + 1:
            raise self._violation(
                Invariant.ONCE, "extra-step", saved, f"adds the attempts {log[len(agent.log) :]}"
            )
        for old, new in build.migrations.get(agent.schema, ()):
            if (value := agent.values.pop(old, None)) is not None and new:
                agent.values[new] = value
        wake = None if agent.wake is None else (agent.wake, agent.wake)
        if len(log) > len(agent.log):  # otherwise the save has only consumed late answers
            attempt = self._attempts.all[log[-1]]
            if attempt.at != "end" or (attempt.agent, attempt.worker.name) != (
                agent.name,
                saved.writer,
            ):
                raise self._violation(
                    Invariant.STATE,
                    "failed-step",
                    saved,
                    f"has attempt {log[-1]}, which it did not complete",
                )
            if attempt.is_wake:
                self._take_wake(agent, saved)
            else:
                self._take_message(agent, attempt, saved)
            wake = self._run(agent, attempt, saved, None if attempt.is_wake else wake)
        self._check_values(agent, build, saved)
        if (wake is None) != (saved.wake is None) or (
            wake and saved.wake and not wake[0] - 0.01 <= saved.wake <= wake[1] + 0.01
        ):
            raise self._violation(
                Invariant.STATE,
                "wake-time",
                saved,
                f"has the wake time {saved.wake}, not one within {wake}",
            )
        if saved.is_finished != agent.is_finished:
            raise self._violation(
                Invariant.STATE,
                "finished",
                saved,
                f"is {'' if saved.is_finished else 'not '}finished",
            )

    def _take_wake(self, agent: Agent, saved: Saved) -> None:
        if agent.wake is None or saved.time < agent.wake - SLACK:
            text = f"handles a wake time at {saved.time}, but the agent's wake time is {agent.wake}"
            raise self._violation(Invariant.MESSAGES, "timer-is-not-due", saved, text)
        for mail in agent.inbox:
            if mail.latest < agent.wake - SLACK:
                text = (
                    f"handles the wake time before {mail.id}, "
                    f"which arrived {(agent.wake - mail.latest) / 60:.0f} minutes earlier"
                )
                raise self._violation(Invariant.MESSAGES, "timer-overtakes", saved, text)

    def _take_message(self, agent: Agent, attempt: Attempt, saved: Saved) -> None:
        earlier = agent.handled.setdefault(attempt.cause, [])
        askers = self._attempts.askers.get(attempt.cause)
        earlier.append(attempt.receipt)
        if askers:
            if len(earlier) > 1 and not self._may_ask_again(askers):
                raise self._violation(
                    Invariant.ONCE, "question-repeats", saved, f"answers {attempt.cause} again"
                )
            return
        mail = next((mail for mail in agent.inbox if mail.id == attempt.cause), None)
        if mail is None:
            check, why = (
                ("handled-twice", "was handled before")
                if len(earlier) > 1
                else ("not-sent", "no save has sent")
            )
            raise self._violation(
                Invariant.MESSAGES, check, saved, f"handles {attempt.cause}, which {why}"
            )
        if (
            first := next(other for other in agent.inbox if other.sender == mail.sender)
        ) is not mail:
            raise self._violation(
                Invariant.MESSAGES,
                "order",
                saved,
                f"handles {mail.id} before {first.id} of the same sender",
            )
        # A worker learns the cluster's time with its claim, so it cannot notice a later advance of
        # the test clock.
        if agent.wake is not None and agent.wake + SLACK < min(mail.earliest, attempt.since):
            raise self._violation(
                Invariant.MESSAGES,
                "message-overtakes",
                saved,
                f"handles {mail.id} before an earlier wake time",
            )
        agent.inbox.remove(mail)

    def _may_ask_again(self, askers: list[Attempt]) -> bool:
        """Report whether the attempts may have sent their question more than once.

        A question needs no claim, so an owner that has just lost its agent may still send it. A
        question also becomes a new one if its agent has saved another step between two attempts.
        """
        receipts = sorted(asker.receipt for asker in askers)
        between = [
            each
            for each in self.agents[askers[0].agent].log
            if receipts[0] < each < receipts[-1] and each not in receipts
        ]
        return bool(between) or any(asker.is_overtaken for asker in askers)

    def _run(
        self, agent: Agent, attempt: Attempt, saved: Saved, wake: tuple[float, float] | None
    ) -> tuple[float, float] | None:
        """Apply the operations of a step, and return the range of the next wake time."""
        for op in attempt.worker.build.steps[attempt.step]:
            kind, name = op["kind"], f"{attempt.cause}.{op.get('index')}"
            if agent.name not in op.get("only", [agent.name]):
                continue
            if kind == "set":
                values = {
                    "number": attempt.receipt,
                    "text": attempt.cause,
                    "list": [attempt.receipt],
                    "enum": op["value"],
                }
                agent.values[op["path"]] = values[op["type"]]
            elif kind in ("sleep", "clear"):
                wake = _wake(op, attempt, saved)
            elif kind == "send":
                self.agents[op["to"]].inbox.append(
                    Mail(name, agent.name, op["to"], saved.time, saved.time)
                )
            elif kind == "stream":
                agent.text.append(f"{attempt.receipt}.{op['index']}")
            elif kind == "ask" and attempt.answers[name] not in self.agents[op["to"]].handled.get(
                name, ()
            ):
                text = (
                    f"got the answer {attempt.answers[name]!r} to {name}, "
                    f"which no saved step of {op['to']} has given"
                )
                raise self._violation(Invariant.MESSAGES, "wrong-answer", saved, text)
            elif kind == "finish":
                agent.is_finished = True
                break
        return wake

    def _check_values(self, agent: Agent, build: Build, saved: Saved) -> None:
        """Compare the fields.

        A field that the writer's own history has removed may stay or disappear.
        """
        values, known = dict(flatten(saved.state)), {each.path for each in build.fields}
        removed = {
            each.path for older in self._builds[: build.number] for each in older.fields
        } - known
        expected = {
            path: value
            for path, value in agent.values.items()
            if path in values or path not in removed
        }
        if values != expected:
            text = f"has the fields {values}, but should have {expected}"
            raise self._violation(Invariant.STATE, "fields", saved, text)


def _wake(op: Op, attempt: Attempt, saved: Saved) -> tuple[float, float] | None:
    if op["kind"] == "clear":
        return None
    seconds = 60 * op["minutes"]
    if op.get("absolute"):
        return attempt.now + seconds, attempt.now + seconds
    return attempt.since + seconds - SLACK, math.ceil(saved.time) + seconds + SLACK
