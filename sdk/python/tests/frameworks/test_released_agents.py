# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The durable agents that each release has recorded still finish. See agent_recording."""

from __future__ import annotations

import contextlib
import functools
import gzip
import json
import types

import pytest
from agent_recording.replay import JOURNALS, SOURCE, Program
from journals.replay import Json
from langchain_core import tools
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


def test_a_tool_can_be_built_if_another_thread_resets_the_warning_filters(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Two threads build the agents of langchain-threads, and may undo each other's filters."""

    def look(customer: str) -> None:
        """Find an order."""

    undone = types.SimpleNamespace(
        catch_warnings=contextlib.nullcontext, simplefilter=lambda *_, **__: None
    )
    monkeypatch.setattr("langchain_core.tools.base.warnings", undone)
    assert [*tools.tool(look).args] == ["customer"]


@pytest.mark.full
@pytest.mark.parametrize(("commit", "name", "journal"), RUNS)
def test_an_agent_finishes_from_every_save(
    hawser: testing.Server, commit: str, name: str, journal: Json
) -> None:
    for number in range(len(journal["cuts"])):
        program_of(commit).continue_cut(hawser.url, name, journal, number)
