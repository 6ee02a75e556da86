# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import gc
import json
import multiprocessing
import socket
import socketserver
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import aged
import pytest
from relay import Relay, impatient
from wait import until

from hawserdb import (
    Agent,
    AsyncHawser,
    Conflict,
    Hawser,
    HawserError,
    OutcomeUnknown,
    Unavailable,
    Watch,
    testing,
)
from hawserdb._tasks.calls import in_thread
from hawserdb._transport.interrupt import Interrupt


def test_repeats_a_lost_save_elsewhere_under_one_key(hawser: testing.Server, agent: Agent) -> None:
    with (
        Relay(hawser.url) as one,
        Relay(hawser.url) as two,
        Hawser(f"{one.url},{two.url}") as client,
    ):
        mine = client.agent(agent.name)
        mine.save(1)
        one.faults, two.faults = ["lose"], ["page"]
        assert mine.save(2).number == aged.version(2)
        first, second, third = [*one.requests[1:2], *two.requests, *one.requests[2:]]
        assert first["Idempotency-Key"] == second["Idempotency-Key"] == third["Idempotency-Key"]
        assert third["Idempotency-Key"] != one.requests[0]["Idempotency-Key"]
        assert first["Hawser-Seen"] == second["Hawser-Seen"] == third["Hawser-Seen"]
        assert [r.get("Hawser-Attempt") for r in (first, second, third)] == [None, "2", "3"]
    assert [v.number for v in agent.versions()] == [aged.version(2), aged.version(1)]


def test_goes_on_after_a_save_of_unknown_outcome(hawser: testing.Server, agent: Agent) -> None:
    with Relay(hawser.url) as relay, Hawser(relay.url) as client:
        mine = client.agent(agent.name)
        mine.save(1)
        relay.faults = ["lose"] + ["page"] * 100
        with pytest.raises(OutcomeUnknown), impatient(client):
            mine.save(2)
        relay.heal(lost=1)
        assert mine.save(3).number == aged.version(3)
        relay.faults = ["page"] * 100
        with pytest.raises(OutcomeUnknown), impatient(client):
            mine.save(4)
        relay.heal(lost=1)
        agent.load()
        agent.save(4)  # the same content from another writer
        agent._db = other = Hawser(hawser.url)
        with other:
            assert agent.save(5).number == aged.version(5)
        with pytest.raises(Conflict):
            mine.save(6)


def test_a_lost_save_is_not_taken_for_one_with_another_schema(
    hawser: testing.Server, agent: Agent
) -> None:
    agent.save(1)
    with Relay(hawser.url) as relay, Hawser(relay.url) as client:
        mine = client.agent(agent.name)
        mine.load()
        relay.faults = ["lose"] + ["page"] * 100
        with pytest.raises(OutcomeUnknown), impatient(client):
            mine.save(2, schema="one")
        relay.heal(lost=1)
        assert mine.save(2, schema="two").schema == "two"


def test_an_owner_creates_an_agent_again_though_an_answer_is_lost(
    hawser: testing.Server, agent: Agent
) -> None:
    for i in range(70):  # a node recognizes a retry only among the newest 64 versions
        agent.save(i)
    agent.delete()
    with (
        Relay(hawser.url) as relay,
        Hawser(relay.url) as client,
        client.agent(agent.name).claim(ttl=600) as own,
    ):
        relay.faults = ["page"]
        assert own.save("new").number == aged.version(72)
        assert relay.faults == []


def test_waits_while_a_node_is_overloaded(hawser: testing.Server, agent: Agent) -> None:
    busy = json.dumps(
        {"code": "overloaded", "retry": "backoff", "detail": "the queue is full"}
    ).encode()
    with Relay(hawser.url) as relay, Hawser(relay.url) as client:
        relay.faults = [busy, busy]
        client.agent(agent.name).save(1)
        assert [r.get("Hawser-Attempt") for r in relay.requests] == [None] * 3
    with Relay(hawser.url) as relay, Hawser(relay.url, timeout=1) as client:
        relay.faults = [busy] * 100
        with pytest.raises(HawserError, match="queue is full") as refused:
            client.agent(agent.name).load()
        assert refused.value.code == "overloaded"


def test_says_that_no_node_is_there(nobody: str) -> None:
    with pytest.raises(Unavailable, match=rf"refused.*HAWSER_URL.*{nobody}"):
        Hawser(nobody, timeout=1).agent("x").save(1)


def test_saves_each_once_while_the_leader_dies() -> None:
    with testing.server(nodes=3) as cluster:
        mine = cluster.agent("x")
        for number in range(1, 201):
            if number == 100:
                threading.Timer(0.01, cluster.kill_leader).start()
            assert mine.save(number).number == aged.version(number)
        assert [v.number for v in mine.versions()] == [aged.version(n) for n in range(200, 0, -1)]
        assert mine.load(version=aged.version(100)) == 100


def test_a_repeated_wait_gets_its_time(hawser: testing.Server, agent: Agent) -> None:
    with Relay(hawser.url) as relay, Hawser(relay.url, timeout=1) as client:
        relay.faults = ["lose"]  # after the node has waited
        query = {"wait_ms": 1500}
        assert client.call("GET", f"messages/{agent.name}", query=query, wait=1.5).json() == {
            "messages": []
        }
        assert len(relay.requests) == 2


def test_a_block_of_this_process_does_not_use_up_a_call(hawser: testing.Server) -> None:
    """Another thread holds the interpreter lock beyond the call's time.

    The attempt of that moment fails.
    """
    with Relay(hawser.url) as relay, Hawser(relay.url, timeout=1) as client:
        relay.faults = [lambda: ctypes.PyDLL(None).usleep(1_500_000)]
        assert client.call("GET", "agents").status == 200


def test_explains_a_port_that_is_not_http():
    class Http2(socketserver.BaseRequestHandler):
        def handle(self):
            self.request.recv(65536)
            # The SETTINGS frame that a gRPC server sends.
            self.request.sendall(bytes([0, 0, 0, 4, 0, 0, 0, 0, 0]))

    with socketserver.TCPServer(("127.0.0.1", 0), Http2) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            with Hawser(f"127.0.0.1:{server.server_address[1]}", timeout=1) as client:
                with pytest.raises(Unavailable, match="not the gRPC port"):
                    client.agent("a").load()
                with pytest.raises(OutcomeUnknown, match="not the gRPC port"):
                    client.agent("a").save(1)
        finally:
            server.shutdown()
            thread.join()


def test_explains_that_endpoints_are_ignored(monkeypatch):
    def refuse(*_):
        raise ConnectionRefusedError

    monkeypatch.setattr(socket.socket, "connect", refuse)
    monkeypatch.delenv("HAWSER_URL", raising=False)
    monkeypatch.setenv("HAWSER_ENDPOINTS", "n1.test:7420")
    with (
        Hawser(timeout=0.1) as client,
        pytest.raises(Unavailable, match="HAWSER_ENDPOINTS applies only to Go"),
    ):
        client.agent("a").load()


def test_a_dropped_watch_closes_its_connection(hawser):
    """The socket must not be part of a reference cycle.

    The garbage collector finalizes the objects of a cycle in any order.
    """
    cycle = [watch := hawser.watch()]
    cycle.append(cycle)
    sock = watch._stream._sock
    del cycle, watch
    gc.collect()
    assert sock.fileno() == -1


def test_a_call_during_garbage_collection_leaves_no_connection(hawser):
    def calls_at_its_end(client):
        try:
            yield
        finally:
            client.call("GET", "agents")

    client = Hawser(hawser.url)
    [endpoint] = client._transport._endpoints
    client.cycle = calls_at_its_end(client)
    next(client.cycle)
    del client
    gc.collect()
    assert not endpoint._idle


def test_a_call_that_outlasts_close_leaves_no_connection(hawser):
    with Relay(hawser.url) as relay, Hawser(relay.url, timeout=120) as client:
        [endpoint] = client._transport._endpoints
        relay.on_request = client.close
        client.call("GET", "agents")
        assert not endpoint._idle
        relay.on_request = lambda: None
        client.call("GET", "agents")
        assert len(endpoint._idle) == 1


def test_a_retry_after_close_leaves_no_connection(hawser):
    with Relay(hawser.url) as relay, Hawser(relay.url, timeout=120) as client:
        relay.faults = [client.close]
        client.call("GET", "agents")
        assert len(relay.requests) == 2
        assert not client._transport._endpoints[0]._idle


@pytest.mark.parametrize("is_down", [False, True])
@pytest.mark.parametrize("kind", ["watch", "stream"])
def test_close_ends_readers(hawser, agent, kind, is_down):
    agent.save(1)
    with (
        Relay(hawser.url) as relay,
        Hawser(relay.url if is_down else hawser.url, timeout=3600) as client,
    ):
        reader = (
            Watch(client, "silent", [], None)
            if kind == "watch"
            else client.agent(agent.name).follow_stream()
        )
        relay.faults = ["page"] * 1000
        events = in_thread(list, reader)
        until(lambda: relay.requests if is_down else reader._stream)
        client.close()
        assert events.result(120) == []
        assert reader._stream is None


def test_close_ends_async_watches_and_no_later_ones(hawser, agent):
    async def main():
        async with AsyncHawser(hawser.url) as client, client.watch(agent.name) as earlier:
            pending = asyncio.ensure_future(anext(earlier, None))
            await asyncio.sleep(0)
            client.close()
            assert await asyncio.wait_for(pending, 120) is None
            async with client.watch(agent.name) as later:
                agent.save(1)
                assert (await anext(later)).name == agent.name

    asyncio.run(main())


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_close_in_a_forked_child_leaves_the_watch_of_the_parent(hawser, agent):
    with Hawser(hawser.url) as client, client.watch(agent.name) as watch:
        stream = watch._stream
        child = multiprocessing.get_context("fork").Process(target=client.close)
        child.start()
        child.join()
        agent.save(1)
        assert next(watch).name == agent.name
        assert watch._stream is stream


@pytest.mark.parametrize("phase", ["connect", "handshake", "backoff"])
def test_an_interrupt_ends_a_call_before_its_request(phase, monkeypatch):
    monkeypatch.setattr("hawserdb._transport.http.MIN_BACKOFF", 1000)
    interrupt = Interrupt(time.monotonic)
    with contextlib.ExitStack() as sockets:
        server, first = (sockets.enter_context(socket.socket()) for _ in range(2))
        server.settimeout(120)
        server.bind(("127.0.0.1", 0))
        if phase != "backoff":
            server.listen(0)
        if phase == "connect":
            first.connect(server.getsockname())  # fills the backlog
        with Hawser(
            f"{'https' if phase == 'handshake' else 'http'}://127.0.0.1:{server.getsockname()[1]}",
            timeout=3600,
        ) as client:
            call = in_thread(lambda: client.call("GET", "agents", interrupt=interrupt))
            if phase == "connect":
                # Connect assigns the local port.
                until(lambda: interrupt._socket and interrupt._socket.getsockname()[1])
            elif phase == "handshake":
                accepted = sockets.enter_context(server.accept()[0])
                assert accepted.recv(1)  # the client has sent its first message, and waits for ours
            else:
                until(lambda: interrupt._changed._waits)
            interrupt.abort()
            assert isinstance(call.exception(60), Unavailable)


def test_a_burst_of_calls_leaves_a_limited_number_of_connections(hawser, monkeypatch):
    monkeypatch.setattr("hawserdb._transport.endpoint.MAX_IDLE", 2)
    with (
        Relay(hawser.url) as relay,
        Hawser(relay.url, timeout=120) as client,
        ThreadPoolExecutor(5) as pool,
    ):
        relay.on_request = threading.Barrier(5, timeout=120).wait
        list(pool.map(lambda _: client.call("GET", "agents"), range(5)))
        assert len(client._transport._endpoints[0]._idle) <= 2
