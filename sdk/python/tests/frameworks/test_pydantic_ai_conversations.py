# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Compares HawserConversationStore with the store in memory of Pydantic AI.

Pydantic AI publishes no tests of stores.
"""

from __future__ import annotations

import asyncio
import functools
import itertools
import random
import uuid
from typing import Any
from unittest import mock

import pytest
from outages import check_in_outages
from pydantic_ai import (
    Agent,
    BinaryImage,
    Conversation,
    ModelRequest,
    ModelResponse,
    TextPart,
    UserPromptPart,
)
from pydantic_ai.conversation_store import (
    ConversationConflict,
    ConversationStore,
    InMemoryConversationStore,
)
from pydantic_ai.exceptions import UserError
from pydantic_ai.models.test import TestModel
from pydantic_ai.tools import DeferredToolRequests
from seed import chosen_seed

from hawserdb import Hawser, testing
from hawserdb.pydantic_ai import HawserConversationStore

IDS = ("a", "a/b", "", "Größe ", "x" * 600)


def processes(hawser: Hawser) -> list[ConversationStore]:
    """Return two stores that share the same, initially empty, conversations."""
    prefix = f"conversations/{uuid.uuid4()}"
    return [HawserConversationStore(hawser, prefix=prefix) for _ in range(2)]


def said(text: Any) -> ModelRequest:
    return ModelRequest(parts=[UserPromptPart(text)])


def texts(messages: Any) -> list[Any]:
    return [message.parts[0].content for message in messages]


async def act(
    store: ConversationStore, choose: random.Random, held: dict[str, Conversation]
) -> Any:
    """Make a random call. ``held`` has the copies that were loaded earlier, which may be stale."""
    name, scope = choose.choice(IDS), choose.choice([None, None, None, "anna", "bob"])
    kind = choose.choice(
        ["load", "save", "save", "save", "rewrite", "branch", "return", "fork", "update", "delete"]
    )
    if choose.random() < 0.7 or name not in held:
        held[name] = await store.load(
            name, limit=choose.choice([None, None, 0, 2])
        ) or Conversation(conversation_id=name)
    mine, at = held[name], choose.randrange(3)
    if kind in ("save", "rewrite"):
        mine.messages[len(mine.messages) if kind == "save" else at :] = [
            said(str(choose.random())) for _ in range(at)
        ]
        mine.usage.requests += 1
        return texts(entry.message for entry in await store.save(mine, scope=scope))
    if kind == "branch":
        return texts(
            (await store.branch(name, at=at, expected_revision=mine.revision, scope=scope)).messages
        )
    if kind == "return" and (record := await store.read_record(name)) and record.branches:
        return texts(
            (
                await store.branch(
                    name, from_entry=record.branches[0], expected_revision=mine.revision
                )
            ).messages
        )
    if kind == "fork":
        return texts(
            (
                await store.fork(
                    name, at=at or None, new_conversation_id=choose.choice(IDS), scope=scope
                )
            ).messages
        )
    if kind == "update":
        title = choose.choice([{}, {"title": "Ropes"}, {"title": "Knots", "expected_title": None}])
        return (
            await store.update(name, metadata={"notes": "long " * 1000 * at}, scope=scope, **title)
        ).title
    if kind == "delete":
        await store.delete(name, scope=scope)
    return texts(mine.messages)


async def story(stores: list[ConversationStore], seed: int) -> list[Any]:
    """Return the observable results of random calls that alternate between the stores."""
    choose, held, told = random.Random(seed), {}, []
    for number, store in zip(range(200), itertools.cycle(stores)):
        try:
            told.append(await act(store, choose, held))
        except UserError as error:
            told.append(repr(error))
        if number % 5 == 0:
            for one in await store.list_conversations(
                scope=choose.choice([None, "anna"]), limit=choose.choice([None, 2])
            ):
                ends = [
                    one.head_id,
                    one.forked_at if one.forked_at == one.head_id else None,
                    *one.branches,
                ]
                histories = [
                    texts(entry.message for entry in await store.read_history(end)) for end in ends
                ]
                told.append(
                    (
                        one.conversation_id,
                        one.scope,
                        one.title,
                        one.metadata,
                        one.usage,
                        one.forked_from,
                        histories,
                    )
                )
    return told


def check_like_the_store_in_memory(hawser: Hawser) -> None:
    seed = chosen_seed()
    assert asyncio.run(story(processes(hawser), seed)) == asyncio.run(
        story([InMemoryConversationStore()], seed)
    )


def check_one_writer_wins_each_revision(hawser: Hawser) -> None:
    stores = processes(hawser)

    async def write(store: ConversationStore, who: int) -> None:
        for number in range(5):
            while True:
                conversation = await store.load("shared") or Conversation(conversation_id="shared")
                conversation.messages.append(said(f"{who} {number}"))
                try:
                    await store.save(conversation)
                    break
                except ConversationConflict:
                    pass
            await store.update(
                "shared",
                **({"title": f"title {number}"} if who == 0 else {"metadata": {"n": number}}),
            )

    async def run() -> None:
        await asyncio.gather(*(write(stores[who % 2], who) for who in range(3)))
        assert sorted(texts((await stores[0].load("shared")).messages)) == [
            f"{who} {n}" for who in range(3) for n in range(5)
        ]
        [record] = await stores[1].list_conversations()
        assert (record.title, record.metadata) == ("title 4", {"n": 4})

    asyncio.run(run())


def test_tells_what_the_store_in_memory_tells(hawser: testing.Server) -> None:
    check_like_the_store_in_memory(hawser)


def test_one_writer_wins_each_revision(hawser: testing.Server) -> None:
    check_one_writer_wins_each_revision(hawser)


def test_works_while_leaders_are_killed() -> None:
    check_in_outages(check_like_the_store_in_memory, check_one_writer_wins_each_revision)


def test_another_process_continues_a_run_that_waits_for_an_approval(hawser: testing.Server) -> None:
    first, second = processes(hawser)
    agent = Agent(TestModel(), output_type=[str, DeferredToolRequests])

    @agent.tool_plain(requires_approval=True)
    def ship(order: int) -> str:
        return "shipped"

    async def run() -> None:
        result = await agent.run(
            ["Ship it", BinaryImage(bytes(range(256)), media_type="image/png")]
        )
        await first.save(result)
        loaded = await second.load(result.conversation.conversation_id)
        assert loaded == result.conversation
        approvals = loaded.deferred_tool_requests.build_results(approve_all=True)
        result = await agent.run(conversation=loaded, deferred_tool_results=approvals)
        assert len(await second.save(result)) == 2
        assert "shipped" in result.output
        assert await first.load(loaded.conversation_id) == result.conversation

    asyncio.run(run())


def test_keeps_half_an_emoji(hawser: testing.Server) -> None:
    first, second = processes(hawser)
    conversation = Conversation(
        conversation_id="cut \ud83d",
        messages=[said("a\u2028\r\n"), ModelResponse([TextPart("cut \ud83d")])],
    )
    asyncio.run(first.save(conversation))
    assert asyncio.run(second.load("cut \ud83d")) == conversation


def test_an_entry_is_found_by_its_id_while_a_fork_has_it(hawser: testing.Server) -> None:
    first, second = processes(hawser)
    kept, dropped = asyncio.run(
        first.save(Conversation(conversation_id="a", messages=[said("one"), said("two")]))
    )
    asyncio.run(first.fork("a", at=1))
    assert asyncio.run(second.read_entry(dropped.id)) == dropped
    asyncio.run(first.delete("a"))
    assert asyncio.run(second.read_entry(kept.id)) == kept
    with pytest.raises(KeyError):
        asyncio.run(second.read_entry(dropped.id))


def test_a_list_reads_no_messages_and_a_load_no_other_conversation(hawser: testing.Server) -> None:
    first, second = processes(hawser)
    for name in "abc":
        asyncio.run(
            first.save(Conversation(conversation_id=name, messages=[said(name)]), scope="anna")
        )
    with mock.patch.object(hawser, "call", wraps=hawser.call) as call:
        assert [
            record.conversation_id
            for record in asyncio.run(second.list_conversations(scope="anna"))
        ] == ["c", "b", "a"]
        assert [made.args[1] for made in call.call_args_list] == ["agents"]
        call.reset_mock()
        asyncio.run(second.fork("b", new_conversation_id="d"))
        assert {made.args[1].rpartition("/")[2] for made in call.call_args_list} == {"b", "d"}


@pytest.mark.parametrize(
    "method", ["read_history", "write_record", "write_details", "delete_record"]
)
def test_a_conversation_that_is_replaced_in_the_middle_of_a_call_stays_whole(
    hawser: testing.Server, method: str
) -> None:
    """Another process deletes the conversation, and another user takes its id.

    Both happen just before a method of the store.
    """

    async def race(mine: ConversationStore, theirs: ConversationStore) -> Any:
        async def replace_first(*args: Any, **more: Any) -> Any:
            delattr(mine, method)
            await theirs.delete("a")
            await theirs.save(
                Conversation(conversation_id="a", messages=[said("of bob")]), scope="bob"
            )
            return await getattr(mine, method)(*args, **more)

        await mine.save(Conversation(conversation_id="a", messages=[said("of anna")]), scope="anna")
        setattr(mine, method, replace_first)
        told = []
        for call in (mine.fork, functools.partial(mine.update, title="Ropes"), mine.delete):
            try:
                await call("a", scope="anna")
            except UserError as error:
                told.append(type(error))
        return (
            told,
            [(one.scope, one.title) for one in await mine.list_conversations()],
            texts((await mine.load("a")).messages),
        )

    reference = InMemoryConversationStore()
    assert asyncio.run(race(*processes(hawser))) == asyncio.run(race(reference, reference))
