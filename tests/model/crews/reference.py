# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The parts of each agent, and how the operations on history change them.

Times are hours since the start of the plan. Only the plan's events advance them.
"""

from __future__ import annotations

import copy
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

UNDELETE_HOURS = 7 * 24


@dataclass(frozen=True)
class Content:
    """The parts of an agent that belong to a version. ``log`` has one entry for each step."""

    log: tuple[str, ...] = ()
    wake: float | None = None
    is_finished: bool = False


@dataclass
class Version:
    number: int
    created_at: str
    content: Content
    is_pinned: bool = False
    kept_until: int = 0  # the end of the time in which its delete can be undone


@dataclass(frozen=True)
class Message:
    """A message or a question. ``cause`` names the operation that sent it, as in a#3.0."""

    task: str
    cause: str
    sender: str
    hour: int
    is_question: bool = False
    number: int = 0  # until the inbox shows it

    def __str__(self) -> str:
        kind = "question" if self.is_question else "message"
        return f"{kind} {self.number} ({self.task} from {self.cause})"


@dataclass
class Deleted:
    hour: int
    content: Content
    history: list[Version]
    effects: set[str]


@dataclass
class Agent:
    """An agent's name. ``content`` is None while no agent has the name."""

    content: Content | None = None
    history: list[Version] = field(default_factory=list)
    inbox: list[Message] = field(default_factory=list)
    consumed: list[Message] = field(default_factory=list)
    last_number: int = 0
    effects: set[str] = field(default_factory=set)  # the ids with a recorded result
    asked: set[str] = field(default_factory=set)  # the causes of its questions
    delivered: set[str] = field(default_factory=set)  # the questions that it must not send again
    trash: list[Deleted] = field(default_factory=list)
    was_deleted: bool = False  # only in a cut, which has then lost the agent's inbox

    @property
    def head(self) -> int:
        return self.history[-1].number if self.history else 0

    @property
    def is_active(self) -> bool:
        return self.content is not None and not self.content.is_finished

    def has_pending(self, cause: str) -> bool:
        return any(message.cause == cause for message in self.inbox)


class Reference:
    def __init__(self, names: Iterable[str], keep_last: int) -> None:
        self.hour = 0
        self.keep_last = keep_last
        self.agents = {name: Agent() for name in names}
        self.cuts: dict[str, dict[str, Agent]] = {}
        self.recipients: dict[str, str] = {}
        """The recipient of each question, by its cause."""
        self.lost: set[str] = set()
        """The questions that were deleted with their recipient, and may therefore fail."""
        self.repeatable: set[str] = set()
        """The questions that may be delivered again. README.md lists the reasons."""

    def is_wake_next(self, name: str) -> bool:
        agent = self.agents[name]
        wake = agent.content.wake
        if wake is None or wake > self.hour:
            return False
        return not agent.inbox or wake < agent.inbox[0].hour

    def is_due(self, name: str) -> bool:
        agent = self.agents[name]
        return agent.is_active and (bool(agent.inbox) or self.is_wake_next(name))

    def protected(self, name: str) -> list[Version]:
        """Return the versions that a pin, a cut or an undelete protects."""
        in_cuts = {cut[name].head for cut in self.cuts.values() if name in cut}
        return [
            version
            for version in self.agents[name].history
            if version.is_pinned or version.number in in_cuts or version.kept_until > self.hour
        ]

    def kept(self, name: str) -> list[Version]:
        """Return the versions that retention must keep."""
        return self.agents[name].history[-self.keep_last :] + self.protected(name)

    def send(self, to: str, task: str, cause: str, sender: str = "") -> None:
        agent = self.agents[to]
        agent.content = agent.content or Content()
        agent.inbox.append(Message(task, cause, sender, self.hour))

    def ask(self, name: str, to: str, cause: str) -> None:
        agent = self.agents[name]
        agent.asked.add(cause)
        self.recipients[cause] = to

    def advance(self, hours: int) -> None:
        self.hour += hours
        for agent in self.agents.values():
            agent.trash = [old for old in agent.trash if self.hour < old.hour + UNDELETE_HOURS]

    def cut(self, cut: str, names: Iterable[str]) -> None:
        self.cuts[cut] = {name: copy.deepcopy(self.agents[name]) for name in names}

    def restorable(self, cut: str) -> list[str]:
        """Return the members of a cut whose version is not deleted."""
        return [
            name
            for name, then in self.cuts[cut].items()
            if any(version.number == then.head for version in self.agents[name].history)
        ]

    def unrecoverable(self, cut: str, name: str) -> list[Message]:
        """Return the messages that a member will not get again after a rollback to a cut."""
        then, members = self.cuts[cut][name], self.restorable(cut)
        from_outsiders = [
            message
            for message in self.agents[name].consumed
            if message.number > then.last_number and message.sender not in members
        ]
        return from_outsiders + (then.inbox if then.was_deleted else [])

    def rollback_cut(self, cut: str) -> None:
        members = self.restorable(cut)
        for name in members:
            agent, then = self.agents[name], self.cuts[cut][name]
            for cause in agent.asked | then.asked:
                to = self.recipients[cause]
                is_still_open = cause in then.delivered and self.agents[to].has_pending(cause)
                is_rewound = to in members and not self.cuts[cut][to].was_deleted
                if then.was_deleted or not (is_rewound or is_still_open):
                    self.repeatable.add(cause)
            agent.content = then.content
            agent.asked, agent.delivered = set(then.asked), set(then.delivered)
            agent.consumed = list(then.consumed)
            agent.inbox = ([] if then.was_deleted else then.inbox) + [
                message
                for message in agent.inbox
                if message.number > then.last_number and message.sender not in members
            ]

    def rollback(self, name: str, content: Content) -> None:
        self.overwrite(name, replace(content, is_finished=False))

    def overwrite(self, name: str, content: Content | None) -> None:
        """Replace the content of one agent, whose current step may then ask again."""
        agent = self.agents[name]
        agent.content = content
        if agent.inbox:
            step = f"{name}#{agent.inbox[0].number}."
            self.repeatable |= {cause for cause in agent.asked if cause.startswith(step)}

    def fork(self, source: str, target: str, content: Content) -> None:
        agent, parent = self.agents[target], self.agents[source]
        agent.content = replace(content, is_finished=False)
        agent.effects = set(parent.effects)
        agent.last_number = max(agent.last_number, parent.last_number)

    def restore(self, name: str, archived: Agent, content: Content) -> None:
        agent = self.agents[name]
        agent.effects |= archived.effects
        agent.last_number = max(agent.last_number, archived.last_number)
        if content != agent.content:
            self.overwrite(name, content)

    def restore_all(self, archived: Reference) -> None:
        self.agents = copy.deepcopy(archived.agents)
        self.cuts = copy.deepcopy(archived.cuts)
        self.recipients = dict(archived.recipients)
        for agent in self.agents.values():
            agent.trash = []
            for version in agent.history:
                version.kept_until = 0

    def delete(self, name: str) -> None:
        """Move an agent to the trash."""
        agent = self.agents[name]
        for version in self.kept(name):
            version.kept_until = self.hour + UNDELETE_HOURS
        agent.trash.append(Deleted(self.hour, agent.content, agent.history, agent.effects))
        for cut in self.cuts.values():
            if name in cut:
                cut[name].was_deleted = True
        self.remove(name)

    def remove(self, name: str) -> None:
        """Remove an agent, and leave the trash unchanged."""
        agent = self.agents[name]
        self.overwrite(name, None)
        for message in agent.inbox:
            if message.is_question:
                self.lost.add(message.cause)
                self.agents[message.sender].delivered.discard(message.cause)
        agent.history, agent.inbox, agent.effects = [], [], set()

    def undelete(self, name: str) -> None:
        agent = self.agents[name]
        for old in reversed(agent.trash):
            agent.content = agent.content or old.content
            agent.history = old.history + agent.history
            agent.effects |= old.effects
        agent.trash = []
