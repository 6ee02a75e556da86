# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The durable runs that earlier releases have recorded still finish correctly.

See journals/replay.py.
"""

from __future__ import annotations

import os
import pathlib

import pytest
from journals.replay import JOURNALS, load_journals
from outside import python
from released import RECORDINGS

OLDER = ("3e359e39", "0c0f2053")  # the gate has time for only one release
COMMITS = sorted(
    {*OLDER, "aa4609b9", *(file.parent.name for file in RECORDINGS.glob(f"*/{JOURNALS}"))}
)
BASIC = 131  # the first runs of a recording, which use each feature alone


@pytest.mark.parametrize(
    "commit",
    [pytest.param(each, marks=[pytest.mark.full] * (each in OLDER)) for each in COMMITS],
)
@pytest.mark.parametrize(
    "runs",
    [
        pytest.param(slice(BASIC), id="basic"),
        pytest.param(slice(BASIC, None), id="combined", marks=pytest.mark.full),
    ],
)
def test_a_recorded_run_finishes_from_every_save(commit: str, runs: slice) -> None:
    """$TEST_JOURNALS is a regular expression that selects other runs."""
    names = [*load_journals(RECORDINGS / commit)][runs]
    pattern = os.environ.get("TEST_JOURNALS") or f"^({'|'.join(names)})$"
    with python(
        "-m",
        "journals.replay",
        str(RECORDINGS / commit),
        pattern,
        folder=pathlib.Path(__file__).parent,
    ) as process:
        report = process.communicate()[0]
    assert process.returncode == 0, report
