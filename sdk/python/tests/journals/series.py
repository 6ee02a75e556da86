# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Records what the imported package stores for series: ``python -m journals.series FOLDER``.

A worker runs the series of DECLARATIONS from BEGIN on a node with a test clock. At DEPLOY a second
worker replaces it, and lacks the series that end. The second worker stops at END. The file
series.json then gets the declarations, and the newest version of each agent.
test_released_series.py continues those series.
"""

from __future__ import annotations

import datetime
import json
import os
import pathlib
import sys
import urllib.parse
import zoneinfo
from typing import Any, TypedDict

from hawserdb import Hawser, durable, testing
from hawserdb.testing.workflows import Kit

FILE = "series.json"
UTC = datetime.timezone.utc

# A test clock only moves forward, so the dates are in the far future. Berlin's summer time begins
# on Sunday, 28 March.
BEGIN = datetime.datetime(2060, 3, 22, 0, 30, tzinfo=UTC)  # a Monday
DEPLOY = datetime.datetime(2060, 3, 23, 12, tzinfo=UTC)
END = datetime.datetime(2060, 3, 24, 12, tzinfo=UTC)


class Declaration(TypedDict, total=False):
    """A call of ``every``, and the behaviour of its workflow."""

    period: int | str  # hours, or a cron expression
    zone: str  # since is 03:00 in this zone; UTC by default
    from_now: bool  # since is datetime.now() instead
    catch_up: bool
    skip_if_running: bool
    asks: bool  # the run of Tuesday, 23 March waits for a person
    ends: bool  # the second worker lacks the series


class Version(TypedDict):
    agent: str
    created_at: str
    state: str
    content_type: str
    labels: dict[str, str]


DECLARATIONS: dict[str, Declaration] = {
    "daily": {"period": 24},
    "daily-catch-up": {"period": 24, "catch_up": True},
    "daily-berlin": {"period": 24, "zone": "Europe/Berlin", "catch_up": True},
    "daily-from-now": {"period": 24, "from_now": True, "catch_up": True},
    "hours": {"period": 36, "catch_up": True},
    "cron": {"period": "0 9 * * MON,WED,FRI"},
    "cron-catch-up": {"period": "0 9 * * MON,WED,FRI", "catch_up": True},
    "cron-berlin": {"period": "30 2 * * *", "zone": "Europe/Berlin", "catch_up": True},
    "cron-not-yet": {"period": "0 9 * * SAT"},
    "skip": {"period": 24, "skip_if_running": True},
    "skip-active": {"period": 24, "skip_if_running": True, "asks": True},
    "skip-catch-up": {"period": "0 3 * * *", "skip_if_running": True, "catch_up": True},
    "skip-catch-up-active": {
        "period": "0 3 * * *",
        "skip_if_running": True,
        "catch_up": True,
        "asks": True,
    },
    "ended": {"period": 24, "catch_up": True, "ends": True},
    "ended-cron": {"period": "0 3 * * *", "ends": True},
}


def workflow_of(name: str, declaration: Declaration, *, has_series: bool = True) -> Any:
    """Return the workflow of a series."""

    def job(run: durable.Run, period: datetime.datetime) -> None:
        if declaration.get("asks") and period.date() == DEPLOY.date():
            run.ask("Continue?")

    workflow = durable.workflow(job, name=name)
    period = declaration["period"]
    since = datetime.datetime(
        2020, 1, 1, 3, tzinfo=zoneinfo.ZoneInfo(declaration.get("zone", "UTC"))
    )
    if has_series:
        workflow.every(
            name,
            period if isinstance(period, str) else datetime.timedelta(hours=period),
            since=datetime.datetime.now(UTC) if declaration.get("from_now") else since,
            catch_up=declaration.get("catch_up", False),
            skip_if_running=declaration.get("skip_if_running", False),
        )
    return workflow


def store(kit: Kit, versions: list[Version]) -> None:
    """Save recorded versions, each at its recorded time."""
    for version in versions:
        created_at = datetime.datetime.fromisoformat(version["created_at"])
        kit.advance(max(created_at - kit.now(), datetime.timedelta()))
        labels = (
            "=".join(urllib.parse.quote(part, safe="") for part in label)
            for label in version["labels"].items()
        )
        headers = {"Content-Type": version["content_type"], "Hawser-Label": ", ".join(labels)}
        kit.call(
            "PUT",
            f"state/{version['agent']}",
            headers=headers,
            body=version["state"].encode(),
            write=True,
        )


def newest_versions(db: Hawser) -> list[Version]:
    """Return the newest version of each agent below ``runs``, oldest first."""
    versions = [
        Version(
            agent=agent.name,
            created_at=agent.version.created_at.isoformat(timespec="microseconds"),
            state=db.agent(agent.name).load(as_=bytes).decode(),
            content_type=agent.version.content_type,
            labels=dict(agent.version.labels),
        )
        for agent in db.agents("runs")
        if agent.version
    ]
    return sorted(versions, key=lambda version: version["created_at"])


def record() -> list[Version]:
    with testing.server(test_clock=True) as node:
        os.environ["HAWSER_URL"] = node.url
        with Kit() as kit:
            kit.advance(BEGIN - kit.now())
            kit.worker(*(workflow_of(name, declared) for name, declared in DECLARATIONS.items()))
            kit.advance(DEPLOY - kit.now())
        with Kit() as kit:
            kit.worker(
                *(
                    workflow_of(name, one, has_series=not one.get("ends"))
                    for name, one in DECLARATIONS.items()
                )
            )
            kit.advance(END - kit.now())
        return newest_versions(node)


def main(target: pathlib.Path) -> None:
    if (target / FILE).exists():
        sys.exit(f"{target / FILE} exists, and a recording is never replaced")
    versions = record()
    lines = ",\n".join(map(json.dumps, versions))
    target.mkdir(exist_ok=True)
    (target / FILE).write_text(
        f'{{"declarations": {json.dumps(DECLARATIONS)},\n"versions": [\n{lines}\n]}}\n',
        encoding="utf-8",
    )
    sys.stdout.write(f"recorded {len(DECLARATIONS)} series in {len(versions)} agents\n")


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]))
