# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The example with real HAProxy, nodes and LangGraph servers, for `make suite NAME=proxy`."""

from __future__ import annotations

import contextlib
import itertools
import time
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import jwt
import pytest
from common import wait_for
from deployment import Cluster, Deployment
from langgraph_sdk import get_sync_client

from hawserdb import Hawser

TIMEOUT = 120  # seconds
PROXY_TIMEOUT = 30  # seconds, as in haproxy.cfg
HEARTBEAT = 5  # seconds
UNAVAILABLE = {"detail": "the cluster that stores your threads is unavailable; try again later"}
UNAUTHORIZED = {"detail": "the token is missing, invalid or expired; log in again"}


@pytest.fixture(scope="module")
def shared() -> Iterator[Deployment]:
    with Deployment() as deployment:
        deployment.install({"held": f"{Path(__file__).resolve().with_name('held.py')}:graph"})
        try:
            deployment.add_cluster("east")
            deployment.add_cluster("west")
            deployment.start_proxy()
            yield deployment
        finally:
            print(deployment.logs())


@pytest.fixture
def deployment(shared: Deployment) -> Deployment:
    """Return the deployment, with all its processes running."""
    recover(shared)
    return shared


def recover(deployment: Deployment) -> None:
    for cluster in deployment.clusters.values():
        cluster.recover()
    deployment.await_checks()


def say(text: object) -> dict[str, Any]:
    return {"messages": [{"role": "user", "content": str(text)}]}


def texts(values: Any) -> list[str]:
    return [message["content"] for message in values["messages"]]


def has_thread(cluster: Cluster, thread: str) -> bool:
    """Report whether the nodes store a thread, without asking a LangGraph server."""
    with Hawser(cluster.env["HAWSER_URL"], timeout=TIMEOUT) as hawser:
        return hawser.agent(f"server/threads/{thread}").load(default=None) is not None


def clusters_with(deployment: Deployment, thread: str) -> list[str]:
    return [name for name, each in deployment.clusters.items() if has_thread(each, thread)]


class User:
    """A new user with one thread, which the first run creates."""

    def __init__(self, deployment: Deployment, new_users: str, name: str = "") -> None:
        self.name, self.thread = name or f"user-{uuid.uuid4()}", str(uuid.uuid4())
        self.token = deployment.login(self.name, new_users)
        self.port = deployment.port

    def request(self, graph: str, text: object, port: int | None = None) -> httpx.Request:
        """Return the request that streams a run, by default through the proxy."""
        return httpx.Request(
            "POST",
            f"http://127.0.0.1:{port or self.port}/threads/{self.thread}/runs/stream",
            headers={"Authorization": f"Bearer {self.token}"},
            json={
                "assistant_id": graph,
                "input": say(text),
                "if_not_exists": "create",
                "stream_mode": ["custom", "values"],
            },
        )

    def sdk(self) -> Any:
        return get_sync_client(
            url=f"http://127.0.0.1:{self.port}",
            api_key=None,
            headers={"Authorization": f"Bearer {self.token}"},
            timeout=TIMEOUT,
        )

    def talk(self) -> str:
        """Stream a turn of the example's graph, and return its tokens."""
        with self.sdk() as sdk:
            parts = sdk.runs.stream(
                self.thread,
                "chat",
                input=say("Hi"),
                stream_mode="messages-tuple",
                if_not_exists="create",
            )
            return "".join(part.data[0]["content"] for part in parts if part.event == "messages")

    def messages(self) -> list[str]:
        with self.sdk() as sdk:
            return texts(sdk.threads.get_state(self.thread)["values"])


class Hold:
    """The file that controls a run of the graph ``held``."""

    def __init__(self, folder: Path) -> None:
        self.path = folder / "attempts"

    def attempts(self) -> list[str]:
        """Return the cluster of each attempt so far."""
        return self.path.read_text().split()

    def release(self) -> None:
        self.path.with_suffix(".released").touch()


@pytest.fixture
def hold(tmp_path: Path) -> Iterator[Hold]:
    hold = Hold(tmp_path)
    yield hold
    hold.release()


def send(request: httpx.Request) -> httpx.Response:
    with httpx.Client(timeout=TIMEOUT, trust_env=False) as client:
        return client.send(request)


@contextlib.contextmanager
def held_stream(user: User, hold: Hold) -> Iterator[Iterator[str]]:
    """Start a held run, and yield the lines after its event "waiting".

    The run cannot end before that event has arrived, so a proxy that buffers fails here. Unlike
    the SDK, this client does not reconnect, so a broken connection raises an error.
    """
    with (
        httpx.Client(timeout=TIMEOUT, trust_env=False) as client,
        contextlib.closing(client.send(user.request("held", hold.path), stream=True)) as response,
    ):
        lines = response.raise_for_status().iter_lines()
        assert 'data: "waiting"' in itertools.islice(lines, 100)
        yield lines


def test_each_user_reaches_their_cluster(deployment: Deployment) -> None:
    for name in ("east", "west"):
        user = User(deployment, name)
        answer = f"Hello from {name}."
        assert [user.talk(), user.talk()] == [answer, answer]
        assert user.messages() == ["Hi", answer, "Hi", answer]
        assert clusters_with(deployment, user.thread) == [name]


def test_users_of_one_cluster_share_no_records(deployment: Deployment) -> None:
    owner, other = User(deployment, "east"), User(deployment, "east")
    owner.talk()
    with owner.sdk() as own, other.sdk() as foreign:
        own.store.put_item(["notes"], "city", {"name": "Oslo"})
        assert len(own.threads.search()) == 1
        assert len(own.store.search_items(["notes"])["items"]) == 1
        assert foreign.threads.search() == []
        assert foreign.store.search_items(["notes"])["items"] == []
        assert foreign.store.list_namespaces()["namespaces"] == []


def test_a_user_may_have_any_name(deployment: Deployment) -> None:
    names = ["ada", "Ada", "ada ", "ada@example.com", "ada/notes", "*", "..", "langgraph", "zoë 😀"]
    names += ['a","cluster":"west', "'; DROP TABLE users; --", "a\r\nCluster: west", "x" * 2000]
    users = [User(deployment, "east", name) for name in names]
    for user in users:
        with user.sdk() as sdk:
            sdk.threads.create(thread_id=user.thread, metadata={"owner": "ada"})
            sdk.store.put_item(["notes"], "name", {"name": user.name})
    for user in users:
        with user.sdk() as sdk:
            threads = sdk.threads.search(metadata={"owner": "ada"})
            assert [thread["thread_id"] for thread in threads] == [user.thread]
            items = sdk.store.search_items(["notes"])["items"]
            assert [item["value"] for item in items] == [{"name": user.name}]
            assert sdk.store.list_namespaces()["namespaces"] == [items[0]["namespace"]]
        assert clusters_with(deployment, user.thread) == ["east"]


def test_the_wrong_cluster_refuses_a_request(deployment: Deployment, hold: Hold) -> None:
    user = User(deployment, "east")
    with held_stream(user, hold):
        for port in deployment.clusters["west"].ports:
            response = send(user.request("held", hold.path, port))
            assert response.status_code == 421
            assert "belongs to the cluster east" in response.json()["detail"]
    assert set(hold.attempts()) == {"east"}
    assert clusters_with(deployment, user.thread) == ["east"]


def test_only_the_token_selects_the_cluster(deployment: Deployment) -> None:
    user = User(deployment, "east")
    request = user.request("chat", "Hi")
    request.headers.update(
        {"Cluster": "west", "X-Cluster": "west", "Cookie": "cluster=west", "Host": "west"}
    )
    assert "Hello from east." in send(request).text
    assert clusters_with(deployment, user.thread) == ["east"]


def test_a_second_token_cannot_take_a_user_to_another_cluster(deployment: Deployment) -> None:
    users = {name: User(deployment, name) for name in ("east", "west")}
    for first, second in itertools.permutations(users):
        request = users[first].request("chat", "Hi")
        headers = [*request.headers.items(), ("Authorization", f"Bearer {users[second].token}")]
        response = send(httpx.Request("POST", request.url, headers=headers, content=request.read()))
        assert f"Hello from {first}." in response.text
        assert clusters_with(deployment, users[first].thread) == [first]


def test_the_proxy_and_the_servers_refuse_bad_tokens(deployment: Deployment) -> None:
    user = User(deployment, "east")
    valid = {"sub": user.name, "cluster": "west"}
    claims = jwt.decode(deployment.sign(**valid), options={"verify_signature": False})
    unsigned, _, _ = deployment.sign(**valid).rpartition(".")
    _, _, signature_for_east = user.token.rpartition(".")
    refused_by_proxy = {
        "missing": None,
        "malformed": "not-a-token",
        "edited cluster": f"{unsigned}.{signature_for_east}",
        "no signature": jwt.encode(claims, "", algorithm="none"),
        "another algorithm": jwt.encode(claims, "x" * 32, algorithm="HS256"),
        "expired": deployment.sign(**valid, exp=int(time.time()) - 1),
        "no expiry": deployment.sign(**valid, exp=None),
        "no cluster": deployment.sign(sub=user.name),
    }
    refused_by_servers = {
        "another audience": deployment.sign(**valid, aud="mail"),
        "no user": deployment.sign(cluster="west"),
        "not yet valid": deployment.sign(**valid, nbf=int(time.time()) + 3600),
    }
    for case, token in {**refused_by_proxy, **refused_by_servers}.items():
        for port in (deployment.port, deployment.clusters["west"].ports[0]):
            request = user.request("chat", "Hi", port)
            del request.headers["Authorization"]
            if token:
                request.headers["Authorization"] = f"Bearer {token}"
            response = send(request)
            assert (response.status_code, response.json()) == (401, UNAUTHORIZED), case
            is_from_proxy = "server" not in response.headers
            assert is_from_proxy == (port == deployment.port and case in refused_by_proxy), case
    assert clusters_with(deployment, user.thread) == []


def test_an_unknown_cluster_has_no_fallback(deployment: Deployment) -> None:
    user = User(deployment, "east")
    for name in ("south", "nodes-east"):
        user.token = deployment.sign(sub=user.name, cluster=name)
        response = send(user.request("chat", "Hi"))
        assert (response.status_code, response.json()) == (503, UNAVAILABLE)


def test_the_servers_decide_which_sites_may_call(deployment: Deployment) -> None:
    user = User(deployment, "east")
    for origin, status in (("https://other.example.com", 403), ("http://localhost:3000", 200)):
        request = user.request("chat", "Hi")
        request.headers["Origin"] = origin
        asked = {"Origin": origin, "Access-Control-Request-Method": "POST"}
        preflight = send(httpx.Request("OPTIONS", request.url, headers=asked))
        assert preflight.status_code == 204
        assert "Authorization" in preflight.headers["Access-Control-Allow-Headers"]
        assert send(request).status_code == status
    assert user.messages() == ["Hi", "Hello from east."]


def test_a_silent_stream_outlasts_the_timeouts(deployment: Deployment, hold: Hold) -> None:
    with held_stream(User(deployment, "east"), hold) as lines:
        for _ in range(PROXY_TIMEOUT // HEARTBEAT + 2):
            assert ": heartbeat" in lines
        hold.release()
        assert '"released"' in "".join(lines)


def test_a_stream_survives_the_kill_of_its_server(deployment: Deployment, hold: Hold) -> None:
    user, east = User(deployment, "east"), deployment.clusters["east"]
    first, second = east.by_port.values()
    east.kill(second)  # so that the first server has both the run and its stream
    with user.sdk() as sdk:
        parts = sdk.runs.stream(
            user.thread,
            "held",
            input=say(hold.path),
            stream_mode=["custom", "values"],
            if_not_exists="create",
        )
        assert "waiting" in (part.data for part in parts)
        recover(deployment)
        east.kill(first)
        assert User(deployment, "east").talk() == "Hello from east."
        hold.release()
        states = [texts(part.data) for part in parts if part.event == "values"]
    assert states[-1] == [str(hold.path), "released"]
    assert len(hold.attempts()) >= 2
    assert set(hold.attempts()) == {"east"}


@pytest.mark.parametrize("lost", ["all processes", "two nodes"])
def test_a_lost_cluster_stops_only_its_users(deployment: Deployment, hold: Hold, lost: str) -> None:
    east, west = deployment.clusters["east"], deployment.clusters["west"]
    spared, affected = User(deployment, "east"), User(deployment, "west")
    spared_hold = Hold(hold.path.parent / "spared")
    spared_hold.path.parent.mkdir()
    victims = [*west.by_port.values(), *west.nodes] if lost == "all processes" else west.nodes[:2]
    affected.talk()

    def is_refused_by_proxy() -> bool:
        request = affected.request("chat", "Hi")
        url = request.url.copy_with(path=f"/threads/{affected.thread}")
        credentials = {"Authorization": request.headers["Authorization"]}
        response = send(httpx.Request("GET", url, headers=credentials))
        return (response.status_code, response.json()) == (503, UNAVAILABLE)

    with held_stream(spared, spared_hold) as spared_lines:
        with held_stream(affected, hold):
            for process in victims:
                west.kill(process)
        wait_for(is_refused_by_proxy, "the proxy's error")
        response = send(affected.request("chat", "This message is refused."))
        assert (response.status_code, response.json()) == (503, UNAVAILABLE)
        spared_hold.release()
        assert '"released"' in "".join(spared_lines)
    assert spared.talk() == "Hello from east."
    assert not has_thread(east, affected.thread)

    hold.release()
    recover(deployment)
    answer = affected.talk()  # waits in the thread's queue for the interrupted run
    assert answer == "Hello from west."
    assert affected.messages() == ["Hi", answer, str(hold.path), "released", "Hi", answer]
    assert set(hold.attempts()) == {"west"}


def test_a_third_cluster_moves_no_user(deployment: Deployment, hold: Hold) -> None:
    users = {name: User(deployment, name) for name in ("east", "west")}
    for user in users.values():
        user.talk()
    with held_stream(User(deployment, "west"), hold) as lines:
        deployment.add_cluster("north", servers=1)
        deployment.reload_proxy()
        newcomer = User(deployment, "north")
        assert newcomer.talk() == "Hello from north."
        hold.release()
        assert '"released"' in "".join(lines)
    assert clusters_with(deployment, newcomer.thread) == ["north"]
    for name, user in users.items():
        user.token = deployment.login(user.name, new_users="north")
        user.talk()
        assert user.messages() == ["Hi", f"Hello from {name}."] * 2
        assert clusters_with(deployment, user.thread) == [name]
