# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The oracle: it compares the consequences of commands with the reports of their dry runs.

It predicts nothing. A round ends when all work has ended, and a report counts only in its round.
"""

from __future__ import annotations

import collections
import enum
import re
from collections.abc import Iterable
from dataclasses import dataclass

from model.invariants import Invariant, Violation

UNKNOWN = "unknown"
UNCLASSIFIED = "unclassified"  # a warning of a release that has no report
BELOW = "agents_below"
UNDONE = ("messages_lost", "effects")  # true of undone work, even if it does not repeat
# The server may end a reopened run without calling a node, so the world cannot observe that work.
SERVER_RUNS = ("server/runs/", "server/work/")
THREAD_ID = re.compile(r"00000000-0000-4000-8000-\w{12}")


class Harm(enum.Enum):
    """A consequence of a command. The value lists the kinds of entries that announce it."""

    PAYMENT = ("work_repeats", "work_starts", "effects")
    LOST_MESSAGE = ("messages_lost",)
    DOUBLED_MESSAGE = ("messages_lost", "messages_stay", "work_repeats", "work_starts")
    BLOCKED_ID = ("txn_blocked",)
    SECOND_COMMIT = ("txn_unprotected",)


@dataclass(frozen=True, order=True)
class Entry:
    """One warning of a report."""

    agent: str
    kind: str
    text: str


@dataclass(frozen=True)
class Reports:
    """The warnings of an unfinished round, and the agents that existed at its last dry run."""

    entries: tuple[Entry, ...]
    existing: frozenset[str]


def owner(agent: str) -> str:
    """Return the name under which an agent counts. All agents of a thread count as one."""
    thread = THREAD_ID.search(agent)
    return f"langgraph/{thread[0]}" if thread else agent


def family(agent: str) -> str:
    """Return a name for the agents that work together: a thread, a tree of runs, or a prefix."""
    prefix, *rest = owner(agent).split("/")
    return f"{prefix}/{rest[0]}" if prefix in ("runs", "langgraph") else prefix


def is_below(agent: str, name: str) -> bool:
    return agent.startswith(f"{name}/")


class Oracle:
    def __init__(self) -> None:
        self.counts = collections.Counter[str]()
        self.has_lost_history = False
        """Whether the loss of an agent or a cluster justifies entries of the kind ``unknown``."""
        self.deleted: set[str] = set()
        """The agents whose delete has discarded the inboxes that cuts kept for them."""
        self.activity = collections.Counter[str]()
        """The number of orders, steps and payments of each family."""
        self._rewound: set[str] = set()  # families
        self._entries: list[Entry] = []
        self._existing: set[str] = set()
        self._active: set[str] = set()  # families

    def announce(self, entries: Iterable[Entry], existing: Iterable[str]) -> None:
        """Record a dry run's report, and the agents that exist at that time."""
        self.supersede()
        self._entries += entries
        self._existing = set(existing)

    def open_reports(self) -> Reports:
        """Return the reports whose consequences may still follow."""
        return Reports(tuple(self._entries), frozenset(self._existing))

    def supersede(self) -> None:
        """Record another command, which may prevent the work that earlier reports have named."""
        self._active.update(family(entry.agent) for entry in self._entries)

    def note_activity(self, agent: str) -> None:
        self._active.add(family(agent))
        self.activity[family(agent)] += 1

    def rewind(self, activity: collections.Counter[str]) -> None:
        """Record that a command returns to a time with this activity, so it may undo messages."""
        self._rewound.update(self.activity - activity)

    def observe(self, harm: Harm, name: str, agents: Iterable[str]) -> None:
        """Raise a violation unless a report of this round has named one of ``agents``."""
        agents = sorted(agents)
        words = harm.name.lower().replace("_", " ")
        self.counts[f"{words}s"] += 1
        for agent in agents:
            self.note_activity(agent)
        kinds = {each.kind for each in self._entries for a in agents if self._names(each, a)}
        if kinds.isdisjoint({*harm.value, UNKNOWN, UNCLASSIFIED}):
            found = f"only {', '.join(sorted(kinds))}" if kinds else "nothing"
            raise Violation(
                Invariant.REPORTS,
                words.replace(" ", "-"),
                f"the {words} {name} follows, but the dry run reports {found} "
                f"for {' or '.join(agents)}",
            )

    def end_round(self) -> None:
        """Raise a violation if a report has warned of agents to which nothing has happened."""
        justified = {BELOW, UNCLASSIFIED}
        if self.has_lost_history:
            justified.add(UNKNOWN)
        for entry in self._entries:
            is_of_undone_work = entry.kind in UNDONE or entry.agent.startswith(SERVER_RUNS)
            if is_of_undone_work and family(entry.agent) in self._rewound:
                continue
            if entry.kind == UNKNOWN and entry.agent in self.deleted:
                continue
            if entry.kind not in justified and family(entry.agent) not in self._active:
                raise Violation(
                    Invariant.REPORTS,
                    "needless",
                    f"{entry.agent} is idle and repeats nothing, but has the warning "
                    f"{entry.kind}: {entry.text}",
                )
        self._entries.clear()
        self._active.clear()
        self._rewound.clear()

    def _names(self, entry: Entry, agent: str) -> bool:
        is_new_child = is_below(agent, entry.agent) and agent not in self._existing
        return is_new_child or owner(entry.agent) == agent
