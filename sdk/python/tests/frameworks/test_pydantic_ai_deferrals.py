# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A replay distinguishes a tool's first request for approval from one after an approval."""

from __future__ import annotations

import pytest
from pydantic_ai import Agent, ApprovalRequired, DeferredToolRequests
from pydantic_ai.models.test import TestModel

from hawserdb import durable
from hawserdb.durable.run import Stopped
from hawserdb.pydantic_ai import HawserDurability


def test_an_approved_tool_that_requests_another_approval_is_not_called_again(hawser):
    calls: list[str] = []
    agent = Agent(TestModel(), name="buyer", output_type=[str, DeferredToolRequests])

    @agent.tool_plain(requires_approval=True)
    def pay() -> str:
        calls.append("pay")
        raise ApprovalRequired

    @durable.workflow
    async def buy(run: durable.AsyncRun) -> list[str]:
        result = await agent.run("Buy!", capabilities=[HawserDurability(run)])
        await run.ask("Good?")
        return [call.tool_name for call in result.output.approvals]

    buy.start("deferred-twice", hawser=hawser)
    for question in ("The agent wants to call pay", "Good?"):
        with pytest.raises(Stopped), hawser.agent("runs/deferred-twice").claim(ttl=60) as own:
            buy._continue(own)
        durable.answer("deferred-twice", "yes", question=question, hawser=hawser)
    assert buy.run("deferred-twice", hawser=hawser) == ["pay"]
    assert calls == ["pay"]
