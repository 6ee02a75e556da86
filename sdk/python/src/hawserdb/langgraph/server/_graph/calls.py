# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps a deploy from repeating or exchanging the saved calls inside a node.

LangGraph identifies a call of a ``@task`` function or of a subgraph by its position in its caller.
Unchanged code can make another call at a position too: after a retry, in a race, or on new data.
Each saved call therefore has a mark with the digest of the code that has made it, and only a call
of other code can stop a run. Old checkpoints have no marks.
"""

from __future__ import annotations

import inspect
import itertools
import re
import sys
import types
import uuid
import zlib
from collections.abc import Callable, Iterator
from typing import Any, TypedDict

from langgraph.checkpoint.base import CheckpointTuple
from langgraph.checkpoint.serde.types import INTERRUPT
from langgraph.constants import START
from langgraph.pregel import Pregel

from .._common.log import log
from ..compat import NO_WRITES, RETURN, function_of, task_path_str
from .changes import GraphChanged, in_subgraph
from .halt import Halt
from .loop import GraphSteps, Writes
from .pending import PendingStep

MARK = "hawser_call"  # the key of a mark in a task's write, and in a subgraph's checkpoint
UNNAMED = "LangGraph"  # the default name of a graph
LOCALS = ".<locals>."  # follows the enclosing function in a qualified name
ReadStep = Callable[[str], PendingStep | None]  # returns the newest step of a namespace


class TaskMark(TypedDict):
    """Describes a call of a ``@task`` function that has returned, or has asked a question."""

    code: str
    """The digest of the project's code."""
    id: str
    """The id of the call's task."""
    name: str
    """The name of the task."""
    function: list[str]
    """The module and the qualified name of the function."""
    node: str
    """The path of the task of the enclosing node."""
    position: str
    """The path of the call's task."""
    caller: int
    """A checksum of the names that the calling function uses."""


class SubgraphMark(TypedDict):
    """Describes the subgraph that has saved a checkpoint."""

    code: str
    """The digest of the project's code."""
    name: str
    """The name of the subgraph."""
    nodes: list[str]
    """The sorted names of its nodes."""


class Calls:
    """The calls inside the nodes of one attempt."""

    def __init__(self, halt: Halt, code: str) -> None:
        self._halt = halt
        self._code = code
        self._subgraphs: dict[str, SubgraphMark] = {}  # by namespace
        # The namespaces, without task ids, of the subgraphs that are nodes and have no position.
        self._subgraph_nodes: set[str] = set()
        # The saved subgraphs whose positions other subgraphs have taken, by the caller's namespace.
        self._displaced: dict[str, list[SubgraphMark]] = {}

    def follow(self, steps: GraphSteps, namespace: str, name: str) -> None:
        """Mark a starting graph, and the calls of its nodes."""
        for key, node in steps.nodes.items():
            if isinstance(node.bound, Pregel):
                self._subgraph_nodes.add(f"{namespace}|{key}" if namespace else key)
        is_node = re.sub(r":[^|]*$", "", namespace) in self._subgraph_nodes
        if namespace and not is_node:
            nodes = sorted(steps.nodes.keys() - {START})
            self._subgraphs[namespace] = SubgraphMark(code=self._code, name=name, nodes=nodes)
        running: dict[str, TaskMark] = {}

        def remember(caller: Any, task: Any) -> None:
            running[task.id] = _mark_of(caller, task, self._code)

        def add_mark(task_id: str, writes: Writes) -> Writes:
            mark = running.pop(task_id, None)
            if not mark:
                return writes
            # All releases read the run_id of a value in this channel, to restore untracked values.
            write = NO_WRITES, {MARK: mark, "run_id": ""}
            channels = {channel for channel, _ in writes}
            if INTERRUPT in channels:  # under its own id, the write would finish the task
                steps.put_writes(str(uuid.uuid5(uuid.UUID(task_id), MARK)), [write])
            return [*writes, write] if RETURN in channels else writes

        steps.on_call(remember)
        steps.on_writes(add_mark)

    def marked(self, namespace: str, checkpoint: Any) -> Any:
        """Return a checkpoint with the mark of its subgraph."""
        mark = self._subgraphs.get(namespace)
        return {**checkpoint, MARK: mark} if mark else checkpoint

    def check(
        self, steps: GraphSteps, namespace: str, saved: CheckpointTuple | None, read: ReadStep
    ) -> None:
        """Make a continuing graph stop before a call that conflicts with a saved call.

        This blocks.
        """
        if namespace in self._subgraphs:
            self._check_subgraph(steps, namespace, saved, read)
        if saved:
            self._check_tasks(steps, namespace, saved)

    def _check_tasks(self, steps: GraphSteps, namespace: str, saved: CheckpointTuple) -> None:
        values = (value for _, name, value in saved.pending_writes or () if name == NO_WRITES)
        marks = [value[MARK] for value in values if value and MARK in value]
        if all(mark["code"] == self._code for mark in marks):
            return
        tasks, checkpoint_id = _SavedTasks(marks), saved.checkpoint["id"]

        def examine(caller: Any, task: Any) -> None:
            if steps.checkpoint_id != checkpoint_id or self._halt.reason:
                return
            if lost := tasks.lost_by(_mark_of(caller, task, self._code)):
                part = f"the earlier call of the task {lost['name']!r}{in_subgraph(namespace)}"
                self._halt.reason = GraphChanged([part])

        steps.on_call(examine)

    def _check_subgraph(
        self, steps: GraphSteps, namespace: str, saved: CheckpointTuple | None, read: ReadStep
    ) -> None:
        own, caller = self._subgraphs[namespace], _caller_of(namespace)
        earlier = self._of_other_code(saved, steps)
        if earlier and _is_same(earlier, own):
            return
        others: list[SubgraphMark | None] = []
        if earlier:
            self._displaced.setdefault(caller, []).append(earlier)
            others = [self._of_other_code(step, steps) for step in _subgraphs_of(caller, read)]
        elif not saved:
            others += self._displaced.get(caller, ())
        # The subgraph has moved, or would continue the work of another subgraph.
        lost = next((each for each in others if each and _is_same(each, own)), None)
        if earlier and _is_unrelated(earlier, own):
            lost = earlier
        if lost:
            part = f"the earlier call{in_subgraph(caller)}, with the nodes {lost['nodes']}"
            self._halt.stop_graph(GraphChanged([part]))

    def _of_other_code(
        self, saved: CheckpointTuple | PendingStep | None, steps: GraphSteps
    ) -> SubgraphMark | None:
        """Return the mark of a checkpoint that other code has saved within the parents' step."""
        if not saved or saved.metadata.get("parents") != steps.parents:
            return None
        mark: Any = saved.checkpoint.get(MARK)
        return mark if mark and mark["code"] != self._code else None


class _SavedTasks:
    """The saved calls of ``@task`` functions in one step."""

    def __init__(self, marks: list[TaskMark]) -> None:
        self._unclaimed = {mark["id"] for mark in marks}
        self._by_position: dict[str, list[TaskMark]] = {}
        self._by_name: dict[tuple[str, str], list[TaskMark]] = {}  # and by node
        for mark in marks:
            self._by_position.setdefault(mark["position"], []).append(mark)
            self._by_name.setdefault((mark["name"], mark["node"]), []).append(mark)
        self._diverged: set[str] = set()  # the nodes that have made another call at a position

    def lost_by(self, call: TaskMark) -> TaskMark | None:
        """Return the saved call of other code that a starting call would repeat or replace."""

        def is_foreign(mark: TaskMark) -> bool:
            return mark["id"] in self._unclaimed and mark["code"] != call["code"]

        is_saved = call["id"] in self._unclaimed
        self._unclaimed.discard(call["id"])
        displaced = list(filter(is_foreign, self._by_position.get(call["position"], ())))
        if displaced:
            self._diverged.add(call["node"])
        if is_saved:
            return None
        for mark in displaced:
            is_renamed = mark["function"] == call["function"]
            if is_renamed or mark["caller"] != call["caller"] or not _is_defined(mark):
                return mark
            # The deploy may not concern this caller, whose data can have selected another task.
            log.warning("the task %r replaces a saved call of %r", call["name"], mark["name"])
        if call["node"] not in self._diverged:
            return None
        return next(filter(is_foreign, self._by_name.get((call["name"], call["node"]), ())), None)


def _mark_of(caller: Any, task: Any, code: str) -> TaskMark:
    node = task.path
    while isinstance(node[1], tuple):  # the path of a call contains the path of its caller
        node = node[1]
    function = function_of(task)
    names = _names_in(getattr(function_of(caller), "__code__", None))
    return TaskMark(
        code=code,
        id=task.id,
        name=task.name,
        function=[getattr(function, key, "") for key in ("__module__", "__qualname__")],
        node=task_path_str(node),
        position=task_path_str(task.path),
        caller=zlib.crc32(" ".join(sorted(names)).encode()),
    )


def _names_in(code: object) -> set[str]:
    """Return the names that a code object uses. Of local names, only functions count."""
    if not isinstance(code, types.CodeType):
        return set()
    inner = [each for each in code.co_consts if isinstance(each, types.CodeType)]
    functions = [each.co_name for each in inner if each.co_name.isidentifier()]
    return {*code.co_names, *code.co_freevars, *functions}.union(*map(_names_in, inner))


def _is_defined(mark: TaskMark) -> bool:
    """Report whether the module of a task still defines it under the same name."""
    module, qualified_name = mark["function"]
    exported, _, local = qualified_name.partition(LOCALS)
    found: Any = sys.modules.get(module)
    for name in exported.split("."):
        found = getattr(found, name, None)
    if not local:
        return getattr(found, "__name__", None) == mark["name"]
    path = local.replace(LOCALS, ".").split(".")
    code = getattr(inspect.unwrap(found), "__code__", None)
    for name in path:
        constants = code.co_consts if code else ()
        code = next((each for each in constants if getattr(each, "co_name", "") == name), None)
    return code is not None and path[-1] == mark["name"]


def _is_same(a: SubgraphMark, b: SubgraphMark) -> bool:
    return (a["name"], a["nodes"]) == (b["name"], b["nodes"])


def _is_unrelated(a: SubgraphMark, b: SubgraphMark) -> bool:
    """Report whether two subgraphs have different names of their own, or share no node."""
    names = {a["name"], b["name"]} - {UNNAMED}
    return len(names) > 1 or set(a["nodes"]).isdisjoint(b["nodes"])


def _caller_of(namespace: str) -> str:
    """Return a subgraph's namespace without the number that counts the calls of its caller."""
    caller, _, last = namespace.rpartition("|")
    return caller if last.isdigit() else namespace


def _subgraphs_of(caller: str, read: ReadStep) -> Iterator[PendingStep | None]:
    """Return the newest steps of the subgraphs that a task has called."""
    later = (read(f"{caller}|{number}") for number in itertools.count(1))
    return itertools.chain([read(caller)], itertools.takewhile(bool, later))
