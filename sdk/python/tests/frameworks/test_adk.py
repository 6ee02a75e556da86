# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks the documented behavior of ADK's session services, for Hawser's and for ADK's own."""

from __future__ import annotations

import asyncio
import itertools
import math
import os
import pathlib
import random
import subprocess
import sys
from typing import Any

import pytest
import yaml
from google.adk.cli.service_registry import ServiceRegistry, _register_services_from_yaml_config
from google.adk.errors._stale_session_error import StaleSessionError
from google.adk.errors.already_exists_error import AlreadyExistsError
from google.adk.errors.session_not_found_error import SessionNotFoundError
from google.adk.events import Event, EventActions
from google.adk.sessions import BaseSessionService, InMemorySessionService, Session
from google.adk.sessions.base_session_service import GetSessionConfig
from google.adk.sessions.sqlite_session_service import SqliteSessionService
from google.genai.types import Blob, Content, Part
from outages import Outages
from seed import chosen_seed

from hawserdb import Hawser, testing
from hawserdb.adk import HawserSessionService

numbers = itertools.count(1)
EXAMPLE = pathlib.Path(__file__).parents[2] / "examples/adk_session.py"


def event(number: int, time: float = 0, state: dict[str, Any] | None = None, **more: Any) -> Event:
    content = Content(role="user", parts=[Part(text=f"🪢 \n{number}")])
    actions = EventActions(state_delta=state or {})
    return Event(
        id=f"e{number}",
        author="user",
        timestamp=time or number,
        content=content,
        actions=actions,
        **more,
    )


def texts(session: Session | None) -> list[str]:
    assert session
    return [found.id for found in session.events]


async def is_refused(service: BaseSessionService, session: Session, one: Event) -> bool:
    try:
        await service.append_event(session, one)
    except StaleSessionError:
        return True
    return False


@pytest.fixture(params=["memory", "sqlite", "hawser"])
def service(request: pytest.FixtureRequest, tmp_path: pathlib.Path) -> BaseSessionService:
    if request.param == "memory":
        return InMemorySessionService()
    if request.param == "sqlite":
        return SqliteSessionService(str(tmp_path / "sessions"))
    return HawserSessionService(request.getfixturevalue("hawser"), prefix=f"adk/{next(numbers)}")


def test_creates_sessions(service: BaseSessionService) -> None:
    async def run() -> None:
        state = {"step": 1, "app:model": "small", "user:name": None, "temp:x": 1}
        made = await service.create_session(
            app_name="a/b", user_id="me", session_id=" s1 ", state=state
        )
        assert (made.id, made.app_name, made.user_id, made.events) == ("s1", "a/b", "me", [])
        assert made.state == {"step": 1, "app:model": "small", "user:name": None}
        assert await service.get_session(app_name="a/b", user_id="me", session_id="s1 ") == made
        with pytest.raises(AlreadyExistsError):
            await service.create_session(
                app_name="a/b", user_id="me", session_id="s1", state={"app:model": "large"}
            )
        other = await service.create_session(app_name="a/b", user_id="..", session_id="  ")
        assert other.id.strip()
        assert other.state == {"app:model": "small"}
        assert await service.get_session(app_name="a", user_id="me", session_id="s1") is None
        assert await service.get_user_state(app_name="a/b", user_id="me") == {"name": None}
        assert await service.get_user_state(app_name="a/b", user_id="you") == {}

    asyncio.run(run())


def test_appends_events(service: BaseSessionService) -> None:
    """Events change the state of each scope. Temporary values and partial events are not stored."""

    async def run() -> None:
        where: Any = {"app_name": "app", "user_id": "me"}
        session = await service.create_session(
            **where, session_id="s", state={"step": 0, "list": [1]}
        )
        await service.create_session(**where, session_id="other")
        state = {"step": 1, "app:a": {"x": 1}, "user:u": [2], "temp:t": 3}
        assert await service.append_event(session, event(1, 1.25, state)) is session.events[0]
        assert session.state == {"list": [1], **state}
        assert session.last_update_time == 1.25
        partial = event(2, partial=True)
        assert await service.append_event(session, partial) is partial
        await service.append_events(
            session, [event(3, state={"app:a": {"y": 1}}), event(4, partial=True), event(5)]
        )
        assert texts(session) == ["e1", "e3", "e5"]
        found = await service.get_session(**where, session_id="s")
        assert found
        assert found.state == {"step": 1, "list": [1], "app:a": {"y": 1}, "user:u": [2]}
        assert found.events == session.events
        assert "temp:t" not in found.events[0].actions.state_delta
        assert found.last_update_time == 5
        other = await service.get_session(**where, session_id="other")
        assert other
        assert other.state == {"app:a": {"y": 1}, "user:u": [2]}
        with pytest.raises(SessionNotFoundError):
            await service.append_event(Session(**where, id="unknown"), event(6))

    asyncio.run(run())


def test_gets_the_events_that_are_asked_for(service: BaseSessionService) -> None:
    async def run() -> None:
        where: Any = {"app_name": "app", "user_id": "me", "session_id": "s"}
        session = await service.create_session(**where)
        for number in range(1, 6):
            await service.append_event(session, event(number, state={"step": number}))
        for config, wanted in (
            (GetSessionConfig(), "12345"),
            (GetSessionConfig(num_recent_events=2), "45"),
            (GetSessionConfig(num_recent_events=0), ""),
            (GetSessionConfig(num_recent_events=9), "12345"),
            (GetSessionConfig(after_timestamp=3), "345"),
            (GetSessionConfig(after_timestamp=2, num_recent_events=1), "5"),
            (GetSessionConfig(after_timestamp=9), ""),
        ):
            found = await service.get_session(**where, config=config)
            assert texts(found) == [f"e{number}" for number in wanted]
            assert found
            assert found.state == {"step": 5}
        short = await service.get_session(**where, config=GetSessionConfig(num_recent_events=1))
        assert short
        await service.append_event(short, event(6))
        assert texts(await service.get_session(**where)) == ["e1", "e2", "e3", "e4", "e5", "e6"]

    asyncio.run(run())


def test_lists_and_deletes(service: BaseSessionService) -> None:
    """Listings start with the least recently updated session, and contain states but no events."""

    async def run() -> None:
        sessions = []
        for number, user in enumerate(["me", "you", "me", "%", ""]):
            state = {
                "n": number,
                "long": "🪢" * 1000 * number,
                f"user:{number}": 1,
                "app:x": number,
            }
            sessions.append(
                await service.create_session(
                    app_name="app", user_id=user, session_id=f"s{number}", state=state
                )
            )
        await service.create_session(app_name="app2", user_id="me")
        for time, number in enumerate([3, 0, 2, 4, 1], start=1):
            await service.append_event(sessions[number], event(number, time, {"time": time}))

        async def listed(user: str | None = None) -> list[tuple[str, str]]:
            found = (await service.list_sessions(app_name="app", user_id=user)).sessions
            for one in found:
                whole = await service.get_session(
                    app_name="app", user_id=one.user_id, session_id=one.id
                )
                assert whole
                assert one == whole.model_copy(update={"events": []})
            return [(one.user_id, one.id) for one in found]

        assert await listed() == [
            ("%", "s3"),
            ("me", "s0"),
            ("me", "s2"),
            ("", "s4"),
            ("you", "s1"),
        ]
        assert await listed("me") == [("me", "s0"), ("me", "s2")]
        assert await listed("") == [("", "s4")]
        assert await listed("nobody") == []
        for _ in range(2):
            await service.delete_session(app_name="app", user_id="me", session_id="s0")
        assert await listed("me") == [("me", "s2")]
        assert await service.get_session(app_name="app", user_id="me", session_id="s0") is None
        assert await service.get_user_state(app_name="app", user_id="me") == {"0": 1, "2": 1}
        with pytest.raises(SessionNotFoundError):
            await service.append_event(sessions[0], event(9, 9))

    asyncio.run(run())


@pytest.mark.parametrize("service", ["sqlite", "hawser"], indirect=True)
def test_refuses_stale_sessions(service: BaseSessionService) -> None:
    """Of two copies of a session, one can append, and the other must be loaded again."""

    async def run() -> None:
        where: Any = {"app_name": "app", "user_id": "me", "session_id": "s"}
        one = await service.create_session(**where)
        begin = one.last_update_time
        two, three = (
            await service.get_session(**where),
            Session(app_name="app", user_id="me", id="s", last_update_time=begin),
        )
        assert two
        assert not await is_refused(service, one, event(1, begin + 1))
        assert await is_refused(service, two, event(2, begin + 2, {"app:x": 1}))
        assert await is_refused(service, three, event(3, begin + 2))
        assert two.events == three.events == []
        two = await service.get_session(**where)
        assert two
        assert two.state == {}
        assert not await is_refused(service, two, event(2, begin + 2))
        assert await is_refused(service, one, event(4, begin + 4))
        assert texts(await service.get_session(**where)) == ["e1", "e2"]

    asyncio.run(run())


def test_tells_what_the_service_in_memory_tells(hawser: testing.Server) -> None:
    """Make random calls on two Hawser services in turn, and compare with the in-memory one."""

    async def run(rng: random.Random) -> None:
        prefix = f"adk/{next(numbers)}"
        mine, reference = (
            [HawserSessionService(hawser, prefix=prefix) for _ in range(2)],
            InMemorySessionService(),
        )
        for number in range(1, 150):
            where: Any = {
                "app_name": "app",
                "user_id": rng.choice("ab"),
                "session_id": rng.choice("xyz"),
            }
            own = rng.choice(mine)
            state = {
                f"{rng.choice(['', 'app:', 'user:', 'temp:'])}{rng.choice('kl')}": rng.choice(
                    [None, number, {"é": [0.1]}]
                )
            }
            both: tuple[BaseSessionService, ...] = (own, reference)
            before = [await service.get_session(**where) for service in both]
            if rng.random() < 0.1:
                for service in both:
                    await service.delete_session(**where)
            elif not before[0] or not before[1]:
                assert before == [None, None]
                for service in both:
                    await service.create_session(**where, state=state)
            else:
                assert before[0].model_dump(exclude={"last_update_time"}) == before[1].model_dump(
                    exclude={"last_update_time"}
                )
                for service, session in zip(both, before, strict=True):
                    assert session
                    await service.append_event(session, event(number, state=dict(state)))
                assert before[0].model_dump() == before[1].model_dump()

    seed = chosen_seed()
    print(f"seed {seed}")  # noqa: T201
    asyncio.run(run(random.Random(seed)))


def test_loses_nothing_beside_others(hawser: testing.Server) -> None:
    """Agents append to one session object concurrently.

    Meanwhile, other processes change the app-scoped state.
    """

    async def run() -> None:
        services = [HawserSessionService(hawser, prefix="adk/beside") for _ in range(3)]
        sessions = [
            await s.create_session(app_name="app", user_id="me", session_id=f"s{i}")
            for i, s in enumerate(services)
        ]

        async def add(place: int, number: int) -> None:
            await services[place].append_event(
                sessions[place], event(number, state={f"app:{number}": place, str(number): 1})
            )

        await asyncio.gather(
            *(add(place, 10 * place + number) for place in range(3) for number in range(8))
        )
        for place, session in enumerate(sessions):
            found = await services[0].get_session(
                app_name="app", user_id="me", session_id=session.id
            )
            assert found
            assert sorted(texts(found)) == sorted(f"e{10 * place + number}" for number in range(8))
            assert found.state == {
                **{f"app:{10 * p + number}": p for p in range(3) for number in range(8)},
                **{str(10 * place + number): 1 for number in range(8)},
            }

    asyncio.run(run())


def test_appends_what_is_long(hawser: testing.Server) -> None:
    """An image and a change of the shared state are saved together.

    Later appends cost only their own size.
    """

    async def run() -> None:
        service = HawserSessionService(hawser)
        where: Any = {"app_name": "long", "user_id": "me", "session_id": "s"}
        session = await service.create_session(**where)
        image = Event(
            id="image",
            author="user",
            content=Content(parts=[Part(inline_data=Blob(data=os.urandom(300_000)))]),
        )
        image.actions.state_delta = {"app:images": 1}
        await service.append_event(session, image)
        for number in range(3):
            await service.append_event(
                session, event(number, image.timestamp + number, {"step": number})
            )
        found = await service.get_session(**where)
        assert found
        assert found.events == session.events
        assert found.state == {"app:images": 1, "step": 2}
        newest = hawser.agent("adk/long/me/s").show().version
        assert newest
        assert newest.size > 400_000
        assert newest.stored_size < 2_000

    asyncio.run(run())


def test_appends_once_though_the_answer_is_lost(hawser: testing.Server) -> None:
    """Append the same event again, as a caller does after a lost response."""

    async def run() -> None:
        where: Any = {"app_name": "lost", "user_id": "me", "session_id": "s"}
        first = await HawserSessionService(hawser).create_session(**where)
        again, time = first.model_copy(deep=True), first.last_update_time
        for session in (first, again, first):
            await HawserSessionService(hawser).append_event(
                session, event(1, time + 1, {"app:n": 1})
            )
            assert texts(session) == ["e1"]
        await HawserSessionService(hawser).append_event(again, event(2, time + 2))
        assert texts(await HawserSessionService(hawser).get_session(**where)) == ["e1", "e2"]

    asyncio.run(run())


def test_loses_nothing_while_leaders_are_killed() -> None:
    async def run(hawser: testing.Server, outages: Outages) -> None:
        service = HawserSessionService(hawser)
        where: Any = {"app_name": "app", "user_id": "me", "session_id": "s"}
        session = await service.create_session(**where)
        number = 0
        while outages.kills < 4:
            number += 1
            await service.append_event(
                session,
                event(number, session.last_update_time, {"step": number, "app:step": number}),
            )
        found = await service.get_session(**where)
        assert found
        assert texts(found) == [f"e{n}" for n in range(1, number + 1)]
        assert found.state == {"step": number, "app:step": number}

    with testing.server(nodes=3) as hawser, Outages(hawser) as outages:
        asyncio.run(run(hawser, outages))


@pytest.mark.full
def test_the_example_remembers(hawser: testing.Server) -> None:
    for count in (1, 2):
        environment = {**os.environ, "HAWSER_URL": hawser.url}
        output = subprocess.run(
            [sys.executable, EXAMPLE], env=environment, capture_output=True, text=True, check=True
        ).stdout
        assert output == f"You have asked {count} times.\n"


def test_the_services_file_of_the_guide_works(
    hawser: testing.Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    registry, guide = ServiceRegistry(), (EXAMPLE.parents[3] / "docs/frameworks/adk.md").read_text()
    _register_services_from_yaml_config(
        yaml.safe_load(guide.partition("```yaml")[2].partition("```")[0]), registry
    )
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    for uri, namespace in (
        ("hawser://", "default"),
        (hawser.url.replace("http", "hawser") + "/web", "web"),
    ):
        service = registry.create_session_service(uri, agents_dir=".")
        asyncio.run(service.create_session(app_name="web", user_id="me", session_id=namespace))
        assert Hawser(hawser.url, namespace=namespace).agent(f"adk/web/me/{namespace}").show().head


@pytest.mark.parametrize("user", ["ends in a space ", "繩" * 200], ids=["space", "long"])
def test_keeps_any_id_and_any_value(hawser: testing.Server, user: str) -> None:
    async def run() -> None:
        one, two = (HawserSessionService(hawser, prefix="adk-odd") for _ in range(2))
        state = {"score": math.nan, "user:best": 1, "app:text": "half \ud83d"}
        session = await one.create_session(
            app_name="a", user_id=user, session_id="s" * 600, state={"first": -math.inf}
        )
        odd = event(1, state=state, avg_logprobs=-math.inf, custom_metadata={"score": math.nan})
        odd.content = Content(
            parts=[
                Part(text="half \ud83d"),
                Part(inline_data=Blob(data=b"\xff\x00", mime_type="image/png")),
            ]
        )
        await one.append_event(session, odd)
        found = await two.get_session(app_name="a", user_id=user, session_id=session.id)
        assert found
        assert found.events[0].content == odd.content
        assert found.events[0].avg_logprobs == -math.inf
        # ADK serializes a state this way.
        assert found.state == {**state, "score": None, "first": None}
        assert await two.get_user_state(app_name="a", user_id=user) == {"best": 1}
        [listed] = (await two.list_sessions(app_name="a", user_id=user)).sessions
        assert (listed.user_id, listed.id, listed.state["user:best"]) == (user, session.id, 1)

    asyncio.run(run())
