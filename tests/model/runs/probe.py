# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The probe through which a generated workflow reports its operations to the world."""

from __future__ import annotations

import os
import secrets
from typing import Any

from model.clients import send


class Declined(Exception):
    """The final error of a call."""


class Probe:
    """One execution of a workflow.

    ``at("step1").saw(...)`` reports that it has reached an operation, and then the outcome.
    """

    def __init__(self, run: Any, name: str) -> None:
        self.run, self._name, self._execution = run, name, secrets.token_hex(8)
        self._outcomes: dict[str, Any] = {}
        send(self.message("begin", "", id=run.id, version=int(os.environ["VERSION"])))

    def message(self, kind: str, op: str, **fields: Any) -> dict[str, Any]:
        return {"kind": kind, "run": self._name, "execution": self._execution, "op": op, **fields}

    def __call__(self, op: str) -> Reached:
        send(self.message("reach", op))
        return Reached(self, op)

    def failed(self, op: str, error: Exception) -> None:
        self.report(op, f"error {error}" if isinstance(error, Declined) else "error")

    def report(self, op: str, outcome: Any) -> None:
        self._outcomes[op] = outcome
        send(self.message("saw", op, outcome=outcome))

    def result(self) -> dict[str, Any]:
        return {"run": self._name, "outcomes": dict(self._outcomes)}


class Reached:
    def __init__(self, probe: Probe, op: str) -> None:
        self._probe, self._op = probe, op

    def saw(self, outcome: Any) -> None:
        # A child is known by its name.
        self._probe.report(self._op, outcome["run"] if isinstance(outcome, dict) else outcome)
