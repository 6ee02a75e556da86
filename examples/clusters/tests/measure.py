# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Compares the turns per second of two clusters with those of one cluster. It needs root.

Each LangGraph server has ``USERS`` users behind HAProxy, who each make ``CHAT`` turns of
``langgraph_load`` without a pause. Every node may use ``NODE_PERCENT`` of a core, and every server
``SERVER_PERCENT``. The row with one cluster and two servers shows the effect of a server alone.

The result is valid only if the busiest node of each cluster is throttled in most periods, and the
servers in few. CPU times are per turn.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from _chat import Api, Thread, chat_at_once
from common import Figures, cpu_seconds, print_table, setting
from deployment import EXAMPLE, Deployment, Process

USERS = setting("USERS", 12)
CHAT = setting("CHAT", 2)
NODE_PERCENT = setting("NODE_PERCENT", 10)
SERVER_PERCENT = setting("SERVER_PERCENT", 70)
PERIOD = 100_000  # microseconds in which a quota applies
GRAPH = EXAMPLE.parents[1] / "sdk/python/bench/_streaming_agent.py"


class Quota:
    """Reports how much of its quota a process has used since it joined its cgroup."""

    def __init__(self, pid: int, group: Path) -> None:
        self._pid, self._group = pid, group
        self._before = cpu_seconds([pid])

    def used_ms(self) -> float:
        """Return the CPU time of the process."""
        return 1000 * (cpu_seconds([self._pid]) - self._before)

    def throttled_percent(self) -> float:
        """Return the share of the periods in which the process has used its whole quota."""
        counts = dict(line.split() for line in (self._group / "cpu.stat").read_text().splitlines())
        return 100 * int(counts["nr_throttled"]) / int(counts["nr_periods"])


@contextlib.contextmanager
def cpu_quota(pid: int, percent: int) -> Iterator[Quota]:
    """Limit a process to a share of one core during a block."""
    quota = PERIOD * percent // 100
    # Version 2 allows no child groups in a group that has processes, so use its root group.
    parent, file, limit = Path("/sys/fs/cgroup"), "cpu.max", f"{quota} {PERIOD}"
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if "cpu" in controllers.split(","):
            parent, file, limit = Path(f"/sys/fs/cgroup/cpu{path}"), "cpu.cfs_quota_us", str(quota)
    group = Path(tempfile.mkdtemp(prefix="hawser-test-", dir=parent))
    try:
        (group / file).write_text(limit)
        (group / "cgroup.procs").write_text(str(pid))
        yield Quota(pid, group)
    finally:
        for member in (group / "cgroup.procs").read_text().split():
            (parent / "cgroup.procs").write_text(member)
        group.rmdir()


def measure(names: Sequence[str], servers_each: int) -> Figures:
    """Start the named clusters with their servers, and let all users chat."""
    server_count = len(names) * servers_each
    with Deployment() as deployment:
        deployment.install({"agent": f"{GRAPH}:graph"})
        clusters = [deployment.add_cluster(name, servers_each) for name in names]
        deployment.start_proxy()
        threads = []
        for number, cluster in zip(range(USERS * server_count), itertools.cycle(clusters)):
            token = deployment.sign(sub=f"user-{number}", cluster=cluster.name)
            headers = {"Authorization": f"Bearer {token}"}
            threads.append(Thread(Api(deployment.port, headers, cluster.directory / "log")))
        for thread in threads[: 2 * server_count]:
            thread.talk()  # the first turn of a server imports modules
            thread.delays.clear()

        def limit(process: Process, percent: int) -> Quota:
            return deployment.enter_context(cpu_quota(process.pid, percent))

        nodes = [[limit(node, NODE_PERCENT) for node in each.nodes] for each in clusters]
        servers = [limit(one, SERVER_PERCENT) for each in clusters for one in each.by_port.values()]
        speed = chat_at_once(threads, CHAT)
        busiest = [max(each, key=Quota.used_ms) for each in nodes]
        return {
            **speed,
            "busiest node CPU ms": sum(map(Quota.used_ms, busiest)) / (len(threads) * CHAT),
            "server CPU ms": sum(map(Quota.used_ms, servers)) / (len(threads) * CHAT),
            "busiest node throttled %": min(map(Quota.throttled_percent, busiest)),
            "server throttled %": max(map(Quota.throttled_percent, servers)),
        }


def main() -> None:
    os.environ["GOMAXPROCS"] = "1"
    rows = {
        "two clusters, two servers": measure(["east", "west"], 1),
        "one cluster, two servers": measure(["east"], 2),
        "one cluster, one server": measure(["east"], 1),
    }
    title = f"{USERS} users per server, and {NODE_PERCENT} % of a core per node"
    print_table(title, rows, "turns per second", unit="")


if __name__ == "__main__":
    main()
