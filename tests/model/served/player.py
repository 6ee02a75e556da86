# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays the events of a plan, and compares the node with the reference after each."""

from __future__ import annotations

import collections
import datetime
import json
import pathlib
import shutil
import sys
import time
from dataclasses import dataclass

from hawserdb import Hawser, HawserError
from model.invariants import Invariant, Violation
from model.plans import Plan
from model.served import program, toolchain
from model.served.attempts import Attempts, Worker
from model.served.cluster import Cluster, Reader
from model.served.program import PREFIX, Op
from model.served.progress import Progress
from model.served.reference import Mail, Reference, Saved
from model.stage import Stage

MIN_RETRY_DELAY, MAX_RETRY_DELAY = 1, 61  # seconds
MAX_SKIPPED = 6000  # seconds of retry delays that one plan may skip by advancing the clock
SKIP_AFTER = 0.2  # seconds between two skips
# Seconds; as documented, a Go worker exits if a local cluster is not restored within 15 s.
GO_RESTORE_TIMEOUT = 10
# Seconds that a pause of the node lasts, and that the test waits for activity that it does not
# require.
LINGER = 1.5


@dataclass
class Backup:
    archive: pathlib.Path
    before: dict[str, int]  # the heads before the archive was written
    history: list[Mail | Saved]  # up to a time after the archive was written
    results: dict[str, tuple[int, int]]


def play(plan: Plan, stage: Stage) -> None:
    """Play a plan, then end all its faults and check that the agents finish their work."""
    player = _Player(plan, stage)
    try:
        for event in plan["events"]:
            player.play(event)
        player.finish()
    finally:
        player.sender.close()


class _Player:
    def __init__(self, plan: Plan, stage: Stage) -> None:
        self.plan, self.stage, self.builds = plan, stage, program.builds(plan)
        self.attempts = Attempts(stage)
        self.reference = self.new_reference()
        self.cluster = Cluster(stage)
        self.sender = Hawser(stage.node.url, timeout=120)
        self.readers = collections.defaultdict[str, Reader](Reader)
        self.has_streams = any(
            op["kind"] == "stream" for step in plan["steps"] for op in step["ops"]
        )
        # The last build that was deployed, and the build that new workers run.
        self.newest = self.current = 0
        self.backup: Backup | None = None
        self.sent = self.skipped = 0
        self.attempts.now = self.attempts.since = self.cluster.now()
        stage.listen(self.attempts.handle)
        stage.count(plan["language"])
        if plan["language"] == "typescript":
            shutil.copy(toolchain.HERE / "reporting.mjs", stage.folder)
            (stage.folder / "node_modules").mkdir()
            (stage.folder / "node_modules" / "hawserdb").symlink_to(toolchain.typescript_package())
        for agent in plan["agents"]:
            if agent.get("saved") or "wake" in agent or agent["name"] in program.asked(plan):
                self.create(agent)

    def new_reference(self) -> Reference:
        return Reference(program.agents(self.plan), self.builds, self.attempts)

    def create(self, agent: Op) -> None:
        wake = None
        if "wake" in agent:
            wake = (
                PREFIX,
                datetime.datetime.fromtimestamp(
                    self.cluster.now() + 60 * agent["wake"], datetime.UTC
                ),
            )
        self.stage.hawser.agent(f"{PREFIX}/{agent['name']}").save(
            {"log": []}, schema=self.builds[0].schema, wake=wake
        )

    def play(self, event: Op) -> None:
        details = {key: value for key, value in event.items() if key != "kind"}
        self.stage.note(f"{event['kind']} {json.dumps(details) if details else ''}".rstrip())
        getattr(self, f"on_{event['kind']}")(event)
        if not event.get("hurry"):
            self.settle()

    def finish(self) -> None:
        self.stage.note("(the faults end)")
        self.on_resume({})
        self.on_release({})
        if not any(worker.build.number == self.newest for worker in self.serving()):
            self.start(self.newest)
        self.settle()
        if wakes := [
            agent.wake
            for agent in self.reference.agents.values()
            if agent.wake and not agent.is_finished
        ]:
            self.play(
                {
                    "kind": "advance",
                    "minutes": max(round((max(wakes) - self.cluster.now()) / 60), 0) + 5,
                }
            )
        self.await_exit(list(self.attempts.workers.values()))
        self.stage.until(self.difference)
        known = self.reference.agents
        stored = self.cluster.versions(self.heads(), {})
        for name, agent in known.items():
            if [version for version in stored if version.agent == name] != agent.versions:
                raise Violation(
                    Invariant.STATE,
                    "history",
                    f"the versions of {name} have changed since their saves",
                )
        self.stage.count("stream resets", sum(reader.resets for reader in self.readers.values()))

    # Events.

    def on_send(self, event: Op) -> None:
        step = event["step"] if event["step"] in self.builds[0].steps else program.IDLE
        for name in event["to"]:
            if name in self.reference.agents:
                self.sent += 1
                earliest, mail = self.cluster.now(), f"m{self.sent}"
                try:
                    self.sender.agent(f"{PREFIX}/{name}").send(
                        {"id": mail, "step": step}, create=True
                    )
                except HawserError as error:
                    raise Violation(
                        Invariant.MESSAGES, "send-fails", f"the test cannot send {mail}: {error}"
                    ) from error
                self.reference.apply(Mail(mail, "the test", name, earliest, self.cluster.now()))

    def on_advance(self, event: Op) -> None:
        self.advance(60 * event["minutes"])

    def on_start(self, _: Op) -> None:
        self.start(self.current)

    def on_deploy(self, event: Op) -> None:
        self.newest += 1
        self.replace(self.newest, event)

    def on_rollback(self, event: Op) -> None:
        if self.current:
            self.replace(self.current - 1, event)

    def on_stop(self, event: Op) -> None:
        self.stop(self.chosen(event))

    def on_kill(self, event: Op) -> None:
        for worker in self.chosen(event):
            worker.process.kill()

    def on_pause(self, event: Op) -> None:
        for worker in self.chosen(event):
            worker.process.pause()

    def on_resume(self, _: Op) -> None:
        for worker in self.attempts.workers.values():
            if worker.process.is_paused:
                worker.process.resume()

    def on_hold(self, event: Op) -> None:
        with self.stage.lock:
            self.attempts.gates.add((event.get("at", "end"), event.get("agent", "")))

    def on_release(self, _: Op) -> None:
        with self.stage.lock:
            self.attempts.gates.clear()
            self.stage.lock.notify_all()

    def on_kill_node(self, event: Op) -> None:
        self.stage.node.kill()
        if event.get("release"):
            self.on_release(event)
        self.stage.node.restart()
        self.advance(0)

    def on_pause_node(self, event: Op) -> None:
        self.stage.node.pause()
        if event.get("release"):
            self.on_release(event)
        time.sleep(LINGER)
        self.stage.node.resume()
        self.advance(0)

    def on_backup(self, _: Op) -> None:
        self.sync()
        before = self.heads()
        with self.stage.lock:
            results = dict(self.attempts.results)
        archive = self.stage.node.backup()
        self.sync()
        self.backup = Backup(archive, before, list(self.reference.history), results)

    def on_restore(self, event: Op) -> None:
        """Lose the cluster and restore the last backup.

        The workers and the sender restart, unless the event keeps them.
        """
        backup, self.backup = self.backup, None
        if not backup:
            return
        builds = {worker.name: worker.build.number for worker in self.serving()}
        if not event.get("keep"):
            self.kill_all()
        began = time.monotonic()
        self.stage.node.kill()
        with self.stage.lock:
            self.attempts.era, self.attempts.results = self.attempts.era + 1, backup.results
        self.stage.node.restore(backup.archive)
        if self.plan["language"] == "go" and time.monotonic() - began > GO_RESTORE_TIMEOUT:
            self.kill_all()
        self.advance(0)
        self.rewind(backup)
        if event.get("keep_sender"):
            # Reconnect; a send on the broken connection would retry until its timeout.
            list(self.sender.agents(PREFIX))
        else:
            self.sender.close()
            self.sender = Hawser(self.stage.node.url, timeout=120)
        self.stage.count("restores")
        for name, number in builds.items():
            if self.attempts.workers[name].process.was_signalled:
                self.start(number)

    def rewind(self, backup: Backup) -> None:
        """Check the restored versions, and set the reference back to them."""
        stored = self.cluster.versions(self.cluster.heads(), {})
        restored = [version for version in stored if version in backup.history]
        for name, head in backup.before.items():
            numbers = sorted(version.number for version in restored if version.agent == name)
            if numbers != list(range(self.stage.first_version, max([head, *numbers]) + 1)):
                text = (
                    f"{name} had version {head} before the backup, "
                    f"but only the versions {numbers} are restored unchanged"
                )
                raise Violation(Invariant.RESTORES, "versions", text)
        self.reference = self.new_reference()
        with self.stage.lock:
            for change in backup.history:
                if isinstance(change, Mail) or change in restored:
                    self.reference.apply(change)
        for agent in self.reference.agents.values():
            agent.text.clear()  # archives contain no streams
        self.readers.clear()

    # Workers.

    def serving(self) -> list[Worker]:
        return [worker for worker in self.attempts.workers.values() if worker.is_serving]

    def chosen(self, event: Op) -> list[Worker]:
        """Return the worker that an event names by its position, or else all workers."""
        workers = self.serving()
        return (
            [workers[event["worker"] % len(workers)]] if workers and "worker" in event else workers
        )

    def kill_all(self) -> None:
        for worker in self.attempts.workers.values():
            worker.process.kill()

    def start(self, number: int) -> None:
        name, language = f"w{len(self.attempts.workers) + 1}-v{number}", self.plan["language"]
        command: list[object] = [sys.executable, "-X", "faulthandler", "app.py"]
        if language != "python":
            command = (
                ["node", "app.mjs"]
                if language == "typescript"
                else [toolchain.go_worker(), "program.json"]
            )
        env = {
            "HAWSER_INSTANCE": name,
            **({"HAWSER_ENDPOINTS": self.stage.node.endpoint} if language == "go" else {}),
        }
        with self.stage.lock:
            worker = Worker(
                name, self.builds[number], self.stage.start(name, command, f"v{number}", env)
            )
            self.attempts.workers[name] = worker
        if len({each.build.number for each in self.serving()}) > 1:
            self.stage.count("mixed builds")
        violation = Violation(Invariant.PROGRESS, "worker-start", f"{name} does not start")
        self.stage.until(lambda: self.check_workers() or (None if worker.is_ready else violation))

    def replace(self, number: int, event: Op) -> None:
        """Start a worker of a build. Without ``keep``, then stop the other workers."""
        old, self.current = self.serving(), number
        self.start(number)
        if not event.get("keep"):
            self.stop(old)

    def stop(self, workers: list[Worker]) -> None:
        """Send SIGTERM. A worker with running steps drains them during the next events."""
        for worker in workers:
            worker.process.terminate()
        with self.stage.lock:
            busy = {attempt.worker.name for attempt in self.attempts.open()}
        self.await_exit([worker for worker in workers if worker.name not in busy])

    def await_exit(self, workers: list[Worker]) -> None:
        def pending() -> Violation | None:
            names = [
                worker.name
                for worker in workers
                if worker.process.was_signalled and worker.process.is_alive
            ]
            return (
                Violation(Invariant.PROGRESS, "worker-stop", f"{names} ignore SIGTERM")
                if names
                else None
            )

        self.stage.until(pending)

    def check_workers(self) -> None:
        for worker in self.attempts.workers.values():
            if not (worker.process.is_alive or worker.process.was_signalled):
                text = (
                    f"{worker.name} exited with {worker.process.code}: "
                    f"{worker.process.output()[-600:]}"
                )
                raise Violation(Invariant.PROGRESS, "worker-exit", text)

    # Comparisons.

    def advance(self, seconds: float) -> None:
        self.cluster.advance(seconds)
        self.attempts.now = self.cluster.now()

    def heads(self) -> dict[str, int]:
        return {
            name: agent.versions[-1].number if agent.versions else 0
            for name, agent in self.reference.agents.items()
        }

    def sync(self) -> None:
        """Check the versions that were saved since the last call."""
        known, heads = self.heads(), self.cluster.heads()
        for name, number in known.items():
            if heads.get(name, 0) < number:
                raise Violation(
                    Invariant.STATE, "lost-version", f"version {number} of {name} has disappeared"
                )
        versions = self.cluster.versions(heads, known)
        with self.stage.lock:
            for version in versions:
                if version.number > self.stage.first_version:
                    self.stage.note(
                        f"  {version.writer} saves version {version.number} of {version.agent}: "
                        f"{version.state}"
                    )
                    self.stage.count("saves")
                self.reference.apply(version)

    def settle(self) -> None:
        """Wait until no agent has work that it could do. Skip the delays of retries.

        Like those delays, the skips double until an attempt begins. Longer skips would reach wake
        times, and so could add work faster than the workers finish it.
        """
        # By the number of attempts that had begun.
        skipped_at, skips = time.monotonic(), collections.Counter[int]()

        def pending() -> Violation | None:
            nonlocal skipped_at
            self.check_workers()
            self.sync()
            with self.stage.lock:
                progress = Progress(self.reference, self.attempts, program.slots(self.plan))
                late = progress.late(self.cluster.now())
                may_retry = self.newest or any(
                    each.at != "end" or each.is_overtaken for each in self.attempts.all.values()
                )
                waiting = sum(
                    bool(each.asks) or self.attempts.is_held(each) for each in self.attempts.open()
                )
                begun = len(self.attempts.all)
            if not late:
                return None
            if (
                may_retry
                and self.skipped < MAX_SKIPPED
                and time.monotonic() > skipped_at + SKIP_AFTER
            ):
                if (
                    (queue := self.cluster.queue())["sleeping"]
                    and not queue["due"]
                    and queue["running"] <= waiting
                ):
                    seconds = min(MIN_RETRY_DELAY * 2 ** skips[begun], MAX_RETRY_DELAY)
                    skips[begun] += 1
                    self.skipped += seconds
                    self.advance(seconds)
                skipped_at = time.monotonic()
            work = "; ".join(
                f"{agent.name} has {[mail.id for mail in agent.inbox] or 'reached its wake time'}"
                for agent in late
            )
            return Violation(
                Invariant.PROGRESS, "no-step", f"workers are running, but no step is saved: {work}"
            )

        self.stage.until(pending)
        self.linger()
        for name, agent in self.reference.agents.items():
            if self.has_streams and agent.versions:
                self.cluster.read(name, self.readers[name])

    def linger(self) -> None:
        """Give the workers a moment to release their agents, and to try those they cannot read."""
        deadline = time.monotonic() + LINGER
        while True:
            now, queue = self.cluster.now(), self.cluster.queue()
            with self.stage.lock:
                busy = len(self.attempts.open())
                if not queue["running"]:
                    self.attempts.since = now
            if time.monotonic() > deadline or (
                queue["running"] <= busy and (busy or not queue["due"] or not self.serving())
            ):
                return self.sync()
            time.sleep(0.02)

    def difference(self) -> Violation | None:
        """Compare the inboxes and the streams with the reference."""
        self.sync()
        for name, agent in self.reference.agents.items():
            inbox, expected = self.cluster.inbox(name), [mail.id for mail in agent.inbox]
            if sorted(inbox) != sorted(expected):
                return Violation(
                    Invariant.MESSAGES, "inbox", f"the inbox of {name} has {inbox}, not {expected}"
                )
            readers = {"a reader that resumes": self.readers[name], "a new reader": Reader()}
            for who, reader in readers.items() if self.has_streams and agent.versions else ():
                self.cluster.read(name, reader)
                if reader.shown() != agent.text:
                    text = (
                        f"{who} shows {reader.shown()} for {name}, "
                        f"but the saved steps have streamed {agent.text}"
                    )
                    return Violation(Invariant.STREAMS, "text", text)
        return None
