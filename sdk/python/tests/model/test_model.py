# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Random durable runs, while workers and nodes are killed and frozen.

TEST_SEED chooses the programs, the ends of the calls and the faults; the timing is the machine's.
TEST_MODEL_SECONDS says for how long faults come. Each minute has a new cluster and the next seed.
"""

from __future__ import annotations

import collections
import contextlib
import json
import os
import pathlib
import random
import shutil
import threading
import time
from collections.abc import Iterator
from typing import Any

import programs
from processes import NODES, TEAMS, Processes
from seed import chosen_seed
from world import World, judge_so_far

from hawserdb import Hawser, HawserError, durable

AT_A_TIME = 6  # runs
ROUND = 60  # seconds
STALL = 180  # seconds without a call after which unfinished runs count as stuck


def test_the_world_sees_what_the_contract_promises(tmp_path: pathlib.Path) -> None:
    seed, seconds = chosen_seed(), float(os.environ.get("TEST_MODEL_SECONDS", "7"))
    end, total = time.monotonic() + seconds, collections.Counter[str]()
    while (left := end - time.monotonic()) > 0:
        folder = tmp_path / str(seed)
        folder.mkdir()
        print(f"TEST_SEED={seed}, logs in {folder}", flush=True)  # noqa: T201
        with contextlib.ExitStack() as stack:
            total += Round(seed, folder, stack).play(min(left, ROUND))
        print(dict(total), flush=True)  # noqa: T201
        shutil.rmtree(folder)
        seed += 1


class Round:
    def __init__(self, seed: int, folder: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.seed, self.stack, self.counts = seed, stack, collections.Counter[str]()
        self.world = stack.enter_context(World(seed))
        self.beside(self.world.serve_forever, 0.05, stop=self.world.shutdown)
        self.processes = stack.enter_context(contextlib.closing(Processes(folder, self.world.server_address[1])))
        for name in [*NODES, *TEAMS]:
            self.processes.start(name)
        self.hawser = stack.enter_context(Hawser(self.processes.url, timeout=120))
        self.programs: dict[str, list[dict[str, Any]]] = {}
        self.results: dict[str, list[str]] = {}
        self.calm = threading.Event()

    def beside(self, function: Any, *args: Any, stop: Any) -> None:
        thread = threading.Thread(target=function, args=args)
        thread.start()
        self.stack.callback(thread.join)
        self.stack.callback(stop)

    def play(self, seconds: float) -> collections.Counter[str]:
        self.hawser.agent("runs-begin").save({})
        with self.hawser.watch() as events:
            self.hawser.agent("runs-begin").save({}, overwrite=True)
            cursor = next(events).cursor
        self.start_runs()
        assert self.world.called.wait(STALL), "no worker has begun"
        self.beside(self.disturb, "worker", stop=self.calm.set)
        self.beside(self.disturb, "node", stop=self.calm.set)
        end = last_call = time.monotonic() + seconds
        calls = 0
        while unfinished := self.programs.keys() - self.results.keys():
            if calls != self.world.receipts:  # a starved machine needs long, but gets on
                calls, last_call = self.world.receipts, max(end, time.monotonic())
            is_moving = time.monotonic() < min(last_call + STALL, end + 10 * STALL)
            if not is_moving:
                self.processes.abort_workers()
            assert is_moving, {run: self.hawser.agent(f"runs/{run}").load() for run in unfinished}
            self.processes.check()
            for run in unfinished:
                self.attend(run)
            if time.monotonic() < end:
                self.start_runs()
            else:
                self.calm.set()
            time.sleep(0.1)
        grants = self.grants(cursor)
        with self.world.lock:
            for run, program in self.programs.items():
                self.world.judge(run, program, self.results[run], grants[f"runs/{run}"])
        self.processes.check()
        return self.counts + collections.Counter(runs=len(self.programs), calls=self.world.receipts)

    def start_runs(self) -> None:
        while len(self.programs) - len(self.results) < AT_A_TIME:
            number = len(self.programs)
            program = self.programs[f"r{number}"] = programs.make(random.Random(f"{self.seed} {number}"))
            programs.workflows(["pair", "solo"][number % 2])[number // 2 % 2].start(f"r{number}", program, hawser=self.hawser)

    def attend(self, run: str) -> None:
        """Take the result of a run, or answer a question."""
        with self.world.lock:
            for history in self.world.runs[run].values():
                judge_so_far(history)
        agent = self.hawser.agent(f"runs/{run}")
        found = agent.show()
        if not found.version or found.version.labels["run"] == "open" or found.owner:
            return
        state = agent.load(version=found.version.number)
        assert programs.SECRET not in json.dumps(state), f"{run} has recorded a secret"
        if "result" in state:
            self.results[run] = state["result"]
        for question in [text for text, asked in state["questions"].items() if "answer" not in asked]:
            with self.world.lock:
                answer = self.world.reply(run, question, state, self.processes.killed)
            if answer is not None:
                with contextlib.suppress(HawserError):  # a receipt has come first, or a fault: the run asks again
                    durable.answer(run, answer, question=question, hawser=self.hawser)
                    self.counts["answers"] += 1

    def disturb(self, kind: str) -> None:
        """Kill or freeze a worker, or one to three nodes, during or just after a call. Heal it, and begin again."""
        chance, processes = random.Random(f"{self.seed} {kind}"), self.processes
        for fault, count in shuffled(chance, [(fault, count) for fault in ("kill", "freeze") for count in (1, 2, 2, 3)]):
            self.world.called.clear()
            while not self.world.called.wait(0.1) and not self.calm.is_set():
                pass
            if self.calm.wait(chance.uniform(0, 0.15)):
                return
            victims = chance.sample(NODES, count)
            if kind == "worker":
                victims = [name for name in TEAMS if processes.running[name].pid == self.world.caller]
            for name in victims:
                getattr(processes, fault)(name)
                self.counts[f"{fault} {kind}"] += 1
            self.calm.wait(0 if (fault, kind) == ("kill", "worker") else chance.uniform(1.5, 4))
            for name in victims:
                processes.heal(name)
            self.calm.wait(chance.uniform(0.5, 2) + (3 if kind == "node" else 0))

    def grants(self, cursor: str) -> dict[str, list[tuple[float, int]]]:
        """Return when which process got each run."""
        found = collections.defaultdict(list)
        self.hawser.agent("runs-end").save({})
        with self.hawser.watch(after=cursor) as events:
            while (event := next(events)).name != "runs-end":
                if event.kind == "CLAIM_GRANTED":
                    found[event.name].append((event.time.timestamp(), int(event.instance.split("-")[-2])))
        return found


def shuffled(chance: random.Random, items: list[tuple[str, int]]) -> Iterator[tuple[str, int]]:
    """Yield all items in a random order, again and again."""
    while True:
        yield from chance.sample(items, len(items))
