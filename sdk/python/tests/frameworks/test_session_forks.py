# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A copied session, conversation or task has its own identity, and never changes the original."""

from __future__ import annotations

import asyncio
import uuid

import pytest
from a2a.server.context import ServerCallContext
from a2a.types.a2a_pb2 import ListTasksRequest, Message, Task, TaskPushNotificationConfig, TaskState
from claude_agent_sdk import get_session_messages_from_store, list_sessions_from_store
from copies import COPIES, unchanged
from google.adk.events import Event, EventActions
from pydantic_ai import Agent, Conversation

from hawserdb._adapters.jsonl import name_of
from hawserdb.a2a import (
    HawserPushNotificationConfigStore,
    HawserTaskStore,
    HawserVersionedTaskStore,
)
from hawserdb.adk import HawserSessionService
from hawserdb.claude import HawserSessionStore
from hawserdb.openai import HawserSession
from hawserdb.pydantic_ai import HawserConversationStore

pytestmark = pytest.mark.parametrize("copy", COPIES)
originals = pytest.mark.parametrize("real", ["real", "x" * 600], ids=["plain", "hashed"])


@pytest.fixture
def prefix():
    return uuid.uuid4().hex


def test_openai(hawser, prefix, copy):
    async def main():
        first, second = ({"role": "user", "content": text} for text in ("first", "second"))
        await HawserSession("real", hawser, prefix=prefix).add_items([first])
        copy(hawser, f"{prefix}/real", f"{prefix}/trial")
        trial = HawserSession("trial", hawser, prefix=prefix)
        with unchanged(hawser, f"{prefix}/real"):
            await trial.add_items([second])
            assert (trial.session_id, await trial.get_items()) == ("trial", [first, second])
            assert await trial.pop_item() == second
            await trial.clear_session()

    asyncio.run(main())


def test_claude(hawser, prefix, copy):
    async def main():
        store = HawserSessionStore(hawser, prefix=prefix, project="shop")
        real, trial = ({"project_key": "shop", "session_id": str(uuid.uuid4())} for _ in range(2))
        entry = {
            "type": "user",
            "uuid": "1",
            "sessionId": real["session_id"],
            "message": {"role": "user", "content": "hello"},
        }
        await store.append(real, [entry])
        copy(hawser, f"{prefix}/shop/{real['session_id']}", f"{prefix}/shop/{trial['session_id']}")
        with unchanged(hawser, f"{prefix}/shop/{real['session_id']}"):
            assert {found.session_id for found in await list_sessions_from_store(store)} == {
                real["session_id"],
                trial["session_id"],
            }
            [message] = await get_session_messages_from_store(store, trial["session_id"])
            assert message.session_id == trial["session_id"]
            await store.append(trial, [{"type": "tag"}])
            assert await store.load(trial) == [
                {**entry, "sessionId": trial["session_id"]},
                {"type": "tag"},
            ]
            await store.delete(trial)
        assert await store.load(real) == [entry]

    asyncio.run(main())


@originals
def test_adk(hawser, prefix, copy, real):
    async def main():
        service = HawserSessionService(hawser, prefix=prefix)
        await service.create_session(
            app_name="app", user_id="anna", session_id=real, state={"n": 1, "user:name": "Anna"}
        )
        copy(hawser, name_of(prefix, "app", "anna", real), f"{prefix}/app/bob/trial")
        with unchanged(hawser, f"{prefix}/app/anna"):
            listed = (await service.list_sessions(app_name="app")).sessions
            assert [(session.user_id, session.id) for session in listed] == [
                ("anna", real),
                ("bob", "trial"),
            ]
            await service.append_event(
                listed[1],
                Event(author="bob", actions=EventActions(state_delta={"user:name": "Bob"})),
            )
            trial = await service.get_session(app_name="app", user_id="bob", session_id="trial")
            assert (trial.user_id, trial.id, trial.state) == (
                "bob",
                "trial",
                {"n": 1, "user:name": "Bob"},
            )
            await service.delete_session(app_name="app", user_id=trial.user_id, session_id=trial.id)

    asyncio.run(main())


@originals
def test_pydantic_ai(hawser, prefix, copy, real):
    async def main():
        store, agent = HawserConversationStore(hawser, prefix=prefix), Agent("test")
        await store.save(await agent.run("first", conversation=Conversation(conversation_id=real)))
        copy(hawser, name_of(prefix, real), f"{prefix}/trial")
        with unchanged(hawser, name_of(prefix, real)):
            assert {record.conversation_id for record in await store.list_conversations()} == {
                real,
                "trial",
            }
            assert (await store.update("trial", title="Trial")).conversation_id == "trial"
            copy(hawser, name_of(prefix, real), f"{prefix}/second")
            await store.save(await agent.run("second", conversation=await store.load("second")))
            loaded = await store.load("second")
            assert (loaded.conversation_id, len(loaded.messages)) == ("second", 4)
            copy(hawser, name_of(prefix, real), f"{prefix}/third")
            await store.branch(
                "third", at=1, expected_revision=(await store.load("third")).revision
            )
            assert len((await store.load("third")).messages) == 1
            for name in ("trial", "second", "third"):
                await store.delete(name)
        assert [record.conversation_id for record in await store.list_conversations()] == [real]

    asyncio.run(main())


@originals
def test_a2a_tasks(hawser, prefix, copy, real):
    async def main():
        caller = ServerCallContext()
        store, versioned = (
            kind(hawser, prefix=prefix) for kind in (HawserTaskStore, HawserVersionedTaskStore)
        )
        await store.save(
            Task(id=real, context_id="c", history=[Message(message_id="m", task_id=real)]), caller
        )
        [original] = hawser.agents(prefix)
        copy(hawser, original.name, original.name.rpartition("/")[0] + "/trial")
        with unchanged(hawser, original.name):
            assert {task.id for task in (await store.list(ListTasksRequest(), caller)).tasks} == {
                real,
                "trial",
            }
            stored = await versioned.get("trial", caller)
            assert stored.task == Task(
                id="trial", context_id="c", history=[Message(message_id="m", task_id="trial")]
            )
            stored.task.status.state = TaskState.TASK_STATE_WORKING
            await versioned.save(stored.task, prev_version=stored.version, context=caller)
            assert await store.get("trial", caller) == stored.task
            await store.delete(stored.task.id, caller)

    asyncio.run(main())


def test_a2a_push_configurations(hawser, prefix, copy):
    async def main():
        caller, store = (
            ServerCallContext(),
            HawserPushNotificationConfigStore(hawser, prefix=prefix),
        )
        await store.set_info(
            "real", TaskPushNotificationConfig(id="hook", url="https://example.com"), caller
        )
        [original] = hawser.agents(prefix)
        copy(hawser, original.name, original.name.replace("/real/", "/trial/"))
        with unchanged(hawser, original.name):
            configs = [
                *await store.get_info("trial", caller),
                *await store.get_info_for_dispatch("trial"),
            ]
            assert [config.task_id for config in configs] == ["trial", "trial"]
            await store.delete_info("trial", caller, "hook")
            assert await store.get_info("trial", caller) == []

    asyncio.run(main())
