# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The versions of a plan's program, and their source files.

Versions differ only in their limits.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from model.plans import Invalid, Plan

HOUR = 3600

HEAD = """\
from hawserdb import durable
from model import clients


class Rejected(Exception):
    transient = False


def check(outcome):
    if outcome != "ok":
        raise Rejected if outcome == "fatal" else ConnectionError


def call(id, name, step):
    check(clients.send({"run": id, "name": name, "step": step}))


async def call_async(id, name, step):
    check(await clients.POOL.send({"run": id, "name": name, "step": step}))
"""
SCRIPT = """\
import sys

import app

workflow, id, tenant, name, ttl = sys.argv[1:]
getattr(app, workflow).run(id, tenant, name, ttl=float(ttl))
"""


@dataclass(frozen=True)
class Limit:
    """The definition of a limit. Without ``concurrency`` and ``hours`` it limits nothing."""

    concurrency: int | None = None
    hours: int | None = None
    keyed: bool = False
    shared: str = ""

    @classmethod
    def of(cls, options: dict[str, Any]) -> Limit:
        return cls(**options) if options.keys() & {"concurrency", "hours"} else cls()

    def __str__(self) -> str:
        options = [str(self.concurrency)] if self.concurrency else []
        if self.hours is not None:
            options.append(f"rate=1, per={self.hours} * {HOUR}" if self.hours else "rate=1000")
        options += ["key=lambda tenant: tenant"] if self.keyed else []
        options += [f'name="{self.shared}"'] if self.shared else []
        return f"durable.Limit({', '.join(options)})" if options else "None"


Version = dict[str, Limit]  # by the id of the limit


def versions(plan: Plan) -> list[Version]:
    """Return the first version, and one for each deploy or rollback.

    A rollback repeats the version before the last.
    """
    found = [{id_: Limit.of(options) for id_, options in plan["limits"].items()}]
    for event in plan["events"]:
        if event["kind"] == "deploy":
            found.append(found[-1] | {event["limit"]: Limit.of(event.get("to", {}))})
        elif event["kind"] == "rollback":
            found.append(found[-2:][0])
    return found


def sources(plan: Plan) -> dict[str, str]:
    names = {workflow["name"] for workflow in plan["workflows"]}
    parts = [part for workflow in plan["workflows"] for part in workflow["body"]] + plan["events"]
    if not names or any(part["workflow"] not in names for part in parts if "workflow" in part):
        raise Invalid
    has_scripts, files = any(event["kind"] == "script" for event in plan["events"]), {}
    for number, version in enumerate(versions(plan)):
        functions = [
            _function(workflow, version[workflow["limit"]]) for workflow in plan["workflows"]
        ]
        files[f"v{number}/app.py"] = "\n\n".join([HEAD, *functions])
        files |= {f"v{number}/script.py": SCRIPT} if has_scripts else {}
    return files


def _function(workflow: dict[str, Any], limit: Limit) -> str:
    name, wait = workflow["name"], "await " if "style" in workflow else ""
    function = "call_async" if workflow.get("style") == "coroutine" else "call"
    pause = HOUR if workflow.get("backoff") else 0

    def step(number: int) -> str:
        return (
            f'{wait}run.step("step {number}", {function}, run.id, name, {number}, retries=100, '
            f"pause={pause})"
        )

    lines = [step(0)]
    for number, operation in enumerate(workflow["body"], 1):
        if operation["kind"] == "sleep":
            lines.append(f"{wait}run.sleep({HOUR})")
        elif operation["kind"] == "ask":
            lines.append(f'{wait}run.ask("Continue with step {number}?")')
        elif operation["kind"] == "children":
            spawn = f'{wait}run.spawn({operation["workflow"]}, tenant, f"{{name}}.{number}.{{i}}")'
            lines.append(f"children = [{spawn} for i in range({operation.get('count', 1)})]")
            lines += [
                f'clients.send({{"name": name, "spawned": {number}}})',
                "for child in children:",
                f"    {wait}child.result()",
            ]
        lines.append(step(number))
    head = (
        f'@durable.workflow(name="{name}", limit={limit})\n'
        f"{'async ' if wait else ''}def {name}(run, tenant, name):\n"
    )
    return head + "".join(f"    {line}\n" for line in lines)
