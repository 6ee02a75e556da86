# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Erases users and threads, and checks that each erasure purges or names all of their data."""

from __future__ import annotations

import collections
import contextlib
import itertools
import json
import pathlib

from model.graphs.grammar import Part
from model.invariants import Invariant, Violation
from model.operations import memories, traces
from model.operations.grammar import MARKERS
from model.operations.scheduled import Schedule
from model.operations.service import Thread
from model.stage import Stage

MAX_ERASURES = 3  # commands, because a racing run may save after the listing


def _covers(name: str, agent: str) -> bool:
    """Report whether a name in a report means an agent. A thread's record means the thread."""
    is_below = f"{agent}/".startswith(f"{name}/") and not name.startswith(memories.PREFIX)
    return name == agent or is_below or name.removeprefix("server/threads/") in agent.split("/")


class Eraser:
    """Knows the conversations and the crons of each user."""

    def __init__(self, stage: Stage, items: memories.Memories, schedule: Schedule | None) -> None:
        self._stage, self._memories, self._schedule = stage, items, schedule
        self._names = collections.defaultdict[str, list[str]](list)
        self._anonymous: set[str] = set()
        self._sources: dict[str, Thread] = {}  # by the name of the fork

    def add(self, user: str, name: str, *, is_attributed: bool = True) -> None:
        """Record a conversation or a cron. It is attributed if its request names the user."""
        self._names[user].append(name)
        if not is_attributed:
            self._anonymous.add(name)

    def add_fork(self, source: Thread, name: str) -> None:
        self.add(source.user, name)
        self._sources[name] = source

    def erase_thread(self, thread: Thread, marker: str) -> None:
        """Erase a thread as a program does. Only the store may keep its marker."""
        self._stage.hawser.agent(thread.name).erase()
        self.add(thread.user, thread.name)
        holders = traces.holders_of(self._stage.hawser, marker)
        if left := [name for name in holders if not memories.belongs_to(thread.user, name)]:
            raise Violation(Invariant.ERASURE, "left", f"erase() of {thread.name} leaves {left}")

    def erase_user(
        self, user: str, tag: str, archives: list[pathlib.Path], *, is_careful: bool
    ) -> None:
        """Erase a user from the cluster, the archives, and the location that the erasure names."""
        if self._schedule:
            self._schedule.add_increment()
        unlinked = self._unlinked(user)
        shared = self._shared_assistants(tag)
        if is_careful:
            self._purge_beside_owner(user, tag)
        report = self._purge(tag)
        self._check_kept(shared)
        unlinked |= shared.intersection(self._names[user])
        named = self._purge_named(user, report.get("unattributed", []), unlinked)
        traces.check_cluster(self._stage.hawser, MARKERS[user])
        places = list(archives)
        if self._schedule:
            self._schedule.await_purge()
        if "other_clusters" in report:
            self._stage.count("operator: backups of a former cluster")
            places.append(report["backup_location"])
        names = sorted({*self._names[user], *self._memories.known_agents[user], *named})
        for place, name in itertools.product(places, names):
            traces.if_found(self._stage.node, "snapshot", "purge", place, name)

    def _shared_assistants(self, tag: str) -> set[str]:
        """Return the assistants whose own metadata names no user."""
        hawser, key = self._stage.hawser, tag.partition("=")[0]
        names = [each.name for each in hawser.agents("server/assistants") if each.version]
        return {name for name in names if key not in hawser.agent(name).load()["metadata"]}

    def _purge_beside_owner(self, user: str, tag: str) -> None:
        """Purge without force, while a program owns the user's forks."""
        hawser = self._stage.hawser
        forks = {name for name in self._names[user] if name in self._sources}
        forks = {name for name in forks if traces.exists(hawser, name)}
        self._stage.count("operator: owned forks", len(forks))
        with contextlib.ExitStack() as claims:
            for name in forks:
                claims.enter_context(hawser.agent(name).claim(ttl=300))
            traces.try_command(self._stage, "agent", "delete", "--tag", tag, "--purge", "--yes")
            self._check_kept(forks)

    def _check_kept(self, names: set[str]) -> None:
        if lost := [name for name in names if not traces.exists(self._stage.hawser, name)]:
            raise Violation(Invariant.ERASURE, "excess", f"the erasure has also taken {lost}")

    def _unlinked(self, user: str) -> set[str]:
        """Return a user's conversations that an erasure may name instead of purging them."""
        without_source = {
            name
            for name, source in self._sources.items()
            if source.record and not traces.exists(self._stage.hawser, source.record)
        }
        return (self._anonymous | without_source).intersection(self._names[user])

    def _purge(self, tag: str) -> Part:
        """Purge the agents with a tag, and return the command's report."""
        flags = "--purge", "--yes", "--force", "--output", "json"
        for _ in range(MAX_ERASURES):
            output = traces.try_command(self._stage, "agent", "delete", "--tag", tag, *flags)
            if output is not None:
                return json.loads(output)
        raise Violation(Invariant.ERASURE, "refused", f"{MAX_ERASURES} erasures have failed")

    def _purge_named(self, user: str, unattributed: list[str], unlinked: set[str]) -> list[str]:
        """Purge and return the user's agents among those that an erasure has named."""
        named = [
            name for name in unattributed if name in unlinked or memories.belongs_to(user, name)
        ]
        for holder in traces.holders_of(self._stage.hawser, MARKERS[user]):
            if not any(_covers(name, holder) for name in unattributed):
                message = f"the erasure leaves {holder}, and names only {unattributed}"
                raise Violation(Invariant.ERASURE, "left", message)
            if not any(_covers(name, holder) for name in named):
                message = f"the erasure only names {holder}, which was made from the user's records"
                raise Violation(Invariant.ERASURE, "unattributed", message)
        self._stage.count("operator: purged named agents", len(named))
        for name in named:
            self._stage.node.cli("agent", "delete", name, "--purge")
        return named
