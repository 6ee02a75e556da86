# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks that no command forgets the children of a run."""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Collection, Iterator

from model.invariants import Invariant, Violation
from model.repeats.oracle import is_below
from model.stage import Stage

SENTINEL = "zz"  # an agent whose save ends a watch


@contextlib.contextmanager
def writes(stage: Stage) -> Iterator[list[str]]:
    """Yield a list that receives the agents that are saved or undeleted in the block, in order."""
    names: list[str] = []
    with stage.hawser.watch(kinds=["VERSION_SAVED"]) as events:
        yield names
        stage.hawser.agent(SENTINEL).save(0, overwrite=True)
        names += itertools.takewhile(lambda name: name != SENTINEL, (each.name for each in events))


def check_order(stage: Stage, returned: list[str]) -> None:
    """Check that each missing run has returned before its parent."""
    runs = [name for name in dict.fromkeys(returned) if is_below(name, "runs")]
    for first, second in itertools.combinations(runs, 2):
        if is_below(second, first):
            message = f"{first} returns before {second}, so a worker can see it without that child"
            raise Violation(Invariant.RESTORES, "parent-first", message)
        if is_below(first, second):
            stage.count("children before parents")


def check_named(
    stage: Stage, verb: str, name: str, left: Collection[str], named: Collection[str]
) -> None:
    """Check that a command has named each agent below ``name`` that it has left out."""
    for child in sorted(left):
        if is_below(child, name):
            stage.count(f"children of {verb}s")
            if child not in named:
                message = f"the {verb} of {name} neither includes nor names {child}"
                raise Violation(Invariant.REPORTS, f"{verb}-children", message)
