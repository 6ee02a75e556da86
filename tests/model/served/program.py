# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The builds of a plan: the fields and steps of each deploy, in a language-neutral form."""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass
from typing import Any

from model.plans import Invalid, Plan

Op = dict[str, Any]

PREFIX = "team"
WOKE, IDLE = "woke", "idle"  # the step for a wake time, and a step without operations
GRACE = 1  # seconds that a stopped worker gives its steps

# The state types of the Go worker: these fields, and the result of each further edit. See
# worker/states.go.
GO_FIELDS = [
    {"name": "count", "type": "number"},
    {"name": "status", "type": "enum"},
    {"name": "name", "type": "text", "in": "profile"},
    {"name": "tags", "type": "list"},
]
GO_EDITS = [
    {"kind": "add", "name": "note", "type": "text"},
    {"kind": "extend", "field": "status"},
    {"kind": "add", "name": "visits", "type": "number", "in": "profile"},
    {"kind": "reorder"},
    {"kind": "rename", "field": "count"},
    {"kind": "move", "field": "tags", "to": "profile"},
    {"kind": "remove", "field": "note"},
]


@dataclass(frozen=True)
class Field:
    """A field of the state.

    Plans refer to it by ``id``, its first name. ``record`` is the dotted path of its record.
    """

    id: str
    name: str
    type: str
    record: str
    size: int  # the number of an enum's values

    @classmethod
    def of(cls, found: Op) -> Field:
        return cls(
            found["name"], found["name"], found["type"], found.get("in", ""), found.get("size", 2)
        )

    @property
    def path(self) -> str:
        return f"{self.record}.{self.name}".lstrip(".")

    @property
    def values(self) -> list[str]:
        """The values of an enum. The first is the default, and steps set the last."""
        return [f"v{number}" for number in range(self.size)]


@dataclass(frozen=True)
class Build:
    """One version of the program.

    ``migrations`` maps each older schema to its moves; a move to "" drops a field.
    """

    number: int
    fields: list[Field]
    steps: dict[str, list[Op]]
    schema: str
    migrations: dict[str, list[tuple[str, str]]]


def edited(fields: list[Field], edit: Op) -> list[Field]:
    """Return the fields after an edit. An edit of a missing field changes nothing."""

    def change(field: Field) -> Field:
        if edit["kind"] == "rename":
            return dataclasses.replace(field, name=f"{field.name}_new")
        if edit["kind"] == "move":
            return dataclasses.replace(field, record=edit["to"])
        return dataclasses.replace(field, size=field.size + 1)

    if edit["kind"] == "add":
        return [*fields, Field.of(edit)]
    if edit["kind"] == "reorder":
        return fields[::-1]
    if edit["kind"] == "remove":
        return [field for field in fields if field.id != edit["field"]]
    return [change(field) if field.id == edit["field"] else field for field in fields]


def go_states() -> list[list[Field]]:
    """Return the fields of each state type of the Go worker."""
    states = [[Field.of(field) for field in GO_FIELDS]]
    for edit in GO_EDITS:
        states.append(edited(states[-1], edit))
    return states


def go_state(fields: list[Field]) -> int:
    """Return the number of the Go worker's type with these fields."""
    shapes = [
        [dataclasses.replace(field, id="") for field in state] for state in (fields, *go_states())
    ]
    if shapes[0] not in shapes[1:]:
        raise Invalid("the Go worker has no type with these fields")
    return shapes[1:].index(shapes[0])


def builds(plan: Plan) -> list[Build]:
    """Return the first build, and one build for each deploy."""
    states = [[Field.of(field) for field in plan["fields"]]]
    for event in plan["events"]:
        if event["kind"] == "deploy":
            states.append(states[-1])
            for edit in event["edits"]:
                states[-1] = edited(states[-1], edit)
    schemas = [f"state/{number}" if plan.get("schema") else "" for number in range(len(states))]
    return [
        Build(
            n,
            fields,
            _steps(plan, fields),
            schemas[n],
            {schemas[k]: _moves(states[k], fields) for k in range(n) if schemas[k]},
        )
        for n, fields in enumerate(states)
    ]


def agents(plan: Plan) -> list[str]:
    return [agent["name"] for agent in plan["agents"]]


def asked(plan: Plan) -> set[str]:
    """Return the agents that steps ask.

    They exist from the start and never finish, so each question gets an answer.
    """
    return {op["to"] for step in plan["steps"] for op in step["ops"] if op["kind"] == "ask"}


def slots(plan: Plan) -> int:
    return int(plan.get("slots", 8))


def ttl(plan: Plan) -> int:
    """Return the seconds that a claim outlives its worker."""
    return (
        1
        if any(event["kind"] in ("kill", "pause", "pause_node") for event in plan["events"])
        else 3
    )


def records(fields: list[Field]) -> dict[str, dict[str, Field | str]]:
    """Return the members of each record by name, inner records first.

    A member is a field or the path of a record.
    """
    members: dict[str, dict[str, Field | str]] = {"": {}}
    for field in fields:
        outer = ""
        for name in field.record.split(".") if field.record else ():
            path = f"{outer}.{name}".lstrip(".")
            members[outer][name], outer = path, path
            members.setdefault(path, {})
        members[outer][field.name] = field
    return dict(sorted(members.items(), key=lambda item: -len(item[0])))


def _moves(old: list[Field], new: list[Field]) -> list[tuple[str, str]]:
    paths = {field.id: field.path for field in new}
    return [
        (field.path, paths.get(field.id, "")) for field in old if paths.get(field.id) != field.path
    ]


def _steps(plan: Plan, fields: list[Field]) -> dict[str, list[Op]]:
    """Resolve the operations of each step. An operation with ``only`` applies to those agents.

    Every plan ends: a step causes only later steps, and an agent asks only agents with later names.
    """
    steps: dict[str, list[Op]] = {WOKE: []}
    names, everyone = [step["name"] for step in plan["steps"]], agents(plan)
    for position, step in enumerate(plan["steps"]):
        ops = steps[step["name"]] = []
        for index, given in enumerate(step["ops"]):
            op = {**given, "index": index}
            if "step" in op and op["step"] not in names[position + 1 :]:
                op["step"] = IDLE
            if op["kind"] == "ask":
                op["only"] = [name for name in everyone if name < op["to"]]
            if op["kind"] == "finish":
                op["only"] = [name for name in op["agents"] if name not in asked(plan)]
            if op["kind"] == "set":
                chosen = [field for field in fields if field.id in op["fields"]]
                ops += [
                    {
                        "kind": "set",
                        "path": field.path,
                        "type": field.type,
                        "value": field.values[-1],
                    }
                    for field in chosen
                ]
            elif op.get("only") != [] and ("to" not in op or op["to"] in everyone):
                ops.append(op)
    return {**steps, IDLE: []}
