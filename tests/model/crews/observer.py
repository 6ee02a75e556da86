# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads the node, and compares each agent with the reference."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

from model.crews.program import PREFIX, Program
from model.crews.reference import Message, Reference, Version
from model.invariants import Invariant, Violation
from model.stage import Stage

Record = dict[str, Any]


class Observer:
    def __init__(self, stage: Stage, program: Program, reference: Reference) -> None:
        self._stage, self._program, self._reference = stage, program, reference
        self.with_answers: set[str] = set()
        """The agents whose inbox had an answer at the last comparison."""

    def agents(self) -> dict[str, Record]:
        """Return the existing agents, at one revision."""
        listed = self._stage.hawser.call("GET", "agents", query={"prefix": PREFIX}).json()
        return {agent["agent"].rpartition("/")[2]: agent for agent in listed["agents"]}

    def list(self, kind: str, name: str) -> list[Record]:
        """Return an agent's versions, messages or effects."""
        path = f"{kind}/{self._program.path(name)}"
        query = {} if kind == "messages" else {"limit": 1000}
        return self._stage.hawser.call("GET", path, query=query).json()[kind]

    def numbers(self, name: str) -> set[int]:
        """Return the numbers of an agent's versions."""
        return {version["version"] for version in self.list("versions", name)}

    def compare(self, listed: dict[str, Record]) -> None:
        """Check the states and inboxes, and add new versions and questions to the reference."""
        agents = self._reference.agents
        expected = sorted(name for name, agent in agents.items() if agent.content)
        if sorted(listed) != expected:
            raise Violation(
                Invariant.STATE, "agents", f"the agents are {sorted(listed)}, not {expected}"
            )
        self.with_answers.clear()
        for name, record in listed.items():
            if record["version"]["version"] != agents[name].head:
                self._compare_state(name)
            self._compare_inbox(name)

    def compare_history(self) -> None:
        """Check that no agent has lost a version or an effect."""
        for name, agent in self._reference.agents.items():
            if not agent.content:
                continue
            kept = {version.number for version in self._reference.kept(name)}
            if lost := sorted(kept - self.numbers(name)):
                raise Violation(Invariant.STATE, "version-lost", f"{name} lacks versions {lost}")
            done = {each["id"] for each in self.list("effects", name) if each["state"] == "done"}
            if lost := sorted(agent.effects - done):
                raise Violation(Invariant.ONCE, "effect-lost", f"{name} lacks the effects {lost}")

    def _compare_state(self, name: str) -> None:
        agent = self._reference.agents[name]
        data = self._stage.hawser.agent(self._program.path(name)).load(as_=bytes)
        log = tuple(json.loads(data or "[]") or ())
        if log != agent.content.log:
            raise Violation(
                Invariant.STATE, "content", f"{name} has the state {log}, not {agent.content.log}"
            )
        for each in reversed(self.list("versions", name)):
            if each["version"] > agent.head:
                agent.history.append(Version(each["version"], each["created_at"], agent.content))

    def _compare_inbox(self, name: str) -> None:
        agent = self._reference.agents[name]
        expected, agent.inbox = list(agent.inbox), []
        for record in self.list("messages", name):
            if "hawser.answers" in record["labels"]:
                self.with_answers.add(name)
            else:
                agent.inbox.append(self._match(name, self._parse(record), expected))
        for message in expected:
            if message.cause not in self._reference.repeatable:
                raise Violation(Invariant.MESSAGES, "lost", f"{name} lacks {message}")

    def _parse(self, record: Record) -> Message:
        task, cause = json.loads(record["payload"]).split()
        sender = cause.partition("#")[0]
        is_question = "hawser.answer-to" in record["labels"]
        return Message(task, cause, sender, self._reference.hour, is_question, record["number"])

    def _match(self, name: str, seen: Message, expected: list[Message]) -> Message:
        """Return the reference's form of a message in an inbox, and remove it from ``expected``."""
        for message in expected:
            is_same = (message.task, message.cause) == (seen.task, seen.cause)
            if is_same and message.number in (0, seen.number):
                expected.remove(message)
                if not message.number:
                    self._add_number(name, seen)
                return replace(message, number=seen.number)
        if not seen.is_question:
            raise Violation(Invariant.MESSAGES, "undone", f"{name} has {seen}, which was undone")
        self._add_question(name, seen)
        return seen

    def _add_question(self, name: str, question: Message) -> None:
        asker = self._reference.agents[question.sender]
        if question.cause in self._reference.repeatable:
            self._stage.count("repeatable questions")
        elif question.cause not in asker.asked:
            raise Violation(
                Invariant.MESSAGES, "undone-question", f"{name} has {question}, which was undone"
            )
        elif question.cause in asker.delivered:
            raise Violation(Invariant.ONCE, "question", f"{name} gets {question} a second time")
        else:
            self._add_number(name, question)
        asker.delivered.add(question.cause)

    def _add_number(self, name: str, message: Message) -> None:
        agent = self._reference.agents[name]
        if message.number <= agent.last_number:
            raise Violation(
                Invariant.IDENTITY,
                "message-number",
                f"{name} gets {message}, but the numbers up to {agent.last_number} are used",
            )
        agent.last_number = message.number
