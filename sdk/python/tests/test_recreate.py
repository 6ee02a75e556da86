# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A save that creates a deleted agent again is executed once, even if it must be retried."""

from __future__ import annotations

import pytest
from relay import Relay

from hawserdb import Agent, Hawser, testing

VERSIONS = 65  # more than the versions among which a node recognizes a retry


@pytest.mark.parametrize("fault", ["page", "lose"])
@pytest.mark.parametrize("before", ["load", "delete", "purge"])
def test_retries_a_save_that_recreates_an_agent(
    hawser: testing.Server, agent: Agent, before: str, fault: str
) -> None:
    for state in range(VERSIONS):
        agent.save(state)
    with Relay(hawser.url) as relay, Hawser(relay.url) as client:
        mine = client.agent(agent.name)
        if before == "delete":
            mine.delete()
        elif before == "purge":
            agent.delete()
            mine.delete(purge=True)
        else:
            agent.delete()
            assert mine.load(default=None) is None
        relay.faults = [fault]
        saved = mine.save("again")
        assert relay.requests[-1]["Hawser-Attempt"] == "2"
    assert [version.number for version in agent.versions()] == [saved.number]
