# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The durable agents that each release has recorded still finish. See agent_recording."""

from __future__ import annotations

import functools
import gzip
import json

import pytest
from agent_recording.replay import JOURNALS, SOURCE, Program
from journals.replay import Json
from released import RECORDINGS

from hawserdb import testing

COMMITS = sorted({"aa4609b9", *(file.parent.name for file in RECORDINGS.glob(f"*/{JOURNALS}"))})
RUNS = [
    pytest.param(commit, name, journal, id=f"{commit}-{name}")
    for commit in COMMITS
    for name, journal in json.loads(
        gzip.decompress((RECORDINGS / commit / JOURNALS).read_bytes())
    ).items()
]


@functools.cache
def program_of(commit: str) -> Program:
    return Program(RECORDINGS / commit / SOURCE)


@pytest.mark.parametrize(("commit", "name", "journal"), RUNS)
def test_an_open_approval_takes_its_answer(
    hawser: testing.Server, commit: str, name: str, journal: Json
) -> None:
    answered = [cut["actions"] for cut in journal["cuts"]]
    for count in (1, 2):
        program_of(commit).continue_cut(hawser.url, name, journal, answered.index(count) - 1)


@pytest.mark.full
@pytest.mark.parametrize(("commit", "name", "journal"), RUNS)
def test_an_agent_finishes_from_every_save(
    hawser: testing.Server, commit: str, name: str, journal: Json
) -> None:
    for number in range(len(journal["cuts"])):
        program_of(commit).continue_cut(hawser.url, name, journal, number)
