# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The durable runs that earlier releases have recorded still finish correctly.

See journals/replay.py.
"""

from __future__ import annotations

import gzip
import os
import pathlib
import shutil

import previous
import pytest
from journals.replay import COMPRESSED_SOURCE, JOURNALS, SOURCE, load_journals
from outside import python
from released import RECORDINGS

# These releases have few features, and so only runs that use each feature alone.
SMALL = {"bc06c10a", "8fa9f673"}
COMMITS = sorted(
    {"3e359e39", previous.COMMIT, *(file.parent.name for file in RECORDINGS.glob(f"*/{JOURNALS}"))}
    - SMALL
)
BASIC = 131  # the first runs of a recording, which use each feature alone


@pytest.mark.parametrize(
    "commit",
    # The gate has time for only one release.
    [pytest.param(each, marks=[pytest.mark.full] * (each != previous.COMMIT)) for each in COMMITS],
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
    check_replay(RECORDINGS / commit, pattern)


@pytest.mark.parametrize("commit", sorted(SMALL))
def test_a_run_of_the_formats_1_and_2_finishes_from_every_save(commit: str) -> None:
    check_replay(RECORDINGS / commit, "")


def test_a_recording_with_compressed_workflows_is_replayed(tmp_path: pathlib.Path) -> None:
    recording = RECORDINGS / "aa4609b9"
    shutil.copy(recording / JOURNALS, tmp_path)
    (tmp_path / COMPRESSED_SOURCE).write_bytes(gzip.compress((recording / SOURCE).read_bytes()))
    first = next(iter(load_journals(recording)))
    check_replay(tmp_path, f"^{first}$")


def check_replay(recording: pathlib.Path, pattern: str) -> None:
    with python(
        "-m",
        "journals.replay",
        str(recording),
        pattern,
        folder=pathlib.Path(__file__).parent,
    ) as process:
        report = process.communicate()[0]
    assert process.returncode == 0, report
