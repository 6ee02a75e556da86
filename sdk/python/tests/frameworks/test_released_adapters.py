# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

import json
import pathlib

import old_agents
import pytest
import released
from continuing import finish


def test_programs_for_the_listed_adapters_still_work():
    released.check("python-frameworks.txt")


@pytest.mark.parametrize(
    "name", ["with_openai", "with_pydantic_ai", "with_a_hook", "with_langchain"]
)
def test_runs_of_commit_bc06c10a_continue(hawser, name):
    """Runs of 0.1.0 ask only their own question and repeat no recorded call.

    That holds although the adapters now have more kinds of steps.
    """
    hawser.agent(f"runs/{name}").save(
        json.loads(pathlib.Path(__file__).with_name("old_agents.json").read_text())[name]
    )
    assert finish(hawser, getattr(old_agents, name), ("Good?", "yes"), run=name) == ["done", "yes"]
    assert old_agents.made == []
