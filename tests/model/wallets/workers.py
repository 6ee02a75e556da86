# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The processes that run the agents, and the jobs that they receive."""

from __future__ import annotations

import copy
import itertools
import pathlib
import shutil
import sys
from collections.abc import Mapping

from hawserdb import Hawser
from model.invariants import Invariant, Violation
from model.process import Process
from model.served import toolchain
from model.stage import Stage
from model.wallets.books import START, Books, Job, State, walk

HERE = pathlib.Path(__file__).resolve().parent


def prepare() -> None:
    """Build the Go worker and the TypeScript package."""
    toolchain.go_worker(HERE)
    toolchain.typescript_package()


class Workers:
    """Processes that are restarted after a kill. ``addresses`` is their environment."""

    def __init__(self, stage: Stage, addresses: Mapping[str, str]) -> None:
        self._stage = stage
        self._addresses = addresses
        self._commands: dict[str, list[object]] = {}
        self._processes: dict[str, Process] = {}  # guarded by the stage's lock
        shutil.copy(HERE / "worker" / "main.mjs", stage.folder)
        (stage.folder / "node_modules").mkdir()
        (stage.folder / "node_modules" / "hawserdb").symlink_to(toolchain.typescript_package())

    def add(self, name: str, language: str, mode: str, *agents: str) -> None:
        """Start a process that runs some agents, or that serves some prefixes."""
        program = {
            "python": [sys.executable, HERE / "worker" / "main.py"],
            "typescript": ["node", "main.mjs"],
            "go": [toolchain.go_worker(HERE)],
        }[language]
        self._commands[name] = [*program, mode, *agents]
        self._stage.count(f"{language} under {mode}")
        self._start(name)

    def restart(self, name: str) -> None:
        with self._stage.lock:
            self._processes[name].kill()
            self._start(name)

    def check(self) -> None:
        """Raise a violation if a process has exited without a kill."""
        with self._stage.lock:
            for name, process in self._processes.items():
                if not process.is_alive:
                    message = f"the process of {name} has exited:\n{process.output()[-2000:]}"
                    raise Violation(Invariant.PROGRESS, "exit", message)

    def _start(self, name: str) -> None:
        with self._stage.lock:
            process = self._stage.start(name, self._commands[name], env=self._addresses)
            self._processes[name] = process


class Office:
    """Creates agents, sends them jobs, and keeps the books of both."""

    def __init__(self, hawser: Hawser) -> None:
        self.books = Books()
        self._hawser = hawser
        self._ids = itertools.count(1)

    def create(self, name: str) -> None:
        self._hawser.agent(name).save(START)
        self.books.open(name, START)

    def number(self, job: Job) -> Job:
        """Return a copy of a job in which the job and each operation have a new id."""
        job = copy.deepcopy(job)
        for part in (job, *walk(job["ops"])):
            part["id"] = next(self._ids)
        return job

    def send(self, job: Job) -> None:
        """Send a numbered job without its stops, and book it."""
        ops = copy.deepcopy(job["ops"])
        for op in walk(ops):
            op.pop("stops", None)
        self._hawser.agent(job["by"]).send({"id": job["id"], "ops": ops})
        self.books.book(job)

    def final_states(self) -> dict[str, State] | None:
        """Return the stored states, or None while a job, an answer or a transaction is open."""
        for name, account in self.books.accounts.items():
            if not set(account.done) <= set(self._load(name)["done"]):
                return None
        for name in self.books.accounts:
            unread = self._hawser.agent(name).receive(timeout=0)
            if unread and "hawser.in-reply-to" in unread.labels:
                return None
        listed = self._hawser.call("GET", "transactions", query={"open": "true"})
        if listed.json()["transactions"]:
            return None
        return {name: self._load(name) for name in self.books.accounts}

    def _load(self, name: str) -> State:
        return self._hawser.agent(name).load()
