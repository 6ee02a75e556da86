# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs that stop at each question, and continue from their records alone."""

from __future__ import annotations

import secrets
from typing import Any

import pytest

from hawserdb import Hawser, durable
from hawserdb.durable.run import Stopped


def finish(hawser: Hawser, workflow: Any, *answers: tuple[str, str], run: str = "") -> Any:
    """Return the result of a run that must ask exactly the given questions.

    The questions are identified by their first words.
    """
    if not run:
        workflow.start(run := secrets.token_hex(8), hawser=hawser)
    agent = hawser.agent(f"runs/{run}")
    for question, answer in answers:
        with pytest.raises(Stopped), agent.claim(ttl=60) as own:
            workflow._continue(own)
        durable.answer(run, answer, question=question, hawser=hawser)
    try:
        with agent.claim(ttl=60) as own:
            return workflow._continue(own)
    except Stopped:
        pytest.fail(f"the run asks: {agent.load()['questions']}")
