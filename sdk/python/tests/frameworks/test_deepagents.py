# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Takeovers of a Deep Agent whose process is killed inside a subagent."""

from __future__ import annotations

import os
import signal
from dataclasses import dataclass

from crashing import calls
from deepagents import create_deep_agent
from graphs import at
from langchain.tools import tool
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage
from langchain_core.outputs import ChatGeneration, ChatResult
from langgraph.runtime import get_runtime
from langgraph.types import Command
from test_langgraph_takeover import crashes, killed, labels, saver, start  # noqa: F401  # saver and start are fixtures
from wait import until

from hawserdb import Hawser
from hawserdb.langgraph import HawserSaver


@dataclass
class Customer:
    name: str


class Scripted(BaseChatModel):
    """A model that makes one scripted tool call per reply, and then repeats the last result."""

    script: list[tuple[str, dict]]

    @property
    def _llm_type(self):
        return "scripted"

    def bind_tools(self, *_, **__):
        return self

    def _generate(self, messages, *_, **__):
        n = sum(message.type == "ai" for message in messages)
        tool_calls = [
            {"name": name, "args": args, "id": name} for name, args in self.script[n : n + 1]
        ]
        reply = AIMessage("" if tool_calls else messages[-1].text, tool_calls=tool_calls)
        return ChatResult(generations=[ChatGeneration(message=reply)])


def buyer(checkpointer, folder, *, dies=False):
    """Return an agent that delegates a search, and needs an approval to order.

    Its tools append their names to a file.
    """

    def note(name):
        with (folder / "t").open("a") as file:
            print(name, file=file)

    @tool
    def search() -> str:
        """Find suppliers."""
        note("search")
        return "Nord"

    @tool
    def quote() -> str:
        """Ask for the customer's price."""
        note("quote")
        if dies:
            os.kill(os.getpid(), signal.SIGKILL)
        return f"388 EUR for {get_runtime().context.name}"

    @tool
    def order(supplier: str) -> str:
        """Order the rope."""
        note("order")
        return f"ordered from {supplier}"

    research = [
        ("search", {}),
        ("write_file", {"file_path": "/suppliers.md", "content": "Nord"}),
        ("quote", {}),
    ]
    researcher = {
        "name": "researcher",
        "description": "Finds prices.",
        "system_prompt": "Find prices.",
    }
    return create_deep_agent(
        Scripted(
            script=[
                ("task", {"subagent_type": "researcher", "description": "Rope"}),
                ("order", {"supplier": "Nord"}),
            ]
        ),
        tools=[search, quote, order],
        subagents=[{**researcher, "model": Scripted(script=research)}],
        interrupt_on={"order": True},
        context_schema=Customer,
        checkpointer=checkpointer,
        name="buyer",
    )


def crash(url, prefix, folder):
    agent = buyer(HawserSaver(Hawser(url), prefix=prefix), folder, dies=True)
    agent.invoke(
        {"messages": ["Order rope."]}, at(user="anna"), context=Customer("anna"), durability="sync"
    )


def test_one_worker_resumes_the_subagent_and_stops_at_the_approval(saver, start, tmp_path):  # noqa: F811
    def worker():
        other = HawserSaver(saver.hawser, prefix=saver._prefix, ttl=10)
        agent = buyer(other, tmp_path)
        return other.resume(
            agent,
            run=lambda config: agent.invoke(
                None, config, context=Customer(config["configurable"]["user"])
            ),
        )

    with worker(), worker():
        killed(start(crash))
        until(lambda: labels(saver, "t").get("status") == "waiting")
    assert labels(saver, "t")["hawser.asks"] == "Approve order? supplier: Nord"
    assert list(saver.unfinished(buyer(saver, tmp_path))) == []

    state = buyer(saver, tmp_path).invoke(
        Command(resume={"decisions": [{"type": "approve"}]}), at()
    )
    assert calls(tmp_path, "t") == ["search", "quote", "quote", "order"]
    assert [message.text for message in state["messages"] if message.type == "tool"] == [
        "388 EUR for anna",
        "ordered from Nord",
    ]
    assert list(state["files"]) == ["/suppliers.md"]


def test_a_run_that_lacks_its_context_is_listed_with_the_reason(saver, start, tmp_path):  # noqa: F811
    killed(start(crash))
    with saver.resume(buyer(saver, tmp_path)):
        # Until the saver has tried to resume the run, the list says only that its process died.
        until(lambda: "the run had a context, which is not stored" in crashes(saver).get("t", ""))
    assert calls(tmp_path, "t") == ["search", "quote"]
