# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs thousands of live agents through overloads, and counts how often they start."""

from __future__ import annotations

import argparse
import contextlib
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import hosts
import hub
import market
import nodes
from fleet import Fleet, Limits
from workers import COMMANDS, HUB_COMMANDS, Setup, Weight, run_once

PER_PROCESS = 1000  # agents
KB = 1000
MAX_SENT, MAX_STORED = 20 * KB, 5 * KB  # per step
TIMEOUT = 60  # seconds for a start or a recovery without a limit of its own


def processes_for(agents: int) -> int:
    return max(agents // PER_PROCESS, 1)


def start(fleet: Fleet, trial: Trial) -> None:
    agents = trial.agents
    fleet.create(agents)
    # The members of a pool hand agents to each other while they join.
    with fleet.event("start", Limits(starts=None if trial.runner == "pool" else agents)):
        fleet.add_workers(range(agents), processes_for(agents))
        fleet.settle(agents, TIMEOUT)
    if trial.twins and not fleet.misses:
        with fleet.event("twins start", Limits()):
            fleet.add_workers(range(agents), processes_for(agents))
            fleet.await_twins(agents, TIMEOUT)
            fleet.settle(agents, TIMEOUT)


def idle(fleet: Fleet, _: int) -> None:
    with fleet.event("idle", Limits()):
        time.sleep(20)


def follow_timers(fleet: Fleet, _: int) -> None:
    """Steps are so rare here that most sent bytes belong to renewals and long polls."""
    with fleet.event("each makes a step every 45 s", Limits(stored=MAX_STORED)):
        time.sleep(20)


def answer_at_once(fleet: Fleet, agents: int) -> None:
    fleet.send("hold")
    time.sleep(5)
    with fleet.event("all model calls return at once", Limits()):
        fleet.send("repair")
        fleet.await_steps(agents, TIMEOUT)
        fleet.settle(agents, TIMEOUT)


def write_at_once(fleet: Fleet, agents: int) -> None:
    with fleet.event("all get a message at once", Limits(sent=MAX_SENT, stored=MAX_STORED)):
        run_once(fleet.nodes, "wake", agents)
        try:
            run_once(fleet.nodes, "await-consumed", agents)
        except subprocess.CalledProcessError:
            fleet.misses.append("messages are unread after a minute")
        fleet.settle(agents, TIMEOUT)


def transfer_at_once(fleet: Fleet, agents: int) -> None:
    for command, name in (("load", "all are loaded at once"), ("upload", "as many are uploaded")):
        with fleet.event(name, Limits()):
            fleet.await_transfers(command, agents, TIMEOUT)
            fleet.settle(agents, TIMEOUT)


def outage(seconds: float) -> Callable[[Fleet, int], None]:
    def play(fleet: Fleet, agents: int) -> None:
        with fleet.event(f"the model returns 429 for {seconds:g} s", Limits()):
            fleet.begin_outage(agents)
            time.sleep(seconds)
        with fleet.event("the model works again", Limits()):
            fleet.send("repair")
            fleet.await_steps(agents, TIMEOUT)
            fleet.settle(agents, TIMEOUT)

    return play


def kill_worker(fleet: Fleet, agents: int) -> None:
    victim = max(fleet.living(), key=lambda worker: worker.counts.active)
    with fleet.event("a worker dies", Limits(starts=victim.counts.active)):
        victim.kill()
        fleet.settle(agents, 10)
    if not fleet.misses:
        with fleet.event("it returns as their twin", Limits()):
            fleet.add_workers(victim.agents, 1)
            fleet.await_twins(agents, TIMEOUT)


def kill_leader(fleet: Fleet, agents: int) -> None:
    leader = fleet.nodes.leader()
    with fleet.event("the leader is killed", Limits(elections=None)):
        fleet.nodes.kill(leader)
        fleet.settle(agents, TIMEOUT)
    with fleet.event("it returns", Limits()):
        fleet.nodes.start(leader)
        fleet.settle(agents, TIMEOUT)


def freeze(fleet: Fleet, agents: int) -> None:
    with fleet.event("all nodes freeze for 5 s", Limits(starts=agents, elections=None)):
        fleet.nodes.freeze(5)
        fleet.settle(agents, 40)


def overload(fleet: Fleet, agents: int) -> None:
    """Add three times as many agents with twins, and stop them again."""
    surplus = range(agents, 4 * agents)
    anything = Limits(starts=None, elections=None)
    with fleet.event(f"{len(surplus)} more agents with twins start", anything):
        added = [w for _ in range(2) for w in fleet.add_workers(surplus, 3 * processes_for(agents))]
        time.sleep(40)
    with fleet.event("they stop", anything):
        for worker in added:
            worker.kill()
        fleet.settle(agents, 60)


class Trial(NamedTuple):
    runner: str
    agents: int
    twins: bool
    events: list[Callable[[Fleet, int], None]]
    weight: Weight = Weight()
    is_distant: bool = False
    has_one_core: bool = False


STEP = 2600  # bytes that a step of a real conversation adds, at the median
LONG = Weight(100 * KB, 2000 * KB, past_step=STEP, step=STEP)
MEDIUM = Weight(50 * KB, 1000 * KB, past_step=STEP, step=STEP)
TYPICAL = Weight(200 * KB, 200 * KB, past_step=STEP, step=STEP)
SHORT_MESSAGES = Weight(700 * KB, 700 * KB, past_step=200, step=STEP)
CHAT = [follow_timers, write_at_once]  # a message delays the next timer by at least 30 s
DISTANT = [write_at_once, transfer_at_once]

TRIALS = {
    "outage": Trial("run", 1000, twins=True, events=[outage(20)]),
    "outage-python": Trial("python", 1000, twins=True, events=[outage(20)]),
    "outage-typescript": Trial("typescript", 1000, twins=True, events=[outage(20)]),
    "outage-pool": Trial("pool", 5000, twins=False, events=[outage(30)]),
    "outage-serve": Trial("serve", 1000, twins=False, events=[outage(20)]),
    "death": Trial("run", 3000, twins=True, events=[kill_worker]),
    "freeze": Trial("run", 3000, twins=True, events=[kill_leader, freeze]),
    "overload": Trial("run", 3000, twins=True, events=[overload]),
    "start-pool": Trial("pool", 10000, twins=False, events=[]),
    **{f"idle-{runner}": Trial(runner, 1000, twins=False, events=[idle]) for runner in COMMANDS},
    "chat": Trial("run", 1000, twins=True, events=CHAT, weight=LONG),
    "chat-pool": Trial("pool", 1000, twins=False, events=CHAT, weight=LONG),
    "chat-python": Trial("python", 1000, twins=False, events=CHAT, weight=MEDIUM),
    "chat-typescript": Trial("typescript", 1000, twins=False, events=CHAT, weight=MEDIUM),
    "one-core": Trial(
        "run", 300, twins=False, events=[answer_at_once], weight=SHORT_MESSAGES, has_one_core=True
    ),
    **{
        f"distant-{runner}": Trial(
            runner, 200, twins=False, events=DISTANT, weight=TYPICAL, is_distant=True
        )
        for runner in ("python", "typescript")
    },
    **{runner: Trial(runner, 20000, twins=False, events=[hub.flood]) for runner in HUB_COMMANDS},
    # A worker has 600 places for steps, so it must give up some of these senders.
    **{
        runner.replace("hub", "hub-down"): Trial(runner, 800, twins=False, events=[hub.stop])
        for runner in HUB_COMMANDS
    },
    **{
        name + language: Trial("market" + language, buyers, twins=False, events=[event])
        for name, buyers, event in (
            ("rush", 400, market.rush),
            ("blocked-seller", market.FEW_BUYERS, market.block_sellers),
        )
        for language in ("", "-python", "-typescript")
    },
}


def names_of(arguments: list[str]) -> list[str]:
    """Return the names of the selected trials. "1/2" and "2/2" each select every second trial."""
    halves = {"1/2": list(TRIALS)[0::2], "2/2": list(TRIALS)[1::2]}
    names = [name for argument in arguments for name in halves.get(argument, [argument])]
    return names or list(TRIALS)


def trial_of(name: str) -> Trial:
    """Return a trial. A name such as "death+freeze" plays several in one fleet."""
    if unknown := set(name.split("+")) - set(TRIALS):
        raise ValueError(f"no trial is named {', '.join(map(repr, unknown))}")
    parts = [TRIALS[part] for part in name.split("+")]
    fleets = [part._replace(agents=0, events=[]) for part in parts]
    if any(fleet != fleets[0] for fleet in fleets):
        raise ValueError(f"the trials of {name} need different fleets")
    return parts[0]._replace(events=[event for part in parts for event in part.events])


def play(trial: Trial, folder: Path) -> list[str]:
    """Return the limits that a trial exceeds. It ends after the first event that exceeds one."""
    variables = {"GOMAXPROCS": "1"} if trial.has_one_core else {}
    with (
        hosts.distant() if trial.is_distant else hosts.near() as host,
        nodes.started(folder, host.nodes_address) as cluster,
        contextlib.closing(
            Fleet(cluster, Setup(trial.runner, host, trial.weight, variables))
        ) as fleet,
    ):
        if trial.runner in COMMANDS:
            start(fleet, trial)
        for event in trial.events:
            if not fleet.misses:
                event(fleet, trial.agents)
        return fleet.misses


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help=f"default: all of {', '.join(TRIALS)}")
    parser.add_argument("--agents", type=int, help="replaces each trial's number of agents")
    parser.add_argument("--logs", type=Path, help="a folder that keeps the logs of each trial")
    args = parser.parse_args()
    if args.agents is not None and args.agents < 1:
        parser.error("--agents must be at least 1")
    try:
        trials = [(name, trial_of(name)) for name in names_of(args.names)]
    except ValueError as error:
        parser.error(str(error))
    # Without this, a terminated trial would leave its nodes running.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    max_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))

    has_missed = False
    for name, default in trials:
        trial = default._replace(agents=args.agents or default.agents)
        print(f"{name}: {trial.agents} agents{' with twins' * trial.twins}", flush=True)
        with tempfile.TemporaryDirectory() as folder:
            misses = play(trial, Path(folder))
            if args.logs:
                (args.logs / name).mkdir(parents=True, exist_ok=True)
                for log in Path(folder).glob("*.log"):
                    shutil.copy(log, args.logs / name)
        print(f"  MISSED: {'; '.join(misses)}" if misses else "  passed", flush=True)
        has_missed = has_missed or bool(misses)
    return int(has_missed)


if __name__ == "__main__":
    sys.exit(main())
