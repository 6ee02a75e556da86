# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Renders the builds of a plan: as Python and JavaScript modules, and as data for the Go worker."""

from __future__ import annotations

import json

from model.plans import Plan
from model.served import program, python, typescript
from model.served.program import Build


def sources(plan: Plan) -> dict[str, str]:
    """Return the files of all builds, by path."""
    render = {"python": python.render, "typescript": typescript.render, "go": _render_go}[
        plan["language"]
    ]
    return {
        f"v{build.number}/{name}": text
        for build in program.builds(plan)
        for name, text in render(plan, build).items()
    }


def _render_go(plan: Plan, build: Build) -> dict[str, str]:
    settings = {
        "prefix": program.PREFIX,
        "state": program.go_state(build.fields),
        "slots": program.slots(plan),
        "ttl": program.ttl(plan),
        "grace": program.GRACE,
        "schema": build.schema,
        "migrations": build.migrations,
    }
    steps = ",\n".join(
        f"  {json.dumps(name)}: {json.dumps(ops)}" for name, ops in build.steps.items()
    )
    return {"program.json": f'{json.dumps(settings)[:-1]}, "steps": {{\n{steps}\n}}}}\n'}
