# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The Python program of tests/interruptions. See Process in play.py for its protocol."""

import collections
import contextlib
import datetime
import inspect
import json
import random
import sys
import threading
import time

from hawserdb import Done, Hawser, HawserError, VoteNo

TIMEOUT, TTL = float(sys.argv[2]), float(sys.argv[3])
CROWD = 8
HOUR = 3600
QUESTION = 32 * "1"  # as in scenes.py

db = Hawser(timeout=TIMEOUT)
a = db.agent("a")
# How often each piece of the program's own code has run.
calls = collections.Counter()


def count(name):
    calls[name] += 1
    return calls[name]


def nothing():
    pass


def load():
    return a.load()


def save():
    a.load()
    return a.save({"n": 3}).number


def save_large():
    a.load()
    return a.save(random.Random(1).randbytes(300_000)).number


def save_all():
    b = db.agent("b")
    states = {a: {"n": a.load()["n"] + 1}, b: {"n": b.load()["n"] - 1}}
    return [version.number for version in db.save_all(states)]


def rollback():
    return a.rollback(1).number


def fork():
    return a.fork("fork").head


def pin():
    a.pin(1)


def remove():
    a.remove(1)


def delete():
    a.delete()


def purge():
    a.delete(purge=True)


def erase():
    return a.erase()


def undelete():
    return a.undelete().number


def unclaim():
    a.unclaim("a test")


def resolve_effect():
    a.resolve_effect("e", "retry", reason="a test", force=True)


def set_retention():
    return db.set_retention("b", keep_last=5)


def remove_retention():
    db.remove_retention("b")


def advance():
    db._transport.call("POST", "clock/advance", body=json.dumps({"by_ms": 3_600_000}))


def observe():
    return a.observe(latency=200)


def send():
    numbers = [a.send("one"), a.send("two")]
    db.close()
    return numbers


def effect():
    return [a.effect("e", count, "effect") for _ in range(2)]


def lock():
    with db.lock("l", ttl=TTL):
        count("lock")


def watch():
    with db.watch("b", kinds=["VERSION_SAVED"]) as events:
        a.load()
        return next(events).number


def follow():
    return [[event.type, event.value] for event in db.agent("b").follow_stream()]


def transact():
    return db.transact({"p": 1}, timeout=TIMEOUT)


def run_once(step, **options):
    def counted(turn):
        count("step")
        step(turn)
        raise Done

    return db.run("a", counted, start={"n": 0}, ttl=TTL, **options)


def step():
    return run_once(lambda turn: turn.state.update(n=3))


def run():
    def step(turn):
        message = turn.receive()
        turn.state["n"] += turn.effect("e", count, "effect")
        turn.stream(message.json())
        turn.send("b", "done")

    return run_once(step)


def chat():
    def step(turn):
        turn.state["log"].append(turn.receive().json())
        turn.state["n"] += turn.effect("e", count, "effect")
        turn.send("b", "done")

    return run_once(step)["n"]


def ask():
    def step(turn):
        turn.state["answer"] = turn.ask("p", "May I?", timeout=HOUR).json()

    return run_once(step)


def send_question():
    def step(turn):
        question = turn.send_question("p", "May I?")  # a random id would change the compared state
        turn.save()
        answer = turn.receive()
        turn.state["answer"] = answer.answers(question) and answer.json()

    return run_once(step)


def withdraw_question():
    return run_once(lambda turn: turn.withdraw_question("p", QUESTION))


# A package without the option has only stored votes.
STORED_VOTES = (
    {"stored_votes": True} if "stored_votes" in inspect.signature(Hawser.run).parameters else {}
)


def vote():
    return memory_vote(**STORED_VOTES)


def memory_vote(**options):
    def prepare(state, request):
        amount = request.json()
        if amount < 0:
            raise VoteNo("the amount is negative")
        if amount == 0:
            raise ConnectionError("the bank is down")
        state["n"] += amount

    return run_once(lambda turn: turn.receive(), prepare=prepare, **options)


def serve():
    stop = threading.Event()

    def step(turn):
        turn.receive()
        if count("step") == 1:
            raise ConnectionError("the model is down")
        turn.state["n"] += 1
        stop.set()

    db.serve("crew", step, start={"n": 0}, ttl=TTL, stop=stop, grace=TIMEOUT)


def served_vote():
    unclaimed_vote(**STORED_VOTES)


def unclaimed_vote(**options):
    stop = threading.Event()

    def step(turn):
        turn.receive()
        count("step")
        stop.set()

    def add(state, request):
        state["n"] += request.json()

    db.serve("a", step, start={"n": 0}, prepare=add, ttl=TTL, stop=stop, grace=TIMEOUT, **options)


def crowd():
    stop, together = threading.Event(), threading.Barrier(CROWD)

    def step(turn):
        turn.receive()
        count("step")
        for n in range(5):
            together.wait()
            turn.stream(n)
            time.sleep(0.05)
        stop.set()

    db.serve("crew", step, start={"n": 0}, ttl=TTL, stop=stop, grace=TIMEOUT)


@contextlib.contextmanager
def working_on(function, **options):
    """Yield a workflow that a worker in this process executes."""
    from hawserdb import durable
    from hawserdb.durable._worker.worker import Worker

    flow = durable.workflow(name="flow", **options)(function)
    worker = Worker(db, {"flow": flow}, CROWD, TTL, grace=TIMEOUT)
    thread = threading.Thread(target=worker.run)
    thread.start()
    try:
        yield flow
    finally:
        worker.stop()
        thread.join()


def order(run):
    def flaky():
        if count("flaky") == 1:
            raise ConnectionError("the model is down")

    run.step("flaky", flaky, retries=1)
    return [run.step("pay", count, "pay"), run.ask("Ship?")]


def workflow():
    from hawserdb import durable

    limit = durable.Limit(1, rate=100, per=datetime.timedelta(seconds=1))
    with working_on(order, limit=limit) as flow:
        flow.start("r", hawser=db)
        return durable.result("r", hawser=db)


together = threading.Barrier(CROWD)


def in_step_with_others(run):
    def work():
        together.wait()
        calls[run.id] += 1

    for n in range(5):
        run.step(f"work {n}", work)


def workflows():
    from hawserdb import durable

    runs = [f"r{n}" for n in range(CROWD)]
    with working_on(in_step_with_others) as flow:
        for name in runs:
            flow.start(name, hawser=db)
        return [durable.result(name, hawser=db) for name in runs]


def report(function):
    try:
        outcome = {"result": function(), "calls": calls}
    except HawserError as error:
        outcome = {"error": error.code, "text": str(error)}
    sys.stdout.write(json.dumps(outcome) + "\n")
    sys.stdout.flush()


def next_write(stack):
    own = stack.enter_context(a.claim(ttl=TTL))
    own.load(default=None, as_=bytes)
    own.save({"n": 100})


with contextlib.ExitStack() as stack:
    report(globals()[sys.argv[1]])
    sys.stdin.readline()
    report(lambda: next_write(stack))
    sys.stdin.readline()
