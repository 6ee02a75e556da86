# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Renders the programs of a plan as source modules, in one folder for each version."""

from __future__ import annotations

import collections
import json
import re

from model.plans import Plan
from model.runs import programs
from model.runs.programs import Op

# Each name that a module may use, with the statement that imports it.
IMPORTS = {
    "asyncio": "import asyncio",
    "dataclasses": "import dataclasses",
    "ThreadPoolExecutor": "from concurrent.futures import ThreadPoolExecutor",
    "timedelta": "from datetime import timedelta",
    "uvloop": "import uvloop",
    "durable": "from hawserdb import durable",
    "hosts": "from model.runs import hosts",
    "Declined": "from model.runs.probe import Declined",
    "Probe": "from model.runs.probe import Probe",
}
SERVICE = """\
class Service:
    def __init__(self, op):
        self.op = op

    @durable.step(pause=0.02)
    def check(self, at, order):
        return hosts.call(at, self.op)

    @durable.step(pause=0.02)
    async def acheck(self, at, order):
        return await hosts.client(at, self.op)"""


def sources(plan: Plan) -> dict[str, str]:
    return {
        f"v{version}/{name}.py": text
        for version in (0, 1)
        for name, text in Renderer(plan, version).modules().items()
    }


def _with_imports(text: str) -> str:
    lines = [line for name, line in IMPORTS.items() if re.search(rf"\b{name}[.( ]", text)]
    return "\n".join([*lines, text if text.startswith("import") else f"\n{text}", ""])


def _indent(lines: list[str]) -> list[str]:
    return [f"    {line}" for line in lines or ["pass"]]


class Renderer:
    def __init__(self, plan: Plan, version: int) -> None:
        self.plan, self.version = plan, version
        # The definitions in each module.
        self.homes: dict[str, list[str]] = collections.defaultdict(list)
        self.is_async = False  # of the workflow that is being rendered

    def modules(self) -> dict[str, str]:
        fields = [
            "item: str",
            *(['currency: str = "EUR"'] if self.version and self.plan.get("field") else []),
        ]
        app = (
            ["asyncio.set_event_loop_policy(uvloop.EventLoopPolicy())"]
            if self.plan.get("uvloop")
            else []
        )
        app.append("\n".join(["@dataclasses.dataclass", "class Order:", *_indent(fields)]))
        # A child that is no longer called may still have runs.
        for workflow in programs.workflows_of(self.plan["workflows"]):
            app.append(self.workflow(workflow))
            for op in programs.operations(workflow["body"]):
                if op.get("kept") and op.get("edit") == ("add", "remove")[self.version]:
                    self.define(op)  # this version has the function, and does not call it
        app.insert(0, "\n".join(f"import {home}" for home in sorted(self.homes)))
        modules = {"app": app} | {home: sorted(set(texts)) for home, texts in self.homes.items()}
        return {name: _with_imports("\n\n".join(texts)) for name, texts in modules.items()}

    @property
    def wait(self) -> str:
        return "await " if self.is_async else ""

    @property
    def definition(self) -> str:
        return "async def" if self.is_async else "def"

    def workflow(self, workflow: Op) -> str:
        self.is_async = bool(workflow.get("async"))
        options = ", stream_questions=True" if self.plan.get("announce") else ""
        body = [
            'at, order = Probe(run, name), Order("rope")',
            *self.body(programs.version_of(workflow["body"], self.version)),
            "return at.result()",
        ]
        return "\n".join(
            [
                f"@durable.workflow(name={json.dumps(workflow['id'])}{options})",
                f"{self.definition} {workflow['id']}(run, name):",
                *_indent(body),
            ]
        )

    def body(self, ops: list[Op]) -> list[str]:
        return [line for op in ops for line in self.statement(op)]

    def statement(self, op: Op) -> list[str]:
        lines = getattr(self, f"render_{op['kind']}")(op)
        if not programs.can_fail(op):
            return lines
        handler = [
            f'at.failed("{op["id"]}", error)',
            *(self.body(op["handler"]) if "handler" in op else ["raise"]),
        ]
        caught = "durable.RunFailed" if op["kind"] == "child" else "Declined"
        return ["try:", *_indent(lines), f"except {caught} as error:", *_indent(handler)]

    def report(self, op: Op, expression: str) -> list[str]:
        return [f'at("{op["id"]}").saw({self.wait}{expression})']

    def define(self, op: Op) -> None:
        """Add the function of a step or a pool to its module."""
        style, is_pool = op.get("style"), op["kind"] == "pool"
        if style == "object" and not is_pool:
            self.homes["services"].append(SERVICE)
            return
        is_coroutine = self.is_async and bool(style or op.get("host"))
        host = op.get("host") or ("client" if is_coroutine else "call")
        host = (
            f"await hosts.{host}"
            if is_coroutine
            else f"hosts.{host.replace('subprocess', 'call_after_subprocess')}"
        )
        arguments = ("item" if is_pool else f'"{op["id"]}"') + (
            ", stream=True" if op.get("stream") else ""
        )
        options = (
            [f'name="{op.get("old_id", op["id"])}"'] if style == "named" else []
        ) + self.options(op)
        lines = (
            [f"@durable.step({', '.join(options)})" if options else "@durable.step"]
            if style
            else []
        )
        lines.append(
            f"{'async ' * is_coroutine}def {op['name']}(at, "
            f"{'item, key=None' if is_pool else 'order'}):"
        )
        self.homes[op["home"]].append("\n".join([*lines, f"    return {host}(at, {arguments})"]))

    def options(self, op: Op) -> list[str]:
        return ["once=True"] * bool(op.get("once")) + ["pause=0.02"] * (
            op.get("failure") == "transient"
        )

    def call(self, op: Op, key: str, argument: str) -> str:
        self.define(op)
        if op.get("style") == "object" and op["kind"] == "step":
            return (
                f'services.Service("{op["id"]}").{"acheck" if self.is_async else "check"}(at, '
                f"{argument})"
            )
        if op.get("style"):
            return f"{op['home']}.{op['name']}(at, {argument})"
        arguments = [key, f"{op['home']}.{op['name']}", "at", argument, *self.options(op)]
        return f"run.step({', '.join(arguments)})"

    def render_step(self, op: Op) -> list[str]:
        has_new_argument = self.version and op.get("edit") == "argument"
        key = op["old_id"] if has_new_argument else op["id"]
        return self.report(
            op, self.call(op, f'"{key}"', 'Order("chain")' if has_new_argument else "order")
        )

    def render_sleep(self, op: Op) -> list[str]:
        key = f', key="{programs.key_of(op)}"' if op.get("key") else ""
        return self.report(op, f"run.sleep(timedelta(hours={op['hours']}){key})")

    def render_receive(self, op: Op) -> list[str]:
        return self.report(op, f"run.receive(timeout=timedelta(hours={op['hours']}))")

    def render_ask(self, op: Op) -> list[str]:
        data = f', data="{op["id"]}"' if self.plan.get("announce") else ""
        return self.report(
            op, f'run.ask("{op["id"]}?", timeout=timedelta(hours={op["hours"]}){data})'
        )

    def render_child(self, op: Op) -> list[str]:
        arguments = f'{op["id"]}, f"{{name}}/{op["id"]}"'
        return self.report(
            op,
            f"({self.wait}run.spawn({arguments})).result()"
            if op.get("spawn")
            else f"run.call({arguments})",
        )

    def render_connect(self, op: Op) -> list[str]:
        return self.report(op, f'hosts.connect(at, "{op["id"]}")')

    def render_fork(self, op: Op) -> list[str]:
        return [f'at("{op["id"]}").saw(hosts.map_in_forks())']

    def branches(self, bodies: dict[str, list[Op]]) -> list[str]:
        return [
            line
            for name, body in bodies.items()
            for line in [f"{self.definition} {name}():", *_indent(self.body(body))]
        ]

    def render_gather(self, op: Op) -> list[str]:
        bodies = {f"{op['id']}_{number}": branch for number, branch in enumerate(op["branches"])}
        if self.is_async:
            return [
                *self.branches(bodies),
                f"await asyncio.gather({', '.join(f'{name}()' for name in bodies)})",
            ]
        return [
            *self.branches(bodies),
            "with ThreadPoolExecutor(3) as pool:",
            f"    list(pool.map(hosts.run, [{', '.join(bodies)}]))",
        ]

    def render_race(self, op: Op) -> list[str]:
        bodies = {member["id"]: [member] for member in op["body"]}
        return self.branches(bodies) + self.report(op, f"hosts.first({', '.join(bodies)})")

    def branch_of_pool(self, op: Op) -> list[str]:
        lines = (
            [f"{self.wait}hosts.{'yield_randomly' if self.is_async else 'sleep_randomly'}()"]
            if op.get("jitter")
            else []
        )
        if not op.get("chained"):
            return [*lines, f"at(item).saw({self.wait}{self.call(op, 'item', 'item')})"]
        function, host = f"{op['id']}_key", "await hosts.client" if self.is_async else "hosts.call"
        definition = f"{self.definition} {function}():\n    return {host}(*hosts.operation.get())"
        self.homes["keys"].append(definition if op.get("keyed") else f"@durable.step\n{definition}")
        call = (
            f'run.step("{function}", keys.{function})' if op.get("keyed") else f"keys.{function}()"
        )
        return [
            *lines,
            'hosts.operation.set((at, f"{item}key"))',
            f'at(f"{{item}}key").saw(key := {self.wait}{call})',
            f"at(item).saw({self.wait}{self.call(op, 'item', 'item, key')})",
        ]

    def render_pool(self, op: Op) -> list[str]:
        name, items, branch = op["id"], [item["id"] for item in op["body"]], self.branch_of_pool(op)
        if not self.is_async:
            return [
                f"def {name}(item):",
                *_indent(branch),
                f"with ThreadPoolExecutor({op['width']}) as pool:",
                f"    list(pool.map({name}, {items}))",
            ]
        lines = [f"{name}_slots = asyncio.Semaphore({op['width']})", f"async def {name}(item):"]
        lines += _indent([f"async with {name}_slots:", *_indent(branch)])
        if op.get("as_completed"):
            return [
                *lines,
                f"for done in asyncio.as_completed(hosts.coroutines({name}, {items})):",
                "    await done",
            ]
        if op.get("group"):
            return [
                *lines,
                "async with asyncio.TaskGroup() as group:",
                f"    [group.create_task({name}(item)) for item in {items}]",
            ]
        return [*lines, f"await asyncio.gather(*map({name}, {items}))"]
