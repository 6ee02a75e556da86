# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Compares the saves of growing states with ``json.dumps`` and an INSERT into PostgreSQL.

It saves from Python and from TypeScript.

``SIZES`` lists the workloads: ``histories``, or the megabytes of a large state. ``STEPS`` is the
number of saves of a large state. ``WAYS`` lists the clients: ``save`` and ``run`` for Python, and
``ts-save`` and ``ts-run`` for TypeScript.
"""

from __future__ import annotations

import contextlib
import json
import os
import queue
import sys
import threading
import uuid
from collections.abc import Callable
from pathlib import Path

from _histories import History, State, Step, apply, histories, large
from common import Client, Figures, System, compare, serve, setting

import hawserdb

TYPESCRIPT_CLIENT = Path(__file__).resolve().parents[2] / "typescript/dist/bench/states.js"
NAMES = {
    "save": "Python, save",
    "run": "Python, run",
    "ts-save": "TypeScript, save",
    "ts-run": "TypeScript, run",
}

Job = Callable[[], object]
"""Performs the steps of a history whose first state is already saved."""


def saving(save: Callable[[State], object], history: History) -> Job:
    """Return a job that calls save after each step."""
    state = history.start
    save(state)

    def job() -> None:
        for step in history.steps:
            apply(state, step)
            save(state)

    return job


def running(db: hawserdb.Hawser, history: History) -> Job:
    """Return a job whose steps ``Hawser.run`` performs.

    The run pauses in a step before and after the job.
    """
    paused: queue.SimpleQueue[None] = queue.SimpleQueue()
    resumed = threading.Semaphore(0)
    index = -1

    def step(turn: hawserdb.Turn[State]) -> None:
        nonlocal index
        if index in (0, len(history.steps)):
            paused.put(None)
            resumed.acquire()
        if index >= 0:
            apply(turn.state, history.steps[index])
        index += 1

    def job() -> None:
        resumed.release()
        paused.get(timeout=600)

    threading.Thread(
        target=lambda: db.run(uuid.uuid4().hex, step, start=history.start, failover=False),
        daemon=True,
    ).start()
    paused.get(timeout=600)
    return job


def inserting() -> Callable[[History], Job]:
    """Create a table of versions in PostgreSQL, and return a function that prepares jobs for it."""
    import psycopg

    connection = psycopg.connect(os.environ["POSTGRES_URL"], autocommit=True)
    connection.execute(
        "CREATE TABLE states (name text, version serial, state text, PRIMARY KEY (name, version))"
    )
    insert = "INSERT INTO states (name, state) VALUES (%s, %b)"

    def prepare(history: History) -> Job:
        name = uuid.uuid4().hex
        return saving(lambda state: connection.execute(insert, (name, json.dumps(state))), history)

    return prepare


def client(way: str) -> None:
    """Serve the calls ``prepare``, which saves the first states, and the measured ``work``."""
    if way == "insert":
        prepare_job = inserting()
    else:
        db = hawserdb.Hawser()

        def prepare_job(history: History) -> Job:
            return (
                running(db, history)
                if way == "run"
                else saving(db.agent(uuid.uuid4().hex).save, history)
            )

    jobs: list[Job] = []

    def prepare(file: str) -> None:
        jobs[:] = [
            prepare_job(History(start, [Step(*step) for step in steps]))
            for start, steps in json.loads(Path(file).read_bytes())
        ]

    def work() -> None:
        for job in jobs:
            job()

    serve({"prepare": prepare, "work": work})


def compare_workload(clients: dict[System, Client], size: str) -> None:
    """Print the table of one workload."""
    if size == "histories":
        title, workload = (
            f"A step of {'recorded' if os.environ.get('STATES') else 'generated'} histories",
            histories(),
        )
    else:
        title, workload = (
            f"A step of a state of {size} MB",
            [large(int(float(size) * 1e6), setting("STEPS", 65))],
        )
    text = json.dumps(workload)

    def work(system: System) -> Figures:
        (system.directory / "workload.json").write_text(text)
        clients[system].call("prepare", "workload.json")
        return system.measure(
            sum(len(history.steps) for history in workload), lambda: clients[system].call("work")
        )

    compare(title, list(clients), work)


def main() -> None:
    """Start all systems, and compare them on each workload."""
    with contextlib.ExitStack() as stack:
        clients = {}
        for way in (os.environ.get("WAYS") or ",".join(NAMES)).split(","):
            system = stack.enter_context(System(NAMES[way]))
            system.start_hawser()
            command = (
                ("node", TYPESCRIPT_CLIENT)
                if way.startswith("ts-")
                else (sys.executable, Path(__file__).resolve())
            )
            clients[system] = system.start_client(*command, way.removeprefix("ts-"))
        system = stack.enter_context(System("json.dumps and INSERT"))
        system.start_postgres()
        clients[system] = system.start_client(sys.executable, Path(__file__).resolve(), "insert")
        for size in (os.environ.get("SIZES") or "histories,1,10").split(","):
            compare_workload(clients, size)


if __name__ == "__main__":
    if len(sys.argv) > 1:
        client(sys.argv[1])
    else:
        main()
