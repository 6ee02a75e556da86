# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates plans: a few series, and the events of about a week."""

from __future__ import annotations

import random
from typing import Any

from model.plans import Plan

OPTIONAL = frozenset(
    {
        "zone",
        "catch_up",
        "skip_if_running",
        "asks",
        "weekdays",
        "at",
        "kill",
        "rolling",
        "downtime",
        "pick",
    }
)

FEATURES = {
    "edit": 0.7,
    "remove": 0.4,
    "rollback": 0.3,
    "ask": 0.6,
    "crash": 0.2,
    "twin": 0.15,
    "restore": 0.2,
    "rival": 0.15,
}
SERIES = 4  # in one worker, because starting a process costs more than its series do


def generate(rng: random.Random) -> Plan:
    features = {name for name, probability in FEATURES.items() if rng.random() < probability}
    series = [_series(rng, f"s{number}", features) for number in range(SERIES)]
    weights = {"advance": 3, "restart": 1.5}
    weights |= {"deploy": 3} if features & {"edit", "remove"} else {}
    weights |= {"answer": 2, "cancel": 0.7} if "ask" in features else {}
    weights |= dict.fromkeys(features & {"rollback", "crash", "twin"}, 1)
    kinds = [
        "advance",
        *rng.choices(
            sorted(weights), [weights[kind] for kind in sorted(weights)], k=rng.randint(4, 8)
        ),
    ]
    if "restore" in features:
        position = rng.randrange(1, len(kinds))
        kinds.insert(rng.randint(position + 1, len(kinds)), "restore")
        kinds.insert(position, "backup")
    kinds += ["advance", *(["rival"] if "rival" in features else [])]
    plan = {"series": series, "events": [_event(rng, kind, series, features) for kind in kinds]}
    return plan | (
        {"zone": rng.choice(["Europe/Berlin", "Africa/Cairo"])} if rng.random() < 0.6 else {}
    )


def _series(rng: random.Random, name: str, features: set[str]) -> dict[str, Any]:
    series: dict[str, Any] = {"name": name, "schedule": _schedule(rng)}
    series |= {option: True for option in ("catch_up", "skip_if_running") if rng.random() < 0.55}
    return series | (
        {"asks": rng.choice([1, 2, 5])} if "ask" in features and rng.random() < 0.7 else {}
    )


def _schedule(rng: random.Random) -> dict[str, Any]:
    """Return an interval or a cron expression.

    Fixed times avoid the hours in which a plan's zone changes its clock.
    """
    if rng.random() < 0.4:
        return {"every": rng.choice([8, 12, 24, 24, 36, 48]), "at": rng.choice([6, 9, 18])}
    hours = rng.choice(["9", "9", "6", "9,18", "*/12", "*/6"])
    is_daily = hours != "*/6" and rng.random() < 0.4
    return {"hours": hours} | (
        {}
        if is_daily
        else {"weekdays": ",".join(map(str, sorted(rng.sample(range(7), rng.randint(1, 4)))))}
    )


def _event(
    rng: random.Random, kind: str, series: list[dict[str, Any]], features: set[str]
) -> dict[str, Any]:
    event: dict[str, Any] = {"kind": kind}
    if kind == "advance":
        event["hours"] = rng.choice([5, 14, 24, 30, 50])
    if kind in ("answer", "cancel"):
        event["pick"] = rng.randrange(8)
    if kind in ("restart", "deploy", "rollback"):
        if kind == "restart" or rng.random() < 0.35:
            event["downtime"] = rng.choice([7, 26, 50, 75])
        elif rng.random() < 0.3:
            event["rolling"] = True
        event |= {"kill": True} if rng.random() < 0.2 else {}
    if kind == "deploy":
        changes = [_change(rng, one["name"], features) for one in series]
        event["changes"] = [change for change in changes if change]
    return event


def _change(rng: random.Random, name: str, features: set[str]) -> dict[str, Any] | None:
    """Return an edit, a removal or nothing.

    A deploy also adds again each removed series that it does not remove.
    """
    if "remove" in features and rng.random() < 0.4:
        return {"name": name, "remove": True}
    if "edit" in features and rng.random() < 0.6:
        return {"name": name, "schedule": _schedule(rng)}
    return None
