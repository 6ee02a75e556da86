# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Shrinks a failing plan: it deletes parts for as long as the same check fails."""

from __future__ import annotations

import contextlib
import copy
import time
from collections.abc import Callable, Collection, Generator, Iterable, Iterator
from typing import Any

from model.plans import Plan
from model.player import Result

Path = tuple[Any, ...]
Cut = tuple[Path, Any]  # a container, and the key or the slice to delete from it
Player = Callable[[Iterable[tuple[Cut, Plan]]], Generator[tuple[Cut, Result]]]


def shrink(failure: Result, optional: Collection[str], play: Player, seconds: float) -> Result:
    """Return the smallest failure found in the given time.

    ``optional`` names the keys that a plan may lack.
    """
    deadline, tried = time.monotonic() + seconds, set[str]()
    is_last_pass = False
    while time.monotonic() < deadline:
        cuts = sorted(
            cuts_of(failure.plan, optional), key=lambda cut: len(str(without(failure.plan, cut)))
        )
        jobs = (
            (cut, without(failure.plan, cut))
            for cut in cuts
            if _name(failure.plan, cut) not in tried
        )
        with contextlib.closing(
            play(job for job in jobs if time.monotonic() < deadline)
        ) as results:
            for cut, result in results:
                if result.check == failure.check:
                    failure, is_last_pass = result, False
                    break
                tried.add(_name(failure.plan, cut))
            else:
                if is_last_pass:
                    break
                # A part that was needed before may be needless now.
                tried, is_last_pass = set(), True
    return failure


def cuts_of(value: Any, optional: Collection[str], path: Path = ()) -> Iterator[Cut]:
    """Yield the deletions of each optional key, list element, and half of a longer list."""
    if isinstance(value, dict):
        for key, item in value.items():
            if key in optional:
                yield path, key
            yield from cuts_of(item, optional, (*path, key))
    elif isinstance(value, list):
        size = len(value) // 2
        while size > 1:
            yield from (
                (path, slice(start, start + size)) for start in range(0, len(value) - 1, size)
            )
            size //= 2
        for index, item in enumerate(value):
            yield path, slice(index, index + 1)
            yield from cuts_of(item, optional, (*path, index))


def without(plan: Plan, cut: Cut) -> Plan:
    """Return a copy of a plan with one deletion."""
    smaller = copy.deepcopy(plan)
    del _at(smaller, cut[0])[cut[1]]
    return smaller


def _at(value: Any, path: Path) -> Any:
    for key in path:
        value = value[key]
    return value


def _name(plan: Plan, cut: Cut) -> str:
    """Identify a deletion by its content, because other deletions move it."""
    path, key = cut
    container = _at(plan, path)
    return str(
        (container, key) if isinstance(key, str) else (container[key], container[: key.start][-1:])
    )
