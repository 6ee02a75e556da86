# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Agents vote in the leader's memory, through one session per client."""

from __future__ import annotations

import contextlib
import random
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from relay import Relay
from test_serve_votes import accounts, note, serving, transact
from test_votes import LONG, credits_of, pay, wallet
from wait import until

from hawserdb import Aborted, Done, Hawser, HawserError, OutcomeUnknown, testing
from hawserdb._agents import kept_states, vote_session
from hawserdb._agents import transact as initiator
from hawserdb._base.errors import from_problem
from hawserdb._tasks.calls import in_thread

pytestmark = pytest.mark.usefixtures("long_leases")

each_runner = pytest.mark.parametrize("runner", ["run", "serve"])


class Recording(Hawser):
    """Records each request of the client's namespace: its method, route and bytes."""

    def __init__(self, url):
        super().__init__(url)
        self.calls = []
        self.lacks_sessions = False

    def call(self, method, path, **options):
        self.calls.append((method, path.partition("/")[0], len(options.get("body") or b"")))
        if self.lacks_sessions and path == "votes":
            path = "vote-failures"  # a node has only routes below this path, as for votes in 0.9.0
        return super().call(method, path, **options)

    def count(self, method, route):
        return sum(call[:2] == (method, route) for call in self.calls)


@pytest.fixture
def client(hawser):
    with Recording(hawser.url) as recording:
        yield recording


@contextlib.contextmanager
def voting(runner, db, prefix, names, prepare=pay):
    """Let existing agents vote during a block."""
    with contextlib.ExitStack() as stack:
        if runner == "serve":
            stack.enter_context(serving(db, prefix, prepare=prepare, start={}, concurrency=4))
        for name in names if runner == "run" else ():
            stack.enter_context(wallet(db, name, prepare=prepare))
        yield


def wallets(db, prefix, count, **fields):
    names = [f"{prefix}/{n}" for n in range(count)]
    for name in names:
        db.agent(name).save({"credits": 100, **fields})
    return names


def text(seed):
    return random.Random(seed).randbytes(100_000).hex()


def is_pending(db, txn):
    with contextlib.suppress(HawserError):
        return db.show_transaction(txn).state == "PENDING"
    return False


@each_runner
def test_a_transfer_takes_five_requests_and_sends_only_changes(
    hawser, agent, client, monkeypatch, runner
):
    monkeypatch.setattr(vote_session, "LINGER", 4)
    monkeypatch.setattr(vote_session, "WAIT", 10)
    monkeypatch.setattr(vote_session, "FIRST_ATTEMPT", LONG)
    a, b = wallets(hawser, agent.name, 2, log=text(0))
    with voting(runner, client, agent.name, [a, b]):
        for _ in range(2):
            client.transact({a: -1, b: 1}, timeout=LONG)
        client.calls.clear()
        for _ in range(10):
            client.transact({a: -1, b: 1}, timeout=LONG)
        calls = [call for call in client.calls if call[1] not in ("messages", "queues")]
    assert {call[:2] for call in calls} == {("POST", "transactions"), ("POST", "votes")}
    assert len(calls) <= 5 * 10
    assert sum(call[2] for call in calls) <= 10_000 * 10
    assert credits_of(hawser, a, b) == [88, 112]


@each_runner
def test_a_large_change_is_uploaded(hawser, agent, client, runner):
    [name] = wallets(hawser, agent.name, 1, log=text(0))

    def prepare(state, request):
        state["credits"] += 1
        state["log"] = text(request.json())

    with voting(runner, client, agent.name, [name], prepare), ThreadPoolExecutor() as pool:
        list(pool.map(lambda seed: hawser.transact({name: seed}, timeout=LONG), [1, 2, 3]))
        hawser.transact({name: 4}, timeout=LONG)
    assert hawser.agent(name).load() == {"credits": 104, "log": text(4)}
    assert client.count("PUT", "votes") >= 4


@each_runner
def test_an_absent_buyer_does_not_stop_the_seller(hawser, agent, runner):
    buyer, seller = wallets(hawser, agent.name, 2)
    [absent] = wallets(hawser, agent.name + "-absent", 1)
    txn = "absent-" + runner
    with voting(runner, hawser, agent.name, [buyer, seller]):
        waiting = in_thread(lambda: hawser.transact({absent: -7, seller: 7}, id=txn, timeout=LONG))
        until(lambda: is_pending(hawser, txn))
        hawser.transact({buyer: -1, seller: 1}, timeout=LONG)
        assert credits_of(hawser, seller) == [101]
        with wallet(hawser, absent):
            waiting.result(LONG)
    assert credits_of(hawser, absent, buyer, seller) == [93, 99, 108]


@each_runner
def test_an_agent_votes_ahead_and_forgets_the_votes_after_an_abort(hawser, agent, runner):
    """The seller's first partner has a second transaction, which makes its yes likely."""
    [seller] = wallets(hawser, agent.name, 1, log=text(0))
    [partner] = wallets(hawser, agent.name + "-partner", 1)
    seen, may_refuse = [], threading.Event()

    def record(state, request):
        seen.append((request.json(), state["credits"]))
        pay(state, request)

    def hesitate(state, request):
        if request.json() < 0:
            may_refuse.wait(LONG)
        pay(state, request)

    def begin(payloads, name):
        txn = f"ahead-{runner}-{name}"
        call = in_thread(lambda: hawser.transact(payloads, id=txn, timeout=LONG))
        until(lambda: is_pending(hawser, txn))
        return call

    first = begin({seller: 1000, partner: -1000}, "first")
    others = [begin({seller: 1, partner: 1}, "second"), begin({seller: 2, partner: 2}, "third")]
    with (
        wallet(hawser, partner, prepare=hesitate),
        voting(runner, hawser, agent.name, [seller], record),
    ):
        try:
            until(lambda: (1, 1100) in seen)
        finally:
            may_refuse.set()
        assert isinstance(first.exception(LONG), Aborted)
        for call in others:
            call.result(LONG)
    assert credits_of(hawser, seller, partner) == [103, 103]


def test_busy_steps_and_many_buyers_both_progress_through_lost_responses(hawser, agent):
    seller, *buyers = wallets(hawser, agent.name, 5, steps=0, log=text(0)[:4000])
    is_over = threading.Event()

    def work(turn):
        turn.state["steps"] += 1
        if is_over.is_set():
            raise Done

    def buy(buyer):
        """Pay eight times, and then until the seller has made further steps."""
        paid = steps = 0
        while paid < 8 or hawser.agent(seller).load()["steps"] < steps + 3:
            hawser.transact({buyer: 1, seller: 1}, timeout=LONG)
            paid += 1
            if paid % 2 == 0:
                with pytest.raises(Aborted, match="no funds"):
                    hawser.transact({buyer: -(10**6), seller: 10**6}, timeout=LONG)
            if paid == 2:
                relay.faults.append("lose")
                steps = hawser.agent(seller).load()["steps"]
        return paid

    with (
        Relay(hawser.url) as relay,
        Hawser(relay.url) as db,
        wallet(db, seller, work),
        contextlib.ExitStack() as stack,
    ):
        relay.faulty_path = "/v1/votes"
        stack.callback(is_over.set)
        stack.enter_context(voting("run", db, agent.name, buyers))
        paid = list(stack.enter_context(ThreadPoolExecutor()).map(buy, buyers))
    assert relay.lost
    assert credits_of(hawser, seller, *buyers) == [100 + n for n in (sum(paid), *paid)]


def test_a_new_session_reports_the_commit_of_a_lost_response(hawser, agent):
    class Losing(Hawser):
        def call(self, method, path, **options):
            answer = super().call(method, path, **options)
            if path == "votes" and b'"committed"' in answer.body and not lost:
                lost.append(answer)
                raise OutcomeUnknown("the connection broke")
            return answer

    def step(turn):
        fences.append(turn.agent.hold.fence)
        turn.transact({agent.name: -1}, timeout=LONG)
        turn.state["seen"] = turn.state["credits"]
        raise Done

    lost, fences = [], []
    with Losing(hawser.url) as db:
        state = db.run(agent.name, step, start={"credits": 100}, prepare=pay, ttl=LONG)
    assert state == {"credits": 99, "seen": 99}
    assert (len(lost), len(fences)) == (1, 1)


def test_the_session_ends_with_its_last_claim(hawser, agent, client):
    [name] = wallets(hawser, agent.name, 1)
    with wallet(client, name):
        hawser.transact({name: 1}, timeout=LONG)
        exchange = vote_session._exchange_of(client)
        assert exchange._lanes == 2
    until(lambda: not exchange._lanes)
    with wallet(client, name):
        hawser.transact({name: 1}, timeout=LONG)


@each_runner
def test_a_refused_session_is_raised(hawser, agent, runner):
    class Refused(Hawser):
        def call(self, method, path, **options):
            if path == "votes":
                raise from_problem({"code": "permission_denied", "detail": "no votes"})
            return super().call(method, path, **options)

    with Refused(hawser.url) as db, pytest.raises(HawserError, match="no votes"):
        getattr(db, runner)(agent.name, lambda _: Done, start=0, prepare=pay)


@each_runner
def test_votes_are_stored_until_the_cluster_has_sessions(
    hawser, agent, client, monkeypatch, runner
):
    monkeypatch.setattr(vote_session, "PROBE_INTERVAL", 0.05)
    [name] = wallets(hawser, agent.name, 1)
    client.lacks_sessions = True
    payments = []

    def is_stored():
        before = client.count("PUT", "votes")
        payments.append(hawser.transact({name: 1}, timeout=LONG))
        return client.count("PUT", "votes") > before

    with voting(runner, client, agent.name, [name]):
        assert is_stored()
        client.lacks_sessions = False
        until(lambda: not is_stored())
    assert credits_of(hawser, name) == [100 + len(payments)]


def test_a_served_agent_votes_without_a_claim_and_is_loaded_again_after_a_step(
    hawser, agent, client
):
    [account] = accounts(hawser, agent.name, 1)
    with serving(client, agent.name, lambda turn: turn.state.append(turn.receive().json())):
        for _ in range(3):
            transact(hawser, [account])
        assert client.count("GET", "state") == 1
        assert not hawser.call("GET", "agents/" + account.name).json()["version"]["epoch"]
        account.send("stepped")
        until(lambda: "stepped" in account.load() and not account.show().owner)
        transact(hawser, [account])
    assert account.load() == ["paid"] * 3 + ["stepped", "paid"]


def test_a_worker_caches_a_limited_number_of_states(hawser, agent, client, monkeypatch):
    monkeypatch.setattr(kept_states, "MAX_BYTES", kept_states.MIN_COST)
    first, second = accounts(hawser, agent.name, 2)
    with serving(client, agent.name):
        for account in (first, second, second, second, first):
            transact(hawser, [account])
    assert client.count("GET", "state") == 3


def test_a_worker_prepares_for_a_limited_number_of_agents(hawser, agent):
    found = accounts(hawser, agent.name, 6)
    running, counts, pair = [], [], threading.Barrier(2)

    def prepare(state, request):
        running.append(None)
        counts.append(len(running))
        if len(counts) <= 6:
            pair.wait(LONG)
        running.pop()
        note(state, request)

    with serving(hawser, agent.name, prepare=prepare, concurrency=2):
        transact(hawser, found)
    assert max(counts) == 2


def test_a_served_agent_votes_on_the_state_that_its_step_would_get(hawser, agent):
    blank, old, rejected = (hawser.agent(f"{agent.name}/{name}") for name in ("a", "b", "c"))
    busy = hawser.agent(agent.name + "/busy")
    old.save({"log": [text(0)]})
    rejected.save(["good"], schema="new")
    bad = rejected.save(["bad"], schema="new")
    options = {
        "start": ["start"],
        "schema": "new",
        "migrations": {"": lambda state: state["log"]},
        "check": lambda state: "bad" not in state,
    }
    is_busy, may_end = threading.Event(), threading.Event()

    def step(turn):
        turn.receive()
        is_busy.set()
        may_end.wait(LONG)

    busy.send("occupy the only slot", create=True)
    with serving(hawser, agent.name, step, **options):
        try:
            assert is_busy.wait(LONG)
            blank.send("hello", create=True)
            transact(hawser, [blank, old, rejected])
        finally:
            may_end.set()
    assert blank.load() == ["start", "paid"]
    assert (old.load(), old.show().version.schema) == ([text(0), "paid"], "new")
    assert rejected.load() == ["good", "paid"]
    assert [version.number for version in rejected.versions() if version.pinned] == [bad.number]


def test_a_timeout_names_an_agent_without_a_usable_version(hawser, agent):
    found = accounts(hawser, agent.name, 1)

    def is_named():
        with pytest.raises((Aborted, OutcomeUnknown)) as aborted:
            transact(hawser, found, timeout=0.5)
        return "has no usable version" in str(aborted.value)

    with serving(hawser, agent.name, check=lambda _: False):
        until(is_named)


def test_nested_prefixes_of_one_client_vote_with_their_own_functions(hawser, agent):
    inner = agent.name + "/inner"
    [outside], [inside] = accounts(hawser, agent.name, 1), accounts(hawser, inner, 1)
    with (
        serving(hawser, agent.name, prepare=lambda *_: ["outer"]),
        serving(hawser, inner, prepare=lambda *_: ["inner"]),
    ):
        until(lambda: transact(hawser, [outside, inside]) and inside.load() == ["inner"])
    assert outside.load() == ["outer"]


@pytest.mark.parametrize(("error", "reads"), [(0, 0), (3600, 1), (-3600, 1)])
def test_transact_reads_the_time_only_if_its_estimate_is_wrong(
    hawser, agent, client, monkeypatch, error, reads
):
    monkeypatch.setattr(initiator, "MAX_STATUS_AGE", 7200)
    [name] = wallets(hawser, agent.name, 1)
    statuses, read = [], initiator._read_status
    with wallet(hawser, name):
        client.transact({name: 1}, timeout=LONG)
        known = initiator._statuses[client._transport]
        initiator._statuses[client._transport] = known._replace(read_at=known.read_at + error)
        monkeypatch.setattr(initiator, "_read_status", lambda db: statuses.append(1) or read(db))
        client.transact({name: 1}, timeout=LONG)
    assert (credits_of(hawser, name), len(statuses)) == ([102], reads)


def test_transact_takes_no_new_deadline_after_a_lost_response(hawser, agent):
    """The first request commits, and its retry comes too late."""
    [name] = wallets(hawser, agent.name, 1)
    expired = b'{"code": "request_expired", "retry": "never", "detail": "the deadline has passed"}'
    with wallet(hawser, name), Relay(hawser.url) as relay, Hawser(relay.url) as db:
        db.transact({name: 1}, timeout=LONG)
        relay.faulty_path, relay.faults = "/v1/transactions", ["lose", expired]
        with pytest.raises(OutcomeUnknown):
            db.transact({name: 1}, timeout=LONG)
    assert credits_of(hawser, name) == [102]


WORKER = """
import sys, threading
from hawserdb import Hawser
db = Hawser(sys.argv[1])
def prepare(state, request):
    state["credits"] += request.json()
def step(turn):
    turn.state["steps"] += 1
    turn.receive(timeout=0.05)
options = {"start": {}, "prepare": prepare}
threading.Thread(target=db.run, args=("shop/0", step), kwargs=options, daemon=True).start()
db.serve("buyers", step, **options)
"""


@pytest.mark.full
def test_books_are_exact_through_killed_workers_and_a_killed_leader():
    is_over, orders = threading.Event(), []

    def buy(buyer):
        count = 0
        while not is_over.is_set():
            count += 1
            txn = f"{buyer.replace('/', '-')}-{count}"
            while not has_paid(buyer, txn):
                pass
            orders.append(txn)
        return count

    def has_paid(buyer, txn):
        try:
            return db.transact({buyer: -1, shop: 1}, id=txn, timeout=5)
        except HawserError as error:
            if error.retry == "never":
                raise
            return False

    def start_worker():
        worker = stack.enter_context(subprocess.Popen([sys.executable, "-c", WORKER, db.url]))
        stack.callback(worker.kill)
        return worker

    def await_orders():
        goal = len(orders) + 30
        until(lambda: len(orders) >= goal, check=lambda: [c.result() for c in calls if c.done()])

    with testing.server(3) as db, contextlib.ExitStack() as stack:
        [shop] = wallets(db, "shop", 1, steps=0, log=text(0)[:4000])
        buyers = wallets(db, "buyers", 6, steps=0)
        worker = start_worker()
        calls = [in_thread(buy, buyer) for buyer in buyers]
        for fault in ("worker", "leader", "worker"):
            await_orders()
            if fault == "leader":
                db.kill_leader()
            else:
                worker.kill()
                worker = start_worker()
        await_orders()
        is_over.set()
        paid = [call.result(LONG) for call in calls]
        assert credits_of(db, shop, *buyers) == [100 + sum(paid), *(100 - n for n in paid)]
