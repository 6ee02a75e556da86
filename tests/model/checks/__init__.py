# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The deploy check: its verdict on each run must equal what a worker with the same code then does.

A plan is one of ``runs`` that ends before its first deploy. With ``bug``, the new code raises an
error before that operation. With ``enclosed``, the whole body of each workflow is one step, like
the turn of a chat.
"""

from __future__ import annotations

import itertools
import random
import re

from model import runs
from model.checks.director import play
from model.plans import Plan
from model.runs import programs

__all__ = ["OPTIONAL", "generate", "play", "sources"]

OPTIONAL = runs.OPTIONAL | {"bug", "enclosed"}
EVENTS = ("start", "feed", "release", "send", "answer", "advance", "retry")
CHECKER = """\
import json
import pathlib

from hawserdb import Hawser
from hawserdb.durable._commands import check

pathlib.Path("findings.json").write_text(json.dumps(list(check.check_module("app", check.unfinished(Hawser())))))
"""  # noqa: E501
ENCLOSED = """\
import functools
import inspect

def enclosed(body):
    def blocking(run, name):
        return run.step("turn", functools.partial(body, run), name, retries=0)

    async def coroutine(run, name):
        return await blocking(run, name)

    return coroutine if inspect.iscoroutinefunction(body) else blocking

"""


def generate(rng: random.Random) -> Plan:
    edits = rng.choice(
        [{"add"}, set(programs.REPLACING_EDITS), {"remove", "swap", "move", "rename", "duration"}]
    )
    while True:
        plan = runs.generate(rng)
        ops = [
            op
            for workflow in programs.workflows_of(plan["workflows"])
            for op in programs.operations(workflow["body"])
        ]
        # These operations and hosts wait for the world outside of steps, or block other runs while
        # their calls are held.
        if any(op.get("edit") in edits for op in ops) and not any(
            "host" in op or op["kind"] in ("connect", "fork") for op in ops
        ):
            break
    before = itertools.takewhile(lambda event: event["kind"] != "deploy", plan["events"])
    plan["events"] = [event for event in before if event["kind"] in EVENTS]
    if rng.random() < 0.3:
        plan["bug"] = rng.choice(plan["workflows"][0]["body"][:3])["id"]
    if rng.random() < 0.25:
        _enclose(plan)
    return plan


def _enclose(plan: Plan) -> None:
    """Keep only steps and questions.

    A run does not leave its worker for other waits inside a step.
    """
    plan["enclosed"] = True
    for number, workflow in enumerate(plan["workflows"]):
        kept = [
            op
            for op in workflow["body"]
            if op["kind"] in ("step", "ask") and not op.keys() & {"failure", "handler"}
        ]
        workflow["body"] = [*kept, {"kind": "ask", "id": f"last{number}", "hours": 100}]


def sources(plan: Plan) -> dict[str, str]:
    files = runs.sources(plan)
    if "bug" in plan:
        files["v1/app.py"] = re.sub(rf'(?=at\("{plan["bug"]}"\))', "1 / 0; ", files["v1/app.py"])
    if plan.get("enclosed"):
        for name in ("v0/app.py", "v1/app.py"):
            files[name] = ENCLOSED + re.sub(
                r"(?m)^@durable.workflow.*", r"\g<0>\n@enclosed", files[name]
            )
    return files | {"v1/checker.py": CHECKER}
