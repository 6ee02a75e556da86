# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The durable runs that earlier releases have recorded still finish correctly. See journals/replay.py."""

from __future__ import annotations

import os
import pathlib

import pytest
from journals.replay import JOURNALS, load_journals
from outside import python
from released import RECORDINGS
from seed import chosen_seed

COMMITS = sorted({"3e359e39", *(file.parent.name for file in RECORDINGS.glob(f"*/{JOURNALS}"))})
BASIC = 131  # the first runs of a recording, which use each feature alone
SHARES = 12  # of the other runs, which combine features; all of them take three times the CPU time of the basic runs


@pytest.mark.parametrize("commit", COMMITS)
def test_a_recorded_run_finishes_from_every_save(commit: str) -> None:
    """Replay the basic runs and one share of the others, or the runs that match the regular expression $TEST_JOURNALS."""
    names = [*load_journals(RECORDINGS / commit)]
    chosen = names[:BASIC] + names[BASIC + chosen_seed() % SHARES :: SHARES]
    pattern = os.environ.get("TEST_JOURNALS") or f"^({'|'.join(chosen)})$"
    with python("-m", "journals.replay", str(RECORDINGS / commit), pattern, folder=pathlib.Path(__file__).parent) as process:
        report = process.communicate()[0]
    assert process.returncode == 0, report
