# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Pydantic AI's suite for engines of durable execution."""

from __future__ import annotations

import asyncio
import secrets
from typing import Any

import pytest
from pydantic_ai import Agent
from pydantic_ai.durable_exec.conformance import DurableEngineSuite, EngineRun

from hawserdb import durable, testing
from hawserdb.pydantic_ai import HawserDurability


class Engine:
    name = "Hawser"

    def __init__(self, hawser: testing.Server) -> None:
        self._hawser = hawser

    def durability(self) -> HawserDurability:
        return HawserDurability()

    async def run(self, agent: Agent[None, str], prompt: str) -> EngineRun:
        @durable.workflow
        async def work(run: durable.AsyncRun) -> str:
            return (await agent.run(prompt)).output

        self._work = work
        return await asyncio.to_thread(self._continue, {})

    async def recover(self, run: EngineRun, *, after: int | None = None) -> EngineRun:
        """Continue a new run that has the first steps of an old run."""
        steps = self._hawser.agent(f"runs/{run.id}").load()["steps"]
        return await asyncio.to_thread(self._continue, dict(list(steps.items())[:after]))

    def _continue(self, steps: dict[str, Any]) -> EngineRun:
        self._work.start(run := secrets.token_hex(8), hawser=self._hawser)
        with self._hawser.agent(f"runs/{run}").claim(ttl=60) as own:
            own.save({**own.load(), "steps": steps})
            try:
                output = self._work._continue(own)
            except Exception as error:
                output = error
        steps = self._hawser.agent(f"runs/{run}").load()["steps"]
        units, failed = (
            [key for key, step in steps.items() if outcome in step]
            for outcome in ("result", "error")
        )
        assert units
        return EngineRun(run, output, units, failed=failed)


class TestSuite(DurableEngineSuite):
    """Every cell has to be supported. A case whose package is missing fails."""

    @pytest.fixture
    def anyio_backend(self) -> str:
        return "asyncio"

    @pytest.fixture
    def engine(self, hawser: testing.Server, monkeypatch: pytest.MonkeyPatch) -> Engine:
        monkeypatch.setenv("PYDANTIC_AI_REQUIRE_CONFORMANCE_EXTRAS", "1")
        return Engine(hawser)


def test_the_suite_is_whole() -> None:
    # One test is neither a case nor a scenario.
    assert len(TestSuite.cases) + len(TestSuite.scenarios) + 1 == 14
    # Otherwise the suite would skip that test.
    assert not HawserDurability.engine_spec.steps_identified_by_start_order
