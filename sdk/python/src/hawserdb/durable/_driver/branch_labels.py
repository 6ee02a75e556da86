# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Gives the parallel branches of a workflow labels that are the same in every replay.

A *branch* is a task, or a call in a thread pool, that a workflow or a step's function starts. The
labels let a replay tell equal calls in different branches apart. A branch is *unnumbered* if its
position among its siblings is unknown or may change, as for the items of a set or a queue.
"""

from __future__ import annotations

import asyncio
import collections
import functools
import itertools
import threading
import weakref
from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import NamedTuple

from ..._engine.journal import short_digest
from ..._engine.labels import MAIN, UNNUMBERED, Branch, Undelivered
from ..._engine.operation import AgentCall, AgentStep
from .._journal.claim import log
from .._journal.functions import place_of_caller
from .._journal.sources import CallSite, call_site
from ..stopped import Stopped
from . import contract
from .inputs import digest_of_input

ambiguity_listeners: set[Callable[[str], object]] = set()
"""Callbacks that receive each warning about code that a replay cannot follow."""


def task_or_thread() -> object:
    """Return the current task, or else the current thread."""
    loop = asyncio._get_running_loop()
    return (loop and asyncio.current_task(loop)) or threading.current_thread()


class WaitSite(NamedTuple):
    """The code that waits with a timeout. Repeated waits at one site count as polling."""

    stack: str = ""
    where: str = ""  # as in CallSite


class _Start(NamedTuple):
    """Where a branch was started."""

    within: tuple[str, ...] = ()  # as in Branch
    follows: str = ""  # as in Branch
    site: CallSite = CallSite()
    input: str = ""  # as in Branch


_UNKNOWN_START = _Start()
MAX_ANCESTORS = 16  # the max number of ancestors that a branch records


class BranchLabels:
    """Labels the tasks and thread pool calls (*branches*) that a workflow or a step starts.

    Each call of the workflow's or step's function has its own instance. A label consists of a group
    and a position. The group is a digest of the parent branch's label and of the name of the
    branch's function. The position counts the branches that the parent has started with that
    function, so starting a task with another function does not shift it.
    """

    def __init__(self) -> None:
        self.by_caller: weakref.WeakKeyDictionary[object, str] = weakref.WeakKeyDictionary()
        """The label of each task, pool thread and pool future that a replay can identify."""
        self.unordered: dict[object, str] = {}
        """Temporary labels that override ``by_caller``, and are not stable across replays.

        A task or thread has an entry here while it handles a work item, such as an item from a
        queue, whose order may differ in a replay.
        """
        self.ended: set[str] = set()
        """The labels of the branches that have ended."""
        self.stops = weakref.WeakKeyDictionary[Stopped, Callable[[Branch], object]]()
        """For the exception of each open question, a callback for the branches that it ends."""
        self._starts: dict[str, _Start] = {}
        self._abandoned: dict[str, frozenset[str]] = {}  # Branch.abandoned, by label
        self._abandoning = threading.Lock()
        # For each label, the waits whose last timeout has missed a reached answer.
        self._missed: dict[str, set[WaitSite]] = {}
        self._sizes: collections.Counter[str] = collections.Counter()  # branches begun per group
        self._running = {MAIN}
        self._unnumbered: weakref.WeakKeyDictionary[object, str] = weakref.WeakKeyDictionary()
        self._serials = itertools.count()
        # For each distinct step call, the label of the first task or thread that made the call,
        # among those whose labels are not stable across replays.
        self._first_callers: dict[Hashable, str] = {}
        self._checked_agents: weakref.WeakSet[AgentCall] = weakref.WeakSet()

    def __contains__(self, label: object) -> bool:
        """Report whether the task or thread with this label has started and not yet ended."""
        return label in self._running

    def number(self, parent: str, function: str) -> str:
        """Return the next label in the group of a parent and a function."""
        group = _group_of(parent, function)
        label = f"{group}.{self._sizes[group]}"
        self._sizes[group] += 1
        return label

    def begin(self, parent: str, function: str, follows: str, arguments: Sequence[object]) -> str:
        """Return the label for a new task or pool call of ``function``, started by ``parent``.

        ``follows`` is the key of the last outcome in the scope.
        """
        label = self.number(parent, function)
        within = (parent, *self._starts[parent].within[1 - MAX_ANCESTORS :]) if parent else ()
        digest = digest_of_input(self._starts.get(parent, _UNKNOWN_START).input, arguments)
        self._starts[label] = _Start(within, follows, self.call_site(parent), digest)
        self.abandon(label, self._abandoned_by(parent))
        self.warn_of_timeouts(parent)
        self._running.add(label)
        return label

    def end(self, label: str, error: BaseException | None = None) -> None:
        """Record that the task or thread pool call with this label has ended."""
        self.note_error(label, error)
        if abandoned := self._abandoned_by(label):  # the parent gets this branch's result
            self.abandon(self.branch(label).lineage[1], abandoned)
        self._abandoned.pop(label, None)
        self.warn_of_timeouts(label)
        self._running.discard(label)
        self.ended.add(label)

    def note_error(self, label: str, error: BaseException | None) -> None:
        """Record the exception, if any, with which the function of a branch has ended."""
        if isinstance(error, Stopped) and (callback := self.stops.get(error)):
            callback(self.branch(label))

    def abandon(self, label: str, names: Iterable[str]) -> None:
        """Record that a branch continues without some pool calls or answers; see Branch."""
        if added := frozenset(names):
            with self._abandoning:
                self._abandoned[label] = added.union(self._abandoned.get(label, ()))

    def miss(self, label: str, wait: WaitSite, answers: Sequence[Undelivered]) -> None:
        """Record the answers that a branch has missed in its last wait at a site.

        Unreached answers stay missed when the branch repeats that wait.
        """
        self.abandon(label, [each.name for each in answers if not each.is_reached])
        if any(each.is_reached for each in answers):
            self._missed[label] = {wait, *self._missed.get(label, ())}
        elif waits := self._missed.get(label):
            self._missed[label] = waits - {wait}

    def warn_of_timeouts(self, label: str) -> None:
        """Warn if a branch continues after a timeout that has missed a reached answer."""
        for wait in self._missed.pop(label, ()):
            contract.warn(wait.where, contract.TIMEOUT_AFTER_ANSWER)

    def collect(self, calls: Iterable[str]) -> None:
        """Record that a wait for the pool calls with some labels has ended in time."""
        if self._abandoned:
            collected = frozenset(calls)
            with self._abandoning:
                for label, abandoned in self._abandoned.copy().items():
                    self._abandoned[label] = abandoned - collected

    def _abandoned_by(self, label: str) -> frozenset[str]:
        return self._abandoned.get(label, frozenset())

    def branch(self, label: str) -> Branch:
        """Describe the task or thread with a label for the replay engine."""
        start = self._starts.get(label, _UNKNOWN_START)
        abandoned = self._abandoned_by(label)
        return Branch(label, self, self.ended, start.within, start.follows, start.input, abandoned)

    def call_site(self, label: str) -> CallSite:
        """Return the code that has led the current task or thread, which has a label, here."""
        return call_site(self._starts.get(label, _UNKNOWN_START).site)

    def new_unnumbered(self) -> str:
        """Return a new label for a task or thread whose start order may differ in a replay."""
        return f"{UNNUMBERED}{next(self._serials)}"

    def of_caller(self, *, is_side: bool) -> str:
        """Return the label of the current task or thread.

        ``is_side`` is false if the current task or thread executes the workflow's or step's
        function itself, and true if it runs concurrently with that function.
        """
        caller = task_or_thread()
        if caller in self.unordered or not is_side:
            return self.unordered.get(caller, MAIN)
        if caller in self.by_caller:
            return self.by_caller[caller]
        return self._unnumbered.setdefault(caller, self.new_unnumbered())

    def check_unnumbered_call(self, name: str, identity: Hashable, label: str) -> None:
        """Warn if two tasks or threads without a stable start order make the same step call.

        A replay could not determine which recorded result belongs to which of the two calls.
        """
        if self._first_callers.setdefault(identity, label) == label:
            return
        _warn(
            f"{place_of_caller()}: parallel branches make equal calls of {name!r}, "
            "and a replay cannot tell these branches apart; give each call its own key, "
            "with run.step(key, ...), @durable.step(key=...) or another argument, "
            "or start one branch for each item of a list, "
            "with asyncio.gather, a task group, asyncio.as_completed or a ThreadPoolExecutor"
        )

    def check_unnumbered_agent(self, step: AgentStep, args: str) -> None:
        """Warn if agents with one key begin alike in branches without a stable start order."""
        call = step.call
        if call in self._checked_agents:
            return
        self._checked_agents.add(call)
        label = call.branch.name
        if self._first_callers.setdefault((call.name, step.name, args), label) != label:
            _warn(
                f"parallel agents with the key {call.name!r} begin with equal steps, "
                "and a replay cannot tell their branches apart; give each agent its own key="
            )


def warn_of_divergence(run_id: str, question: str) -> None:
    """Report that a run asks a question because unchanged code has left its record."""
    _warn(
        f"run {run_id!r} is not deterministic; move clocks, random values, I/O and races of "
        f"threads into steps. The run asks: {question}"
    )


def _warn(text: str) -> None:
    _warn_once(text)
    for listener in ambiguity_listeners.copy():
        listener(text)


@functools.lru_cache(maxsize=1000)
def _group_of(parent: str, function: str) -> str:
    return short_digest(f"{parent} {function}")


@functools.lru_cache(maxsize=1000)
def _warn_once(text: str) -> None:
    log.warning("%s", text)
