# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The versions of a plan's program, and their source files.

Versions differ only in their schedules.
"""

from __future__ import annotations

import datetime
import zoneinfo
from dataclasses import dataclass
from typing import Any

from model.plans import Plan

UTC = datetime.UTC
HOUR = datetime.timedelta(hours=1)

# Hour 0 of a plan, by its zone: shortly before summer time begins. A test clock only moves forward,
# so it is in the far future.
BEGINNINGS = {
    "UTC": datetime.datetime(2060, 3, 22, tzinfo=UTC),
    # The clock skips 02:00 on 28 March.
    "Europe/Berlin": datetime.datetime(2060, 3, 25, tzinfo=UTC),
    # The clock skips midnight on 30 April.
    "Africa/Cairo": datetime.datetime(2060, 4, 28, tzinfo=UTC),
}

HEAD = """\
import os
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from hawserdb import durable

ZONE = ZoneInfo({zone!r})
"""
WORKFLOW = """

@durable.workflow(name="{workflow}")
def {workflow}(run, period):
    {body}
"""
TAIL = """

@durable.workflow(name="zz")
def zz(run, period):
    pass


# A worker checks its series in order, so the timer of this one shows that the worker has started.
zz.every(os.environ["HAWSER_INSTANCE"], timedelta(days=36500), since=datetime(2050, 1, 1, tzinfo=ZONE))
"""  # noqa: E501


@dataclass(frozen=True)
class Schedule:
    """An interval of ``every`` hours, or else a cron expression.

    The interval counts from the local hour ``at`` of 1 January 2060.
    """

    zone: str
    every: int = 0
    at: int = 0
    hours: str = ""
    weekdays: str = "*"

    @property
    def since(self) -> datetime.datetime:
        return datetime.datetime(2060, 1, 1, self.at, tzinfo=zoneinfo.ZoneInfo(self.zone))

    def __str__(self) -> str:
        period = (
            f"timedelta(hours={self.every})"
            if self.every
            else f'"0 {self.hours} * * {self.weekdays}"'
        )
        return f"{period}, since=datetime(2060, 1, 1, {self.at}, tzinfo=ZONE)"


Version = dict[str, Schedule]  # by the name of the series; a removed series is missing


def zone_of(plan: Plan) -> str:
    return plan.get("zone", "UTC")


def versions(plan: Plan) -> list[Version]:
    """Return the first version, and the version after each deploy and rollback."""
    newest = {
        series["name"]: Schedule(zone_of(plan), **series["schedule"]) for series in plan["series"]
    }
    found = [newest.copy()]
    for event in plan["events"]:
        if event["kind"] == "rollback":
            found.append(found[max(len(found) - 2, 0)])
        elif event["kind"] == "deploy":
            changes = [change for change in event["changes"] if change["name"] in newest]
            newest |= {
                one["name"]: Schedule(zone_of(plan), **one["schedule"])
                for one in changes
                if "schedule" in one
            }
            removed = {one["name"] for one in changes if "remove" in one}
            found.append(
                {name: schedule for name, schedule in newest.items() if name not in removed}
            )
    return found


def sources(plan: Plan) -> dict[str, str]:
    files = {
        f"v{number}/app.py": _module(plan, version, "job")
        for number, version in enumerate(versions(plan))
    }
    if any(event["kind"] == "rival" for event in plan["events"]):
        files["rival/app.py"] = _module(plan, versions(plan)[0], "rival")
    return files


def _module(plan: Plan, version: Version, program: str) -> str:
    workflows = [
        _workflow(series, version.get(series["name"]), f"{program}_{series['name']}")
        for series in plan["series"]
    ]
    return "".join([HEAD.format(zone=zone_of(plan)), *workflows, TAIL])


def _workflow(series: dict[str, Any], schedule: Schedule | None, workflow: str) -> str:
    asks = series.get("asks")
    body = (
        f'if period.timestamp() // 3600 % 7 < {asks}:\n        run.ask("Continue?")'
        if asks
        else "pass"
    )
    text = WORKFLOW.format(workflow=workflow, body=body)
    options = "".join(
        f", {option}=True" for option in ("catch_up", "skip_if_running") if series.get(option)
    )
    return text + (
        f'\n\n{workflow}.every("{series["name"]}", {schedule}{options})\n' if schedule else ""
    )
