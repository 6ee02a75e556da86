# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Puts the namespace over a storage limit."""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Iterator

from hawserdb import HawserError
from model.invariants import Invariant, Violation
from model.stage import Stage


@contextlib.contextmanager
def exceeded(stage: Stage, limit: str) -> Iterator[None]:
    """Make the namespace reject new data during a block."""

    def pending() -> Violation | None:
        try:
            stage.hawser.agent(f"probes/{uuid.uuid4()}").save({"text": "probe"})
        except HawserError as error:
            if error.code == "storage_full":
                return None
            raise
        return Violation(Invariant.PROGRESS, "quota", f"the limit of {limit} has no effect")

    namespace = "--namespace", stage.hawser.namespace
    stage.node.cli("limits", "set", *namespace, f"--{limit}", "1")
    stage.until(pending)  # the cluster first counts the stored data
    yield
    stage.node.cli("limits", "remove", *namespace)
