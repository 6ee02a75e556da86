# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The programs of a plan, in their two versions.

A plan has ``workflows`` and ``events``. A workflow has an ``id``, a ``body`` of operations, and may
be ``async``. Each operation has a unique ``id`` and one of these kinds:

    step     calls the world. ``style`` selects its identity, ``home`` and ``name`` its function,
             and ``host`` its surroundings. It may run ``once``, write to the ``stream``, and end
             its first call with a ``failure``.
    sleep    waits for ``hours``, with or without a ``key``
    receive  waits for a message, for at most ``hours``
    ask      waits for a person, for at most ``hours``
    child    is a workflow itself, which the parent calls, or spawns and awaits
    gather   runs ``branches`` in parallel
    race     runs the single operations of its ``body`` until the first one ends
    pool     runs the steps of its ``body``, which share a function, ``width`` at a time: with
             gather, ``as_completed``, a task ``group`` or threads. If it is ``chained``, each
             branch first makes a call that equals those of the other branches, and passes the
             result to its step. With ``jitter``, the branches race for those calls.
             If it is ``keyed``, those calls share a key of ``run.step``.
    connect  waits for the world outside of any step
    fork     maps a decorated step over a pool of forked processes

A step or child with a ``handler`` catches its error. An ``edit`` makes version 1 differ from
version 0.
"""

from __future__ import annotations

import collections
import itertools
from collections.abc import Iterator
from typing import Any

from model.plans import Plan

Op = dict[str, Any]

# The keys that the shrinker may delete.
OPTIONAL = {
    "async",
    "style",
    "host",
    "once",
    "stream",
    "failure",
    "handler",
    "edit",
    "kept",
    "key",
    "spawn",
    "as_completed",
}
OPTIONAL |= {
    "announce",
    "uvloop",
    "field",
    "threads",
    "workers",
    "pick",
    "all",
    "hasty",
    "stop",
    "prefix",
    "short",
    "timeout",
}
OPTIONAL |= {"group", "chained", "jitter", "keyed"}

WAITS = ("sleep", "receive")
ANCHORS = ("step", "child", "ask")
ASYNC_KINDS = ("race", "connect")
BLOCKING_HOSTS = (None, "subprocess")
# After these edits, the old record must not count for the new operation.
REPLACING_EDITS = ("rekey", "argument")


def version_of(body: list[Op], version: int) -> list[Op]:
    """Return a body as the code of a version has it."""
    ops = [_edited(op, version) for op in body if op.get("edit") != ("add", "remove")[version]]
    if version:
        for index in [index for index, op in enumerate(ops[:-1]) if op.get("edit") == "swap"]:
            ops[index], ops[index + 1] = ops[index + 1], ops[index]
    return ops


def _edited(op: Op, version: int) -> Op:
    op = {
        **op,
        **{part: version_of(op[part], version) for part in ("body", "handler") if part in op},
    }
    if "branches" in op:
        op["branches"] = [version_of(branch, version) for branch in op["branches"]]
    edit = op.get("edit")
    if edit in REPLACING_EDITS:
        op["twin"] = op["id"] if version else f"{op['id']}b"
    if not version:
        return op
    if edit in REPLACING_EDITS:
        op["old_id"], op["id"] = op["id"], f"{op['id']}b"
    if edit == "rename" or (edit == "rekey" and op.get("style") == "decorated"):
        op["name"] += "_again"
    elif edit == "move":
        op["home"] += "_moved"
    elif edit == "duration":
        op["hours"] += 0.5
    elif edit == "key":
        op["key"] = "_again"
    return op


def operations(body: list[Op]) -> Iterator[Op]:
    """Yield all operations of one workflow in source order, without those of its children."""
    for op in body:
        yield op
        for inner in [
            *op.get("branches", ()),
            op.get("handler", ()),
            () if op["kind"] == "child" else op.get("body", ()),
        ]:
            yield from operations(list(inner))


def key_of(sleep: Op) -> str:
    """Return the key of a sleep, or an empty string."""
    suffix = sleep.get("key")
    return sleep["id"] + ("" if suffix is True else suffix) if suffix else ""


def steps_of(pool: Op, item: Op) -> list[Op]:
    """Return the steps of one branch of a pool."""
    step = {**pool, **item, "kind": "step", "pool": pool}
    if not pool.get("chained"):
        return [step]
    key = {
        "kind": "step",
        "id": f"{item['id']}key",
        "home": "keys",
        "name": f"{pool['id']}_key",
        "is_key": True,
    }
    return [key if pool.get("keyed") else key | {"style": "decorated"}, step]


def workflows_of(roots: list[Op]) -> Iterator[Op]:
    """Yield workflows and all their children, children first."""
    for workflow in roots:
        yield from workflows_of(
            [op for op in operations(workflow["body"]) if op["kind"] == "child"]
        )
        yield workflow


def edits_of(workflow: Op) -> list[Op]:
    return [op for op in operations(workflow["body"]) if "edit" in op]


def can_fail(op: Op) -> bool:
    """Report whether an operation can raise an error, before its own handler."""
    if op["kind"] == "child":
        return any(can_fail(inner) and "handler" not in inner for inner in operations(op["body"]))
    return op.get("failure") == "final"


def is_sound(plan: Plan) -> bool:
    """Report whether a plan can be rendered, and must give the reference's results exactly.

    The replay rules determine those results.
    """
    if _may_look_moved(
        [op for each in workflows_of(plan["workflows"]) for op in operations(each["body"])]
    ):
        return False
    return all(
        _is_well_formed(each) and _is_unambiguous(each, rolls_back(plan))
        for each in workflows_of(plan["workflows"])
    )


def rolls_back(plan: Plan) -> bool:
    """Report whether version 0 may execute a run after version 1."""
    deploys = [event for event in plan["events"] if event["kind"] == "deploy"]
    return len(deploys) > 1 or any("stop" not in event for event in deploys)


def _is_well_formed(workflow: Op) -> bool:
    ops = list(operations(workflow["body"]))
    if not workflow.get("async"):
        parallel = [
            inner for op in ops for branch in op.get("branches", ()) for inner in operations(branch)
        ]
        if any(op["kind"] in ASYNC_KINDS or op.get("host") not in BLOCKING_HOSTS for op in ops):
            return False
        if any(
            op["kind"] in ("receive", "ask") or (op["kind"] == "sleep" and "key" not in op)
            for op in parallel
        ):
            return False  # a thread of a pool has no previous step by which to identify a wait
    for op in ops:
        branches = [list(operations(branch)) for branch in op.get("branches", ())]
        if any(
            can_fail(inner) and "handler" not in inner for branch in branches for inner in branch
        ):
            return False  # what the other branches do after the error depends on timing
        if sum(any(inner["kind"] == "receive" for inner in branch) for branch in branches) > 1:
            return False  # either branch may get a message
        if op.get("edit") == "key" and "key" not in op:
            return False
        if op["kind"] in ("race", "pool") and len(op["body"]) < 2:
            return False
        if (
            op.get("edit") in ("rename", "rekey", "move")
            and op.get("style") not in _EDITABLE_STYLES[op["edit"]]
        ):
            return False
    return True


_EDITABLE_STYLES = {
    "rename": (None, "named"),
    "rekey": (None, "decorated"),
    "move": (None, "named", "decorated"),
}


def _is_unambiguous(workflow: Op, rolls_back: bool) -> bool:
    """Report whether no edit looks like another, such as an added wait and a changed duration."""
    ops = list(operations(workflow["body"]))
    for body in [workflow["body"], *(branch for op in ops for branch in op.get("branches", ()))]:
        old, new = version_of(body, 0), version_of(body, 1)
        if _moves_wait_back(old, new) or (rolls_back and _moves_wait_back(new, old)):
            return False
    segments: list[list[Op]] = [[]]  # the operations between two anchors that no edit touches
    for previous, op in zip([{}, *workflow["body"]], workflow["body"], strict=False):
        if (
            op["kind"] in ANCHORS
            and not op.keys() & {"edit", "handler"}
            and previous.get("edit") != "swap"
        ):
            segments.append([])
        else:
            segments[-1] += operations([op])
    for segment in segments:
        waits = collections.Counter(op["kind"] for op in segment if _needs_its_place(op))
        edited = [op for op in segment if "edit" in op]
        if edited and max(waits.values(), default=0) > 1:
            return False
    return True


def _needs_its_place(op: Op) -> bool:
    """Report whether an operation is a wait that no key identifies in both versions."""
    return op["kind"] in WAITS and ("key" not in op or op.get("edit") == "key")


def _moves_wait_back(old: list[Op], new: list[Op]) -> bool:
    """Report whether a wait without a key moves behind an anchor.

    That looks like a removed wait, followed by another one.
    """
    positions = {op["id"]: position for position, op in enumerate(new)}
    return any(
        second["kind"] in ANCHORS
        and positions[first["id"]] > positions[second["id"]]
        and any(_needs_its_place(op) for op in operations([first]))
        for first, second in itertools.combinations([op for op in old if op["id"] in positions], 2)
    )


def _may_look_moved(ops: list[Op]) -> bool:
    """Report whether a function vanishes while another one with its name appears.

    That looks like a move.
    """
    changes = collections.defaultdict(dict)  # by name, the edit of each function
    for op in ops:
        if op.get("edit") in ("add", "remove", "move", "rekey", "rename"):
            for inner in operations([op]) if op["edit"] in ("add", "remove") else [op]:
                if "name" in inner:
                    changes[inner["name"]][inner["id"]] = op["edit"]
    return any(
        len(edits) > 1 and set(edits.values()) not in ({"add"}, {"remove"})
        for edits in changes.values()
    )
