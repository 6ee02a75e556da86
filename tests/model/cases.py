# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Cases: failing plans as text files that a person can read and the model test can play again.

A case begins with the failure and its trace. Each further section begins with a line
``-- NAME --``. The sections are the sources and the plan, and only the plan is read back.
"""

from __future__ import annotations

import json
import pathlib
from typing import Any

from model import plans
from model.plans import Plan
from model.player import Result

PLAN = "-- plan.json --"
WIDTH = 120


def render(result: Result) -> str:
    """Return the text of a case."""
    lines = [f"{result.check}: {result.message}", ""]
    lines += [f"  {line}" for line in result.trace]
    shown: set[str] = set()
    for name, text in plans.subject(result.plan["subject"]).sources(result.plan).items():
        if text not in shown:  # a file that a deploy leaves unchanged appears once
            lines += ["", f"-- {name} --", text.strip()]
        shown.add(text)
    return "\n".join([*lines, "", PLAN, _dump(result.plan, 0), ""])


def read(path: pathlib.Path) -> Plan:
    """Return the plan of a case."""
    _, found, text = path.read_text(encoding="utf-8-sig").rpartition(PLAN)
    try:
        plan = json.loads(text) if found else None
    except json.JSONDecodeError as error:
        raise ValueError(f"{path}: the plan is not JSON: {error}") from None
    if not isinstance(plan, dict) or plan.get("subject") not in plans.SUBJECTS:
        raise ValueError(
            f"{path} is not a case: it must end with the line {PLAN!r} and a plan "
            "that names its subject"
        )
    return plan


def saved(subject: str) -> list[pathlib.Path]:
    """Return the committed cases of a subject."""
    return sorted((pathlib.Path(__file__).parent / subject / "cases").glob("*.txt"))


def _dump(value: Any, indent: int) -> str:
    """Return JSON in which each value that fits stays on one line."""
    if len(line := json.dumps(value)) + indent <= WIDTH or not isinstance(value, (dict, list)):
        return line
    if isinstance(value, dict):
        brackets, items = (
            "{}",
            [f"{json.dumps(key)}: {_dump(item, indent + 2)}" for key, item in value.items()],
        )
    else:
        brackets, items = "[]", [_dump(item, indent + 2) for item in value]
    body = ",\n".join(" " * (indent + 2) + item for item in items)
    return f"{brackets[0]}\n{body}\n{' ' * indent}{brackets[1]}"
