# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The operator: one method for each kind of event, which changes the node and the reference."""

from __future__ import annotations

import contextlib
import copy
import datetime
import itertools
import json
import pathlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from leases import end_lease, holders

from hawserdb import NotFound
from model.crews.director import Director
from model.crews.grammar import Event
from model.crews.observer import Observer
from model.crews.program import PREFIX, Program, Task, twin
from model.crews.reference import Content, Reference, Version
from model.invariants import Invariant, Violation
from model.stage import Stage

T = TypeVar("T")

CANARY = "zz"  # an agent outside the crew, which shows that retention has run


class Inapplicable(Exception):
    """An event has no object, such as a rollback of an agent that is deleted."""


@dataclass
class Backup:
    """An archive, with the numbers of the versions that still existed after it was written."""

    path: pathlib.Path
    reference: Reference
    numbers: dict[str, set[int]]


def _require(condition: object) -> None:
    if not condition:
        raise Inapplicable


def _choose(items: Sequence[T], event: Event) -> T:
    """Return the item that is ``back`` places before the newest, in a circle."""
    _require(items)
    return items[-1 - event.get("back", 0) % len(items)]


class Operator:
    def __init__(
        self,
        stage: Stage,
        program: Program,
        reference: Reference,
        observer: Observer,
        director: Director,
    ) -> None:
        self._stage, self._program, self._reference = stage, program, reference
        self._observer, self._director = observer, director
        self._hawser, self._path = stage.hawser, program.path
        self._cut_names = (f"cut-{number}" for number in itertools.count(1))
        self._archive: Backup | None = None

    def create_crew(self) -> None:
        self._hawser.set_retention(PREFIX, keep_last=self._reference.keep_last)
        self._hawser.set_retention(CANARY, keep_last=1)
        self._hawser.agent(CANARY).save(0)
        for name in self._program.members:
            self._hawser.agent(self._path(name)).save([])
            self._reference.agents[name].content = Content()
        self._observer.compare(self._observer.agents())
        for name in filter(self._program.uses_run, self._program.members):
            self._pin({"agent": name})  # so that it cannot expire between two claims

    def play(self, event: Event) -> None:
        with contextlib.suppress(Inapplicable):
            if event["kind"] != "send":
                getattr(self, f"_{event['kind']}")(event)
            self._stage.count(event["kind"])
        if "then" in event:
            self.send(event["then"])

    def send(self, task: Task) -> None:
        self._stage.note(f"an outsider sends {task['id']} to {task['to']}")
        self._hawser.agent(self._path(task["to"])).send(f"{task['id']} outside", create=True)
        self._reference.send(task["to"], task["id"], "outside")

    def await_retention(self) -> None:
        """Wait for a whole pass of retention: it has ended once a second pass removes a version."""
        canary = self._hawser.agent(CANARY)
        stalled = Violation(Invariant.PROGRESS, "retention", "retention removes no version")
        for _ in range(2):
            canary.save(0, overwrite=True)
            self._stage.node.advance(0.001)  # starts a pass
            self._stage.until(lambda: stalled if len(list(canary.versions())) > 1 else None)

    def end_claim(self, name: str) -> None:
        for holder in holders(self._hawser, self._path(name)):
            with contextlib.suppress(NotFound):  # the lease has just ended
                end_lease(self._hawser, holder["lease"])

    def _command(self, *words: object) -> Any:
        """Run a command, and return its JSON output."""
        shown = [word.name if isinstance(word, pathlib.Path) else str(word) for word in words]
        self._stage.note(f"hawser {' '.join(shown)}")
        try:
            return json.loads(self._stage.node.cli(*map(str, words), "-o", "json"))
        except RuntimeError as error:
            message = str(error).replace(f"{self._stage.folder}/", "")
            raise Violation(Invariant.RESTORES, f"{words[1]}-refused", message) from None

    def _copy(self, version: Version, present: Callable[[], set[int]], *words: object) -> Any:
        """Run a command that copies a version. It may fail only if the version is not present."""
        try:
            return self._command(*words)
        except Violation:
            if version.number in present():
                raise
        self._stage.note("  refused, because the version is gone")
        self._stage.count("refusals of removed versions")
        raise Inapplicable

    def _work(self, event: Event) -> None:
        for move in range(event["moves"]):
            self._director.move(event.get("first", 0) + move // 2)

    def _takeover(self, event: Event) -> None:
        self._stage.note(f"the lease of {event['agent']} ends")
        self.end_claim(event["agent"])

    def _advance(self, event: Event) -> None:
        self._stage.note(f"{event['hours']} h pass, and retention runs")
        self._stage.node.advance(3600 * event["hours"])
        self._reference.advance(event["hours"])
        self.await_retention()

    def _expire(self, _: Event) -> None:
        """Let idle agents expire. The rule is then removed, so that it races with no event."""
        reference = self._reference
        self._advance({"hours": 2})
        self._director.settle()
        for age in (datetime.timedelta(hours=1), None):
            self._hawser.set_retention(PREFIX, keep_last=reference.keep_last, expire_after=age)
            self.await_retention()
        left = self._observer.agents()
        for name, agent in reference.agents.items():
            if agent.content and name not in left:
                self._stage.note(f"{name} expires")
                self._stage.count("expired agents")
                if agent.inbox or reference.protected(name):
                    message = f"{name} has expired with messages or protected versions"
                    raise Violation(Invariant.STATE, "expired", message)
                reference.remove(name)

    def _pin(self, event: Event) -> None:
        name = event["agent"]
        version = _choose(self._reference.agents[name].history, event)
        self._stage.note(f"version {version.number} of {name} is pinned")
        self._hawser.agent(self._path(name)).pin(version.number)
        version.is_pinned = True

    def _cut(self, event: Event) -> None:
        names = [name for name in self._observer.agents() if name != event.get("without")]
        _require(names)
        cut = next(self._cut_names)
        selection = map(self._path, names) if "without" in event else ["--prefix", PREFIX]
        self._command("cut", "create", cut, *selection)
        self._reference.cut(cut, names)

    def _delete_cut(self, event: Event) -> None:
        cut = _choose(list(self._reference.cuts), event)
        self._stage.note(f"hawser cut delete {cut}")
        self._stage.node.cli("cut", "delete", cut)
        del self._reference.cuts[cut]

    def _rollback_cut(self, event: Event) -> None:
        cut = _choose(list(self._reference.cuts), event)
        members = self._reference.restorable(cut)
        _require(members)
        is_whole = len(members) == len(self._reference.cuts[cut])
        words = ["cut", "rollback", cut, *([] if is_whole else ["--leave-out"])]
        losers = [name for name in members if self._reference.unrecoverable(cut, name)]
        if losers:
            self._check_warnings(self._command(*words, "--dry-run"), losers)
        self._check_warnings(self._command(*words), losers)
        self._reference.rollback_cut(cut)
        if event.get("linger"):
            self._director.linger(members)

    def _check_warnings(self, report: dict[str, Any], losers: list[str]) -> None:
        warned = {agent["agent"] for agent in report["agents"] if agent.get("warnings")}
        for name in losers:
            self._stage.count("warnings of rollbacks")
            if self._path(name) not in warned:
                message = f"{name} loses messages, but the rollback has no warning for it"
                raise Violation(Invariant.MESSAGES, "unreported", message)

    def _rollback(self, event: Event) -> None:
        name = event["agent"]
        version = _choose(self._reference.agents[name].history, event)
        selection = ["--at", version.created_at] if event.get("by_time") else [version.number]
        words = ["state", "rollback", self._path(name), *selection, "--force"]
        made = self._copy(version, lambda: self._observer.numbers(name), *words)
        _check_choice("rollback", version, int(made["origin"].rpartition("@")[2]))
        self._reference.rollback(name, version.content)

    def _fork(self, event: Event) -> None:
        source, target = event["agent"], twin(event["agent"])
        _require(not self._reference.agents[target].content)
        version = _choose(self._reference.agents[source].history, event)
        words = ["agent", "fork", f"{self._path(source)}@{version.number}", self._path(target)]
        try:
            self._copy(version, lambda: self._observer.numbers(source), *words)
        except Violation as refusal:
            if "hawser agent unclaim" not in str(refusal):  # a deleted agent's name stays fenced
                raise
            self._stage.node.cli("agent", "unclaim", self._path(target))
            self._copy(version, lambda: self._observer.numbers(source), *words)
        self._reference.fork(source, target, version.content)

    def _delete(self, event: Event) -> None:
        name = event["agent"]
        agent = self._reference.agents[name]
        _require(agent.content and not self._program.uses_run(name))
        flags = ["--purge"] if event.get("purge") else []
        self._command("agent", "delete", self._path(name), *flags)
        self._reference.delete(name)
        if event.get("purge"):
            agent.trash.clear()

    def _undelete(self, event: Event) -> None:
        name = event["agent"]
        _require(self._reference.agents[name].trash)
        self._command("agent", "undelete", self._path(name))
        self._reference.undelete(name)

    def _backup(self, _: Event) -> None:
        path = self._stage.node.backup()
        self._stage.note(f"hawser snapshot save {path.name}")
        numbers = {name: self._observer.numbers(name) for name in self._observer.agents()}
        self._archive = Backup(path, copy.deepcopy(self._reference), numbers)

    def _restore(self, event: Event) -> None:
        _require(backup := self._archive)
        source = event["agent"]
        target = twin(source) if event.get("as_twin") else source
        _require(target == source or not self._program.uses_run(target))
        archived = backup.reference.agents[source]
        version = _choose(archived.history, event)
        words = ["snapshot", "restore", backup.path, "--agent", self._path(source), "--force"]
        if target != source:
            pending = self._reference.agents[target].inbox
            _require(all(message.number > archived.last_number for message in pending))
            words += ["--as", self._path(target)]
        if event.get("by_time"):
            words += ["--at", version.created_at]
        elif "back" in event:
            words += ["--version", version.number]
        [made] = self._copy(version, lambda: backup.numbers[source], *words)
        _check_choice("restore", version, made["from_version"])
        self._reference.restore(target, archived, version.content)
        if made["action"] == "append":  # an empty first version has the content of an initial state
            self._reference.overwrite(target, version.content)

    def _restore_all(self, _: Event) -> None:
        _require(backup := self._archive)
        self._stage.note(f"the cluster is lost, and restored from {backup.path.name}")
        self._director.stop()
        self._stage.node.restore(backup.path)
        self._command("retention", "resume")
        self._reference.restore_all(backup.reference)
        self._director.start()


def _check_choice(command: str, expected: Version, number: int) -> None:
    if number != expected.number:
        raise Violation(
            Invariant.RESTORES,
            f"{command}-version",
            f"the {command} takes version {number}, but at that time the agent "
            f"had version {expected.number}",
        )
