# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The list of known failures, which the simulator shares."""

from __future__ import annotations

import os
import pathlib
from dataclasses import dataclass

from model.invariants import Violation

LIST = pathlib.Path(__file__).parents[4] / "jepsen" / "known_failures.txt"


@dataclass(frozen=True)
class Failure:
    """One line of the list."""

    name: str
    subject: str
    check: str
    needs: frozenset[str]


def load() -> list[Failure]:
    """Return the failures in the file $TEST_KNOWN_FAILURES, or else in the project's list."""
    path, failures = pathlib.Path(os.environ.get("TEST_KNOWN_FAILURES") or LIST), []
    for number, line in enumerate(path.read_text(encoding="utf-8-sig").splitlines(), 1):
        if line.strip() and not line.lstrip().startswith("#"):
            fields = [field.strip() for field in line.split("|", 4)]
            if len(fields) != 5 or not all(fields[:3]):
                raise ValueError(f"{path}:{number}: expected name | subject | invariant/check | needs | description")
            failures.append(Failure(fields[0], fields[1], fields[2], frozenset(fields[3].split())))
    return failures


def match(failures: list[Failure], subject: str, violation: Violation) -> str:
    """Return the name of the most specific failure that excuses a violation, or an empty string."""
    alike = [each for each in failures if each.subject == subject and each.check == violation.check]
    found = [each for each in alike if each.needs <= violation.facts]
    return max(found, key=lambda each: len(each.needs)).name if found else ""
