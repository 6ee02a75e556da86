# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The stream writers of one client share their requests, and stay independent."""

import concurrent.futures
import itertools
import json
import os
import threading

import pytest
from runs import advance
from streamed import LIMIT, read, shown, trace

from hawserdb import Hawser, HawserError, NotFound, OutcomeUnknown, OwnershipLost, durable
from hawserdb._store import stream_sender
from hawserdb._store.stream_writer import Output, StreamWriter
from hawserdb._tasks.scheduler import blocking
from hawserdb._tasks.waits import Flag, block

names = itertools.count()


class Wire:
    """Records the appends of all clients, and can delay them or make them fail."""

    def __init__(self):
        self.shared, self.alone = [], []  # the number of parts of each request, and the agents
        self.gates = {}  # the flags for which the single appends of some agents wait
        self.arrived = threading.Event()  # set when an append waits for a flag
        self.fault = lambda: None  # returns None, "refuse" or "lose" for a shared request

    async def send(self, request, path, body):
        """Send an append."""
        if path == "stream-appends":
            self.shared.append(body.count(b'{"agent": '))
            fault = self.fault()
            if fault == "refuse":
                raise HawserError("this node has no such route", code="unimplemented")
            answer = await request()
            if fault == "lose":
                raise OutcomeUnknown("the response was lost")
            return answer
        self.alone.append(name := path.removeprefix("streams/"))
        if name in self.gates:
            self.arrived.set()
            await self.gates[name].wait(LIMIT)
        return await request()


@pytest.fixture
def wire(monkeypatch):
    """The appends of all clients."""
    request, wire = Hawser._request, Wire()

    async def send(self, method, path, **options):
        if method != "POST" or not path.startswith(("streams/", "stream-appends")):
            return await request(self, method, path, **options)
        return await wire.send(
            lambda: request(self, method, path, **options), path, options["body"]
        )

    monkeypatch.setattr(Hawser, "_request", send)
    return wire


@pytest.fixture
def client(hawser):
    """A client with a sender of its own."""
    with Hawser(hawser.url, timeout=LIMIT) as client:
        yield client


def new_agent(client):
    agent = client.agent(f"sharing/{next(names)}")
    agent.save({})
    return agent


def output_of(agent, **options):
    return Output(StreamWriter(agent._db, lambda: agent, **options), "step")


def stall(client, wire):
    """Begin an append that stays in flight, and return the flag that lets it continue."""
    agent, gate = new_agent(client), Flag()
    wire.gates[agent.name] = gate
    wire.arrived.clear()
    output_of(agent).add(b"0")
    assert wire.arrived.wait(LIMIT)
    return gate


def send_together(client, wire, outputs, value=b'"a"'):
    """Make each output commit a value while another request is in flight."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(stream_sender, "MAX_DELAY", LIMIT)
        gate = stall(client, wire)
        for output in outputs:
            output.add(value)
            output.commit()
        gate.set()
    wire.gates.clear()


def flush(outputs):
    for output in outputs:
        block(output.writer.flush())


def test_a_lone_stream_uses_the_route_of_one_append(client, wire):
    output = output_of(agent := new_agent(client))
    for number in range(3):
        output.add(b"%d" % number)
        flush([output])
    assert (wire.shared, wire.alone) == ([], [agent.name] * 3)


def test_appends_that_arrive_during_a_request_share_the_next_ones(client, wire):
    agents = [new_agent(client) for _ in range(stream_sender.MAX_PARTS + 2)]
    outputs = [output_of(agent) for agent in agents]
    send_together(client, wire, outputs)
    flush(outputs)
    assert max(wire.shared) == stream_sender.MAX_PARTS  # the rest may overtake the full request
    assert agents[0].name not in wire.alone
    for agent in (agents[0], agents[-1]):
        assert trace(read(agent, "commit")) == ["a", "<commit>"]


def test_each_stream_keeps_its_own_fence_and_errors(client, wire):
    large, owned, taken = (new_agent(client) for _ in range(3))
    text = "x" * stream_sender.MAX_PART
    with owned.claim(ttl=600) as owner, taken.claim(ttl=600) as former:
        taken.unclaim("test")
        outputs = [output_of(each) for each in (owner, former, client.agent("sharing/missing"))]
        big = output_of(large)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(stream_sender, "MAX_DELAY", LIMIT)
            gate = stall(client, wire)
            big.add(json.dumps(text).encode())
            for output in outputs:
                output.add(b'"a"')
            gate.set()
            flush([*outputs, big])
    assert [type(output.error) for output in outputs] == [type(None), OwnershipLost, NotFound]
    assert len(wire.shared) == 1
    assert owned.name not in wire.alone
    assert large.name in wire.alone
    assert trace(read(owned, "chunk")) == ["a"]
    assert trace(read(large, "chunk")) == [text]


def test_a_stalled_or_blocked_stream_does_not_hold_the_others(client, wire):
    blocked, may_continue = new_agent(client), threading.Event()

    def wait_for_agent():
        with blocking():
            may_continue.wait(2 * LIMIT)
        return blocked

    waiting = Output(StreamWriter(client, wait_for_agent, peek=lambda: None), "step")
    others = [output_of(new_agent(client)) for _ in range(2)]
    send_together(client, wire, [waiting, *others])
    flush(others)
    gate = stall(client, wire)
    output_of(late := new_agent(client)).add(b'"late"')
    assert trace(read(late, "chunk")) == ["late"]
    assert blocked.name not in wire.alone
    gate.set()
    may_continue.set()
    assert trace(read(blocked, "commit")) == ["a", "<commit>"]


@pytest.mark.parametrize("fault", ["refuse", "lose"])
def test_writers_append_alone_for_a_while_after_a_shared_request_fails(
    client, wire, monkeypatch, fault
):
    monkeypatch.setattr(stream_sender, "ALONE_TIME", 10 * LIMIT)
    wire.fault = lambda: fault
    agents = [new_agent(client) for _ in range(3)]
    for value in (b'"a"', b'"b"'):
        outputs = [output_of(agent) for agent in agents]
        send_together(client, wire, outputs, value)
        flush(outputs)
    assert wire.shared == [3]
    for agent in agents:
        chunks = [event.value for event in read(agent, "commit", 2) if event.type == "chunk"]
        assert chunks == ["a", "b"]


@pytest.mark.parametrize(("fault", "requests"), [("lose", 3), ("refuse", 2)])
def test_writers_keep_sharing_after_an_outage_but_not_after_a_downgrade(
    client, wire, monkeypatch, fault, requests
):
    monkeypatch.setattr(stream_sender, "ALONE_TIME", 10 * LIMIT)
    wire.fault = iter([None, fault, None]).__next__
    agents = [new_agent(client) for _ in range(2)]
    for value in (b'"a"', b'"b"', b'"c"'):
        outputs = [output_of(agent) for agent in agents]
        send_together(client, wire, outputs, value)
        flush(outputs)
    assert wire.shared == [2] * requests
    for agent in agents:
        chunks = [event.value for event in read(agent, "commit", 3) if event.type == "chunk"]
        assert chunks == ["a", "b", "c"]


def test_the_limit_of_a_part_includes_the_name_of_its_agent(client, wire):
    agents = [client.agent(f"{'é' * 250}/{next(names)}") for _ in range(2)]
    for agent in agents:
        agent.save({})
    outputs = [output_of(agent) for agent in agents]
    send_together(client, wire, outputs, b'"%b"' % (b"x" * 15_000))
    flush(outputs)
    assert (wire.shared, [output.error for output in outputs]) == ([], [None, None])


def test_parallel_runs_keep_their_order_through_faults(db, wire, monkeypatch):
    monkeypatch.setattr(stream_sender, "ALONE_TIME", 0)
    monkeypatch.setattr(stream_sender, "MAX_DELAY", LIMIT)
    faults, ids, gates = itertools.cycle(["lose", None, "refuse"]), "abcdef", []
    wire.fault = lambda: next(faults)
    before = threading.Barrier(len(ids), lambda: gates.append(stall(db, wire)), LIMIT)
    after = threading.Barrier(len(ids), lambda: gates.pop().set(), LIMIT)
    together = threading.Barrier(len(ids), timeout=LIMIT)

    @durable.workflow
    def count(run):
        def begin():
            before.wait()
            run.stream("0")
            after.wait()

        def stream(digit):
            together.wait()
            run.stream(digit)

        run.step("begin", begin, retries=0)
        for digit in "123456789":
            run.step(digit, stream, digit, retries=0)

    with concurrent.futures.ThreadPoolExecutor(len(ids)) as pool:
        list(pool.map(lambda run_id: advance(db, count, run_id), ids))
    assert wire.shared[0] == len(ids)
    for run_id in ids:
        assert shown(read(db.agent(f"runs/{run_id}"))) == "0123456789"


@pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork")
@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_a_forked_child_does_not_wait_for_the_tasks_of_its_parent(client, wire, monkeypatch):
    monkeypatch.setattr(stream_sender, "MAX_DELAY", 10 * LIMIT)
    of_parent, of_child = new_agent(client), new_agent(client)
    gate = stall(client, wire)
    output_of(of_parent).add(b'"parent"')
    pid = os.fork()
    if not pid:
        try:
            (output := output_of(of_child)).add(b'"child"')
            block(output.writer._changed.wait_for(lambda: output.writer._done, LIMIT))
        finally:
            os._exit(0)
    os.waitpid(pid, 0)
    assert trace(read(of_child, "chunk")) == ["child"]
    gate.set()
    assert trace(read(of_parent, "chunk")) == ["parent"]
