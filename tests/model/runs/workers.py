# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Starts, stops, kills and pauses the workers of a plan."""

from __future__ import annotations

import signal

from model.invariants import Invariant, Violation
from model.process import Process
from model.runs import hosts
from model.runs.reference import Run
from model.runs.session import Event, Session, exited, pick

SHORT_TTL, LONG_TTL = 2, 120  # seconds; only a plan with a crash needs claims that expire soon


class Workers:
    def __init__(self, session: Session, count: int) -> None:
        self.session, self.stage, self.count = session, session.stage, count
        self.version = 0  # of the code that the next worker gets

    def fill(self) -> None:
        while len(self.session.workers) < self.count:
            self.start()

    def start(self) -> None:
        ttl = SHORT_TTL if self.session.reference.has_short_claims else LONG_TTL
        command = [
            "-m",
            "hawserdb.durable",
            "work",
            "app",
            "--ttl",
            ttl,
            "--threads",
            self.session.observer.threads,
        ]
        name, env = f"worker{len(self.stage.processes)}", {"VERSION": str(self.version)}
        self.session.workers.append(
            self.stage.python(name, *command, cwd=f"v{self.version}", env=env)
        )

    def runs_in(self, worker: Process) -> list[Run]:
        return [
            run
            for run in self.session.runs()
            if run.executions and run.executions[-1].pid == worker.pid
        ]

    def stop(self, worker: Process, how: str) -> None:
        self.session.note(how, worker.log.stem, self.runs_in(worker))
        self.session.workers.remove(worker)
        if how == "terminate":
            self.drain(worker)
        worker.kill()
        with self.stage.lock:
            self.session.observer.gone.add(worker.pid)
            for run in self.session.reference.runs.values() if how == "kill" else ():
                self.forget_calls(run, worker.pid)

    def forget_calls(self, run: Run, pid: int | None = None) -> None:
        """Note that the calls of a process, or of all processes, have died with it."""
        self.session.reference.interrupt(run, pid)
        for record in run.records.values():
            for call in record.calls:
                call.is_dead |= call.is_held and pid in (None, call.pid)

    def drain(self, worker: Process) -> None:
        """Send SIGTERM, release the worker's calls once it has noticed, and wait for its exit."""

        def running() -> Violation | None:
            if "SIGTERM" in worker.output():
                self.session.release_calls(
                    [each for each in self.session.held() if each[2].pid == worker.pid],
                    is_draining=True,
                )
            return (
                Violation(Invariant.PROGRESS, "no-exit", "a worker does not exit after SIGTERM")
                if worker.is_alive
                else None
            )

        # An error that the worker has not recorded yet may count as caused by the shutdown.
        with self.stage.lock:
            for record in [
                record
                for run in self.session.reference.runs.values()
                for record in run.records.values()
            ]:
                for call in record.calls:
                    call.is_interrupted |= (
                        call.pid == worker.pid and bool(call.failure) and not record.outcomes
                    )
        worker.terminate()
        self.stage.until(running, extra=self.session.extra + 3 * hosts.MAX_BLOCK)
        # A worker that is still starting has no handler.
        if worker.code not in (0, -signal.SIGTERM):
            raise exited(worker)

    def replace(self, event: Event) -> None:
        """Kill or terminate a worker, and start another one."""
        for worker in pick(event, self.session.workers):
            self.stop(worker, event["kind"])
        self.fill()

    def pause(self, event: Event) -> None:
        """Pause a worker until another one has taken its runs."""
        for worker in pick(event, self.session.workers):
            self.session.note("pause", worker.log.stem, self.runs_in(worker))
            worker.pause()
            self.session.workers.remove(worker)
            with self.stage.lock:
                for run in self.session.reference.runs.values():
                    self.session.reference.interrupt(run, worker.pid)
            self.fill()
            self.session.settle()
            self.session.note("resume", worker.log.stem)
            self.session.observer.resumed.add(worker.pid)
            worker.resume()
            self.session.workers.append(worker)

    def stop_all(self, how: str) -> None:
        for worker in self.session.workers.copy():
            self.stop(worker, how)
