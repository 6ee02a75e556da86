# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A program's subclass of the client can be a dataclass, which has no hash."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from hawserdb import Agent, Done, Hawser, Turn, testing
from hawserdb._store.hazards import warn_once


@dataclass
class Tenant(Hawser):
    address: str

    def __post_init__(self) -> None:
        super().__init__(self.address)


def test_a_dataclass_runs_an_agent_again(hawser: testing.Server, agent: Agent) -> None:
    def count(turn: Turn[dict[str, int]]) -> None:
        turn.state["runs"] += 1
        raise Done

    with Tenant(hawser.url) as client:
        client.run(agent.name, count, start={"runs": 0})
        assert client.run(agent.name, count, start={"runs": 0}) == {"runs": 2}


def test_a_warning_fails_no_call_of_a_dataclass(
    hawser: testing.Server, agent: Agent, caplog: pytest.LogCaptureFixture
) -> None:
    with Tenant(hawser.url) as client:
        warn_once(client.agent(agent.name), "a hazard")
    assert "a hazard" in caplog.text
