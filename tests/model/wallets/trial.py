# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The trial of naive agents that pay each other on three nodes. See README.md."""
# ruff: noqa: T201

from __future__ import annotations

import argparse
import collections
import contextlib
import itertools
import pathlib
import random
import shutil
import sys
import tempfile
import time
from typing import Any

from hawserdb import Hawser
from model.invariants import Invariant, Violation
from model.layout import Layout
from model.process import Process
from model.stage import Stage
from model.wallets import books, grammar
from model.wallets.books import Job, State
from model.wallets.workers import Office, Workers, prepare

NODES = ["n1", "n2", "n3"]
OWNED = [f"owned/{number}" for number in range(8)]
SERVED = [f"served/{number}" for number in range(8)]
WORKERS = {
    "owner-1": ["run", *OWNED[:4]],
    "owner-2": ["run", *OWNED[4:]],
    "server-1": ["serve", "served"],
    "server-2": ["serve", "served"],
}
FEATURES = [name for name in grammar.FEATURES if name not in ("save", "ask", "request")]
ERROR_RATE = 0.1
KILLS = ["worker", "worker", "leader", "worker"] * 4  # evenly spaced among the jobs
STALL = 120  # seconds without a new job, after which the agents are stuck
POLL = 0.1  # seconds


class Trial:
    """Three nodes, and sixteen agents in one language."""

    def __init__(self, stage: Stage, stack: contextlib.ExitStack, seed: int) -> None:
        self._stage = stage
        self._seed = seed
        self._errors = random.Random(f"{seed} errors")  # guarded by the stage's lock, like _begun
        self._begun: set[int] = set()
        self._failing: set[int] = set()  # the operations that can meet an error
        self._layout = Layout(stage.folder, NODES)
        self._addresses = {
            "HAWSER_URL": ",".join(map(self._layout.url, NODES)),
            "HAWSER_ENDPOINTS": ",".join(map(self._layout.endpoint, NODES)),
        }
        self._nodes = {name: self._start_node(name) for name in NODES}
        self._hawser = stack.enter_context(Hawser(self._addresses["HAWSER_URL"], timeout=STALL))
        self._office = Office(self._hawser)
        self._workers = Workers(stage, self._addresses)
        self._victims = itertools.cycle(WORKERS)
        stage.listen(self._respond)

    def run(self, language: str, payments: int, seconds: float) -> bool:
        """Make the payments, print the figures, and report whether the books are exact."""
        for name in OWNED + SERVED:
            self._office.create(name)
        jobs = self._jobs(payments)
        for job in jobs:
            self._office.send(job)
        began = time.monotonic()
        for name, arguments in WORKERS.items():
            self._workers.add(name, language, *arguments)
        try:
            states = self._disturb(len(jobs), began + seconds)
        finally:
            counts = self._stage.counts
            print(
                f"{language}: {sum(map(books.payments, jobs))} payments in {len(jobs)} steps, "
                f"{counts['attempts']} attempts, {counts['errors']} transient errors, "
                f"{counts['worker']} killed workers, {counts['leader']} killed leaders, "
                f"{time.monotonic() - began:.0f} s"
            )
        return self._audit(states)

    def _jobs(self, payments: int) -> list[Job]:
        """Return numbered jobs with exactly that number of payments."""
        names = OWNED + SERVED
        generator = grammar.Jobs(random.Random(self._seed), names, FEATURES)
        jobs: list[Job] = []
        while payments:
            job = generator.job(names[len(jobs) % len(names)])
            if 0 < books.payments(job) <= payments:
                payments -= books.payments(job)
                jobs.append(self._office.number(job))
        ops = (op for job in jobs for op in books.walk(job["ops"]))
        self._failing = {op["id"] for op in ops if op["kind"] in ("pay", "think")}
        return jobs

    def _respond(self, call: dict[str, Any]) -> dict[str, bool]:
        if call["at"] == "begin":
            self._begun.add(call["value"])
            self._stage.count("attempts")
        can_fail = call["at"] == "after" and call["value"] in self._failing
        fails = can_fail and self._errors.random() < ERROR_RATE
        self._stage.count("errors", fails)
        return {"fail": fails}

    def _disturb(self, jobs: int, deadline: float) -> dict[str, State]:
        """Kill workers and leaders until all jobs have finished, and return the states."""
        kills = collections.deque(enumerate(KILLS, 1))
        begun, last_progress = 0, time.monotonic()
        while begun < jobs or kills or not (states := self._office.final_states()):
            time.sleep(POLL)
            self._stage.check()
            self._workers.check()
            if len(self._begun) > begun:
                begun, last_progress = len(self._begun), time.monotonic()
            if time.monotonic() > min(deadline, last_progress + STALL):
                message = f"the steps do not finish in time; {begun} of {jobs} have begun"
                raise Violation(Invariant.PROGRESS, "stuck", message)
            if kills and begun >= jobs * kills[0][0] / (len(KILLS) + 1):
                self._kill(kills.popleft()[1])
        return states

    def _kill(self, kind: str) -> None:
        if kind == "worker":
            self._workers.restart(next(self._victims))
        else:
            leader = self._await_leader()
            self._nodes[leader].kill()
            self._await_leader(other_than=leader)
            self._nodes[leader] = self._start_node(leader)
        self._stage.count(kind)

    def _await_leader(self, other_than: str = "") -> str:
        deadline = time.monotonic() + STALL
        while time.monotonic() < deadline:
            status = self._hawser._transport.call("GET", "cluster").json()
            leader: str = status.get("leader", "").partition("-")[0]  # an id begins with the name
            if leader not in ("", other_than):
                return leader
            time.sleep(POLL)
        raise Violation(Invariant.PROGRESS, "leader", "the nodes elect no leader")

    def _start_node(self, name: str) -> Process:
        return self._stage.start(name, self._layout.command(name), env=self._addresses)

    def _audit(self, states: dict[str, State]) -> bool:
        wanted = self._office.books.accounts
        errors = [state["credits"] - wanted[name].credits for name, state in states.items()]
        surplus = sum(state["commits"] - wanted[name].commits for name, state in states.items())
        notes = sum(len(books.Account.of(state).notes) for state in states.values())
        print(f"  errors of the balances: {' '.join(map(str, errors))}")
        print(
            f"  {sum(map(bool, errors))} of {len(errors)} balances are wrong, "
            f"by {sum(map(abs, errors))} credits in all; {surplus // 2} surplus payments, "
            f"{sum(len(account.notes) for account in wanted.values()) - notes} lost writes, "
            f"{sum(map(books.misplaced_notes, states.values()))} writes to another record"
        )
        violations = self._office.books.violations(states)
        for violation in violations:
            print(f"  FAILED {violation.check}")
        return not violations


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m model.wallets.trial", description=__doc__)
    parser.add_argument("languages", nargs="*", choices=grammar.LANGUAGES, help="by default all")
    parser.add_argument("--payments", type=int, default=3000, help="in each language")
    parser.add_argument("--minutes", type=float, default=30, help="the limit for each language")
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    if options.payments < 1 or not options.minutes > 0:
        parser.error("--payments and --minutes must be positive")
    return options


def try_language(language: str, options: argparse.Namespace) -> bool:
    """Run the trial in one language, and keep its logs if it fails."""
    folder = pathlib.Path(tempfile.mkdtemp(prefix="hawser-payments-"))
    with contextlib.ExitStack() as stack:
        stage = stack.enter_context(contextlib.closing(Stage(folder)))
        try:
            trial = Trial(stage, stack, options.seed)
            is_exact = trial.run(language, options.payments, 60 * options.minutes)
        except Violation as violation:
            print(f"  FAILED {violation.check}: {violation}")
            is_exact = False
    if is_exact:
        shutil.rmtree(folder)
    else:
        print(f"  the logs are in {folder}")
    return is_exact


def main() -> int:
    options = parse()
    sys.stdout.reconfigure(line_buffering=True)
    prepare()
    results = [try_language(name, options) for name in options.languages or grammar.LANGUAGES]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
