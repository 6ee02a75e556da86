# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plans, and the subjects that generate and play them."""

from __future__ import annotations

import importlib
import random
from types import ModuleType
from typing import Any

Plan = dict[str, Any]

AGED = "aged"  # the optional key of a plan whose cluster begins aged

# The packages that generate plans, each with its share of an exploration. README.md describes their
# interface.
SUBJECTS = {
    "runs": 5,
    "engine": 12,
    "replays": 2,
    "limits": 4,
    "served": 2,
    "crews": 2,
    "payments": 2,
    "wallets": 2,
    "repeats": 3,
    "graphs": 4,
    "server": 1,
    "series": 2,
    "checks": 1,
    "costs": 1,
    "agents": 2,
    "cluster": 0,
}


class Invalid(Exception):
    """A plan cannot be played, because the shrinker has removed a part that another part needs."""


def subject(name: str) -> ModuleType:
    """Return the package of a subject."""
    if name not in SUBJECTS:
        raise ValueError(f"there is no subject {name!r}; the subjects are {', '.join(SUBJECTS)}")
    return importlib.import_module(f"model.{name}")


def prepare(name: str) -> None:
    """Build or import everything that the plans of a subject share."""
    getattr(subject(name), "prepare", lambda: None)()


def generate(name: str, seed: int) -> Plan:
    """Return the plan of a seed. Every second seed begins in an aged cluster."""
    plan = {"subject": name, **subject(name).generate(random.Random(f"{name} {seed}"))}
    if seed % 2 == 1:
        plan[AGED] = True
    return plan
