# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The program of a crew: its agents, their tasks, and its result without an operator."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from model.plans import Plan

Task = dict[str, Any]

PREFIX = "crew"
MEMBERS = "abc"
WOKE = "woke"  # the entry of a step that a wake time has caused


def twin(name: str) -> str:
    """Return the name under which an agent is copied: a2 for a, and a for a2."""
    return name[0] if name.endswith("2") else f"{name}2"


def _walk(tasks: Iterable[Task]) -> Iterator[Task]:
    for task in tasks:
        yield task
        yield from _walk(op["task"] for op in task["do"] if "task" in op)


class Program:
    def __init__(self, plan: Plan) -> None:
        self.members: dict[str, dict[str, Any]] = plan["members"]
        self.names = [*self.members, *map(twin, self.members)]
        self._initial = list(_walk(plan["tasks"]))
        later = _walk(event["then"] for event in plan["events"] if "then" in event)
        self.tasks = {task["id"]: task for task in [*self._initial, *later]}

    def language(self, name: str) -> str:
        return self.members[name[0]].get("language", "python")

    def uses_run(self, name: str) -> bool:
        """Report whether an agent is under ``run``. All others, and all twins, are served."""
        return self.members.get(name, {}).get("run", False)

    def path(self, name: str) -> str:
        """Return an agent's name in the cluster."""
        return f"{PREFIX}/{'run' if self.uses_run(name) else self.language(name)}/{name}"

    def result(self, name: str) -> list[str]:
        """Return the sorted entries of an agent whose crew was never disturbed."""
        return sorted(task["id"] for task in self._initial if task["to"] == name)

    def is_last(self, name: str, log: tuple[str, ...]) -> bool:
        """Report whether the step that saves ``log`` finishes the agent."""
        if not self.members.get(name, {}).get("finishes") or log[-1] == WOKE:
            return False
        return len(log) - log.count(WOKE) == len(self.result(name))
