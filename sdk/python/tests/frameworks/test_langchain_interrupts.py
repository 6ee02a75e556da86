# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A call that a person has rejected does not run after a deploy removes that approval.

The approval is that of HumanInTheLoopMiddleware.
"""

from __future__ import annotations

import asyncio
import secrets

import pytest
from continuing import finish
from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage
from langchain_core.outputs import ChatGeneration, ChatResult
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.types import Command
from test_approvals import execute

from hawserdb import durable
from hawserdb.langchain import HawserMiddleware

CONFIG = {"configurable": {"thread_id": "shop"}}
every_way = pytest.mark.parametrize("way", ["sync", "async", "branch"])


class Model(BaseChatModel):
    _llm_type = "scripted"

    def bind_tools(self, tools, **_):
        return self

    def _generate(self, messages, *_, **__):
        calls = [] if messages[-1].type == "tool" else [{"name": "refund", "args": {}, "id": "c1"}]
        return ChatResult(generations=[ChatGeneration(message=AIMessage("done", tool_calls=calls))])


class Shop:
    """A workflow that asks about the interrupts of its agent by itself."""

    def __init__(self, hawser, way):
        self.has_approval, self.refunds, self.id = True, [], secrets.token_hex(8)
        self.workflow = durable.workflow(name="shop")(self._functions()[way])
        self.workflow.start(self.id, hawser=hawser)

    def _agent(self, run):
        def refund() -> None:
            """Refund the order."""
            self.refunds.append("refund")

        approval = [HumanInTheLoopMiddleware({"refund": True})] if self.has_approval else []
        return create_agent(
            Model(),
            [refund],
            middleware=[*approval, HawserMiddleware(run)],
            checkpointer=InMemorySaver(),
        )

    def _functions(self):
        def blocking(run):
            agent = self._agent(run)
            if "__interrupt__" in agent.invoke({"messages": ["Refund!"]}, CONFIG):
                agent.invoke(Command(resume={"decisions": [{"type": run.ask("Refund?")}]}), CONFIG)
            run.ask("Good?")

        async def converse(run):
            agent = self._agent(run)
            if "__interrupt__" in await agent.ainvoke({"messages": ["Refund!"]}, CONFIG):
                await agent.ainvoke(
                    Command(resume={"decisions": [{"type": await run.ask("Refund?")}]}), CONFIG
                )
            await run.ask("Good?")

        async def in_branch(run):
            await asyncio.gather(converse(run))

        return {"sync": blocking, "async": converse, "branch": in_branch}


@every_way
@pytest.mark.parametrize("has_continued", [False, True])
def test_a_rejected_call_needs_a_person_after_its_approval_is_removed(hawser, way, has_continued):
    shop = Shop(hawser, way)
    assert execute(hawser, shop.workflow, shop.id) == ["Refund?"]
    durable.answer(shop.id, "reject", hawser=hawser)
    if has_continued:
        assert execute(hawser, shop.workflow, shop.id) == ["Good?"]
        durable.answer(shop.id, "yes", hawser=hawser)
    shop.has_approval = False
    assert execute(hawser, shop.workflow, shop.id) == [
        "The agent wants to call refund with {} (c1). Allow it?"
    ]
    durable.answer(shop.id, "no", hawser=hawser)
    execute(hawser, shop.workflow, shop.id)
    assert shop.refunds == []


@every_way
@pytest.mark.parametrize(("decision", "refunds"), [("approve", ["refund"]), ("reject", [])])
def test_an_approval_that_stays_asks_once(hawser, way, decision, refunds):
    shop = Shop(hawser, way)
    finish(hawser, shop.workflow, ("Refund?", decision), ("Good?", "yes"), run=shop.id)
    assert shop.refunds == refunds
