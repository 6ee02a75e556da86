# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Programs under `hawser agent run`."""

from __future__ import annotations

import os
import subprocess
import sys
from urllib.parse import urlsplit

import pytest

from hawserdb import Agent, Done, Hawser, dev, testing

PROGRAM = """
import os
from hawserdb import Done, Hawser

hawser, name = Hawser(), os.environ["HAWSER_AGENT"]
agent = hawser.agent(name)
agent.save(agent.load() + 1, send=[(name, 10)])

def step(turn):
    turn.state += turn.receive().json()
    raise Done

hawser.run(name, step, start=0)
with agent.claim() as own:
    own.save(own.load() + 100)
"""


def test_the_variable_names_the_agent_of_the_command(hawser: testing.Server, agent: Agent) -> None:
    agent.save(1000)
    endpoint = f"127.0.0.1:{urlsplit(hawser.url).port - testing.PORTS}"
    environment = {**os.environ, "HAWSER_URL": hawser.url, "HAWSER_ENDPOINTS": endpoint}
    command = [
        dev.binary(),
        "agent",
        "run",
        agent.name,
        "--ttl",
        "60s",
        "--",
        sys.executable,
        "-c",
        PROGRAM,
    ]
    subprocess.run(command, env=environment, check=True, timeout=120)
    assert agent.load() == 1111
    assert list(hawser.agents("default")) == []


def test_other_names_and_old_fences_stay_what_they_are(
    hawser: testing.Server, agent: Agent, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HAWSER_AGENT", "default/" + agent.name)
    monkeypatch.setenv("HAWSER_FENCE", "17")
    with Hawser(hawser.url) as client, Hawser(hawser.url, namespace="other") as other:
        assert client.agent("default/else").name == "default/else"
        assert other.agent("default/" + agent.name).name == "default/" + agent.name
        assert client.run(agent.name, lambda _: Done, start=3) == 3  # under a claim of its own
