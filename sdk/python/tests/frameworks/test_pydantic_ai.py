# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import functools
from typing import Any

import pytest
from continuing import finish
from pydantic import BaseModel
from pydantic_ai import (
    Agent,
    ApprovalRequired,
    BinaryContent,
    FunctionToolset,
    ModelHTTPError,
    ModelMessage,
    ModelRequest,
    ModelResponse,
    ModelRetry,
    RunContext,
    TextPart,
    ToolCallPart,
    ToolFailed,
    ToolReturn,
    UserPromptPart,
)
from pydantic_ai.capabilities import Hooks, ModelFallback, ProcessHistory
from pydantic_ai.models.function import AgentInfo, FunctionModel
from pydantic_ai.models.test import TestModel

from hawserdb import durable, testing
from hawserdb.durable.run import Stopped
from hawserdb.pydantic_ai import HawserDurability


class Rope(BaseModel):
    length: int


def calls(*names: str) -> ModelResponse:
    return ModelResponse(
        [ToolCallPart(name, {}, f"{name}-{number}") for number, name in enumerate(names)]
    )


def test_keeps_what_tools_tell(hawser: testing.Server) -> None:
    """Tools return, request a retry, fail and ask a person.

    When the run resumes, the model sees the same messages.
    """
    made: list[str] = []
    seen: list[list[Any]] = []

    async def answer(messages: list[ModelMessage], info: AgentInfo) -> ModelResponse:
        parts = [
            part
            for message in messages
            for part in message.parts
            if part.part_kind == "tool-return"
        ]
        if not parts:
            return calls("measure", "photograph", "repair", "sell", "choose")
        seen.append([(part.tool_name, part.content, part.outcome, part.metadata) for part in parts])
        return ModelResponse([TextPart("done")]) if len(parts) > 5 else calls("repair")

    @durable.workflow
    async def work(run: durable.AsyncRun) -> list[Any]:
        agent: Agent[None, str] = Agent(FunctionModel(answer), name="worker")

        @agent.tool_plain
        def measure() -> Rope:
            made.append("measure")
            return Rope(length=7)

        @agent.tool_plain
        def photograph() -> ToolReturn:
            made.append("photograph")
            return ToolReturn(
                BinaryContent(b"\xff\x00", media_type="image/png"), metadata={"camera": 1}
            )

        @agent.tool_plain(retries=3)
        def repair() -> str:
            made.append("repair")
            if made.count("repair") == 1:
                raise ModelRetry("bring a tool")
            return "repaired"

        @agent.tool_plain
        def sell() -> str:
            made.append("sell")
            raise ToolFailed("nobody wants it")

        @agent.tool_plain
        async def choose() -> str:
            for _ in range(3000):  # wait for the other tools; on timeout, the later assertions fail
                if len(made) >= 4:
                    break
                await asyncio.sleep(0.01)
            answer: str = await run.ask("Which rope?")
            return answer

        result = await agent.run("Work!", capabilities=[HawserDurability(run)])
        return [result.output, result.usage.requests, await run.ask("Is it good?")]

    def continued(answer: str, question: str) -> None:
        with pytest.raises(Stopped), hawser.agent("runs/work").claim(ttl=60) as own:
            work._continue(own)
        durable.answer("work", answer, question=question, hawser=hawser)

    work.start("work", hawser=hawser)
    continued("this", "Which")
    assert seen == []
    continued("yes", "Is")
    with hawser.agent("runs/work").claim(ttl=60) as own:
        assert work._continue(own) == ["done", 3, "yes"]
    assert sorted(made) == ["measure", "photograph", "repair", "repair", "sell"]
    [first, last] = seen
    assert last == [*first, ("repair", "repaired", "success", None)]
    told = {name: (content, outcome) for name, content, outcome, _ in first}
    assert told["measure"] == ({"length": 7}, "success")
    assert told["photograph"][0].data == b"\xff\x00"
    assert told["repair"] == ("bring a tool", "retried")
    assert told["sell"] == ("nobody wants it", "failed")
    assert told["choose"] == ("this", "success")


def test_a_person_refuses_each_of_two_calls(hawser: testing.Server) -> None:
    async def answer(messages: list[ModelMessage], info: AgentInfo) -> ModelResponse:
        [*_, last] = messages[-1].parts
        return (
            ModelResponse([TextPart(str(last.content))])
            if last.part_kind == "tool-return"
            else calls("sink")
        )

    agent: Agent[None, str] = Agent(FunctionModel(answer), name="captain")

    @agent.tool_plain(requires_approval=True)
    def sink() -> str:
        raise AssertionError

    @durable.workflow
    async def sail(run: durable.AsyncRun, *keys: str) -> list[str]:
        return [
            (await agent.run(f"Go {n}!", capabilities=[HawserDurability(run, key=key)])).output
            for n, key in enumerate(keys)
        ]

    def sailed(run: str, *keys: str) -> Any:
        sail.start(run, *keys, hawser=hawser)
        for _ in keys:
            with pytest.raises(Stopped), hawser.agent(f"runs/{run}").claim(ttl=60) as own:
                sail._continue(own)
            durable.answer(
                run, "no", question="The agent wants to call sink with {} (sink-0)", hawser=hawser
            )
        with hawser.agent(f"runs/{run}").claim(ttl=60) as own:
            return sail._continue(own)

    assert sailed("sail", "", "second") == ["The tool call was denied."] * 2
    assert sailed("sail-2", "", "") == ["The tool call was denied."] * 2


def test_errors_are_outcomes(hawser: testing.Server) -> None:
    """The model fails once, a tool raises to get an approval, and another tool fails.

    A resumed run repeats none of these calls.
    """
    made: list[str] = []

    async def answer(messages: list[ModelMessage], info: AgentInfo) -> ModelResponse:
        made.append("answer")
        if len(made) == 1:
            raise ModelHTTPError(503, "small")
        return calls("pay" if len(messages) == 1 else "ship")

    agent: Agent[None, str] = Agent(FunctionModel(answer), name="buyer")

    @agent.tool
    def pay(context: RunContext[None]) -> str:
        made.append(f"pay {context.tool_call_approved}")
        if not context.tool_call_approved:
            raise ApprovalRequired
        return "paid"

    @agent.tool_plain
    def ship() -> str:
        made.append("ship")
        raise LookupError("no ship")

    @durable.workflow
    async def buy(run: durable.AsyncRun) -> list[str]:
        with pytest.raises(LookupError, match="no ship"):
            await agent.run("Buy!", capabilities=[HawserDurability(run)])
        return [await run.ask("Give up?")]

    buy.start("buy", hawser=hawser)
    for question in ("The agent wants to call pay", "Give up?"):
        with pytest.raises(Stopped), hawser.agent("runs/buy").claim(ttl=60) as own:
            buy._continue(own)
        durable.answer("buy", "yes", question=question, hawser=hawser)
    assert buy.run("buy", hawser=hawser) == ["yes"]
    assert made == ["answer", "answer", "pay False", "pay True", "answer", "ship"]


class Derived(ProcessHistory[None]):
    async def process_history(
        self, ctx: RunContext[None], messages: list[ModelMessage]
    ) -> list[ModelMessage]:
        return await super().process_history(ctx, messages)


class Decorated(ProcessHistory[None]):
    @functools.wraps(ProcessHistory.process_history)
    async def process_history(
        self, ctx: RunContext[None], messages: list[ModelMessage]
    ) -> list[ModelMessage]:
        return await ProcessHistory.process_history(self, ctx, messages)


KINDS = {
    "decorated": Decorated,
    "capability": ProcessHistory,
    "derived": Derived,  # after its base class has been used
    "hook": lambda process: Hooks(process_history=process),
}


@pytest.mark.parametrize("kind", KINDS.values(), ids=KINDS)
def test_summaries_and_queued_context_are_recorded(hawser: testing.Server, kind: Any) -> None:
    """Each summary has different text, and a tool queues a note.

    The agent has no name, and gets model and tools for one run.
    """
    made: list[str] = []
    seen: list[str] = []

    async def summarize(
        context: RunContext[None], messages: list[ModelMessage]
    ) -> list[ModelMessage]:
        made.append("summary")
        return [ModelRequest([UserPromptPart(f"wording {len(made)}")]), *messages[1:]]

    def answer(messages: list[ModelMessage], info: AgentInfo) -> ModelResponse:
        seen[:] = [
            str(part.content)
            for message in messages
            for part in message.parts
            if part.part_kind == "user-prompt"
        ]
        made.append("answer")
        return ModelResponse(
            [TextPart("done") if len(made) > 6 else ToolCallPart("look", {}, str(len(made)))]
        )

    def look(context: RunContext[None]) -> str:
        made.append("look")
        context.enqueue(f"note {len(made)}")
        return "half \ud83d"

    agent: Agent[None, str] = Agent(capabilities=[kind(summarize)])

    @durable.workflow
    async def work(run: durable.AsyncRun) -> list[str]:
        more: Any = {
            "model": FunctionModel(answer),
            "toolsets": [FunctionToolset([look])],
            "capabilities": [HawserDurability(run)],
        }
        messages = (await agent.run("Go!", **more)).all_messages()
        await run.ask("Good?")
        return [
            str(part.content)
            for message in messages
            for part in message.parts
            if part.part_kind == "user-prompt"
        ]

    assert finish(hawser, work, ("Good?", "yes")) == seen == ["wording 7", "note 3", "note 6"]
    assert made == ["summary", "answer", "look"] * 2 + ["summary", "answer"]


def test_an_agent_has_the_capability(hawser: testing.Server) -> None:
    """The agent runs outside a workflow, twice in parallel inside one, and streamed.

    A fallback does not wait for retries.
    """
    made: list[str] = []

    def away(messages: list[ModelMessage], info: AgentInfo) -> ModelResponse:
        made.append("away")
        raise ModelHTTPError(503, "small")

    agent = Agent(
        FunctionModel(away),
        capabilities=[ModelFallback(TestModel(custom_output_text="done")), HawserDurability()],
    )
    writer = Agent(
        TestModel(custom_output_text="a long poem"),
        name="writer",
        capabilities=[HawserDurability()],
    )

    @durable.workflow
    async def work(run: durable.AsyncRun) -> list[str]:
        outputs = [
            result.output for result in await asyncio.gather(agent.run("One"), agent.run("Two"))
        ]
        async with writer.run_stream("Write!") as stream:
            outputs.append("".join([text async for text in stream.stream_text(delta=True)]))
        return [*outputs, await run.ask("Good?")]

    assert asyncio.run(agent.run("Outside")).output == "done"
    assert finish(hawser, work, ("Good?", "yes")) == ["done", "done", "a long poem", "yes"]
    assert made == ["away"] * 3


def test_a_workflow_that_is_no_coroutine_is_told_so(hawser: testing.Server) -> None:
    @durable.workflow
    def work(run: Any) -> str:
        return Agent(TestModel()).run_sync("Go!", capabilities=[HawserDurability(run)]).output

    with pytest.raises(TypeError, match="`async def` workflow, not a Run"):
        finish(hawser, work)
