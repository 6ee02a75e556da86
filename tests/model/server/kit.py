# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The parts that the generated projects import, in addition to those of the subject ``graphs``."""

# LangGraph reads the annotations of the states, so this module does not postpone them.
import dataclasses
import operator
from collections.abc import Sequence
from typing import Annotated, Any

from langchain_core.messages import AIMessage, AnyMessage, BaseMessage, RemoveMessage
from langgraph.channels import UntrackedValue
from langgraph.channels.delta import DeltaChannel
from langgraph.config import get_config
from langgraph.func import task
from langgraph.graph import START, MessagesState, StateGraph, add_messages
from langgraph.graph.message import REMOVE_ALL_MESSAGES
from langgraph.managed import IsLastStep
from langgraph.store.base import Item
from langgraph_sdk import get_client
from pydantic import BaseModel

from model.graphs.kit import areport, report

UNUSUAL = -1  # the world's response that waives a question, or spoils a result
INVALID = "plenty"  # a budget that ModelState rejects
# The key of configurable in which the reference gets the result of the server's client.
TITLES = "titles"


class DictState(MessagesState):
    laps: int
    notes: Annotated[list[str], operator.add]
    budget: int
    count: Annotated[int, UntrackedValue]


def _extend(notes: list[str], writes: Sequence[list[str]]) -> list[str]:
    return [*notes, *(note for write in writes for note in write)]


class DeltaState(MessagesState):
    laps: int
    notes: Annotated[list[str], DeltaChannel(_extend, snapshot_frequency=3)]
    budget: int
    count: Annotated[int, UntrackedValue]


class _Subscriptable:
    """Lets the generated nodes read every kind of state as a dict."""

    def __getitem__(self, name: str) -> Any:
        return getattr(self, name)

    def get(self, name: str, default: Any) -> Any:
        return getattr(self, name, default)


@dataclasses.dataclass
class DataState(_Subscriptable):
    messages: Annotated[list[AnyMessage], add_messages] = dataclasses.field(default_factory=list)
    laps: int = 0
    notes: Annotated[list[str], operator.add] = dataclasses.field(default_factory=list)
    budget: int = 0
    count: Annotated[int, UntrackedValue] = 0
    is_last_step: IsLastStep = False


class ModelState(_Subscriptable, BaseModel):
    messages: Annotated[list[AnyMessage], add_messages] = []
    laps: int = 0
    notes: Annotated[list[str], operator.add] = []
    budget: int = 0
    count: Annotated[int, UntrackedValue] = 0


@dataclasses.dataclass
class DataContext:
    user: str


class ModelContext(BaseModel):
    user: str


class Amount(BaseModel):
    amount: int


class ObjectId:
    """An id as a database driver returns it. It has no JSON form."""

    __slots__ = ("_text",)

    def __init__(self, text: str) -> None:
        self._text = text

    def __str__(self) -> str:
        return self._text


def caller() -> str:
    """Return the identity of the run's user."""
    return get_config()["configurable"]["langgraph_auth_user_id"]


def about(messages: Sequence[BaseMessage]) -> str:
    """Return the text of the user's newest message."""
    return next(
        (message.text for message in reversed(messages) if message.text.startswith("about ")), ""
    )


def recalled(items: Sequence[Item | None], messages: Sequence[BaseMessage]) -> AIMessage:
    """Describe the memories of other turns.

    A node that repeats must not see what its first attempt has stored.
    """
    earlier = [item for item in items if item and not item.key.endswith(about(messages))]
    return AIMessage(
        f"<recalls {sorted((item.namespace, item.key, item.value['event']) for item in earlier)}>"
    )


def summary(messages: Sequence[BaseMessage]) -> list[BaseMessage]:
    """Return an update that replaces a conversation by a summary and the user's newest message."""
    kept = [message for message in messages if message.text == about(messages)]
    return [
        RemoveMessage(REMOVE_ALL_MESSAGES),
        AIMessage(f"<summary of {len(messages)} messages>"),
        *kept,
    ]


def budget_of(number: int) -> int | str:
    return INVALID if number == UNUSUAL else number


def embed(texts: list[str]) -> list[list[float]]:
    return [[1.0, len(text) % 7] for text in texts]


def configured(graph: Any, config: Any) -> Any:
    """Record a factory's arguments in a tag of its graph, which each call reports."""
    given = config["configurable"]
    return graph.with_config(
        tags=[f"built for {given.get('langgraph_auth_user_id')} with {given.get('model')}"]
    )


async def titles() -> list[str]:
    """Return the titles of the threads that the server's own client can find."""
    if known := get_config()["configurable"].get(TITLES):
        return known
    return sorted(
        {
            thread["metadata"]["title"]
            for thread in await get_client().threads.search(select=["metadata"])
        }
    )


@task
def report_task(name: str, messages: Sequence[BaseMessage]) -> int:
    return report(name, messages)


@task
async def areport_task(name: str, messages: Sequence[BaseMessage]) -> int:
    return await areport(name, messages)


def _echo(state: MessagesState) -> dict[str, Any]:
    return {
        "messages": [
            AIMessage(
                " ".join(message.text for message in state["messages"] if message.type == "human")
            )
        ]
    }


echo = StateGraph(MessagesState).add_node("echo", _echo).add_edge(START, "echo").compile()
"""The project's second graph, which repeats everything that its thread has received."""


async def _delegate(state: MessagesState) -> Any:
    client = get_client()
    thread_id = (await client.threads.create())["thread_id"]
    await client.runs.wait(thread_id, "echo", input={"messages": [state["messages"][-1].text]})
    return {"messages": [AIMessage(thread_id)]}


delegating = StateGraph(MessagesState).add_node(_delegate).add_edge(START, "_delegate").compile()
"""Passes its message to a new thread, and replies with that thread's id."""


async def _configure(state: MessagesState) -> Any:
    assistant = await get_client().assistants.create("echo", name=state["messages"][-1].text)
    return {"messages": [AIMessage(assistant["assistant_id"])]}


configuring = StateGraph(MessagesState).add_node(_configure).add_edge(START, "_configure").compile()
"""Names a new assistant after its message, and replies with that assistant's id."""
