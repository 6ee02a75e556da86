# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Compares the turns per second of two clusters with those of one cluster. It needs root.

Both deployments have HAProxy, two LangGraph servers and ``USERS`` users, who each make ``CHAT``
turns of ``langgraph_load`` without a pause. Every node may use ``NODE_PERCENT`` of a core, and
every server ``SERVER_PERCENT``. The defaults make the nodes the limit, because more servers would
otherwise have the same effect as more clusters. The table shows which processes used their quotas.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from _chat import Api, Thread, chat_at_once
from common import Figures, print_table, setting
from deployment import EXAMPLE, Deployment

USERS = setting("USERS", 32)
CHAT = setting("CHAT", 3)
NODE_PERCENT = setting("NODE_PERCENT", 10)
SERVER_PERCENT = setting("SERVER_PERCENT", 70)
SERVERS = 2
PERIOD = 100_000  # microseconds in which a quota applies
GRAPH = EXAMPLE.parents[1] / "sdk/python/bench/_streaming_agent.py"


@contextlib.contextmanager
def cpu_quota(pid: int, percent: int) -> Iterator[Path]:
    """Limit a process to a share of one core during a block, and yield its cgroup."""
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
        yield group
    finally:
        for member in (group / "cgroup.procs").read_text().split():
            (parent / "cgroup.procs").write_text(member)
        group.rmdir()


def throttled_percent(group: Path) -> float:
    """Return the share of the periods in which a cgroup has used its whole quota."""
    counts = dict(line.split() for line in (group / "cpu.stat").read_text().splitlines())
    return 100 * int(counts["nr_throttled"]) / int(counts["nr_periods"])


def measure(names: Sequence[str]) -> Figures:
    """Divide the servers and the users among the named clusters, and let all users chat."""
    with Deployment() as deployment:
        deployment.install({"agent": f"{GRAPH}:graph"})
        clusters = [deployment.add_cluster(name, SERVERS // len(names)) for name in names]
        deployment.start_proxy()
        threads = []
        for number, cluster in zip(range(USERS), itertools.cycle(clusters)):
            token = deployment.sign(sub=f"user-{number}", cluster=cluster.name)
            headers = {"Authorization": f"Bearer {token}"}
            threads.append(Thread(Api(deployment.port, headers, cluster.directory / "log")))
        for thread in threads[: 2 * SERVERS]:
            thread.talk()  # the first turn of a server imports modules
            thread.delays.clear()

        def limit(pid: int, percent: int) -> Path:
            return deployment.enter_context(cpu_quota(pid, percent))

        nodes = [[limit(node.pid, NODE_PERCENT) for node in each.nodes] for each in clusters]
        servers = [
            limit(server.pid, SERVER_PERCENT)
            for each in clusters
            for server in each.by_port.values()
        ]
        return {
            **chat_at_once(threads, CHAT),
            "busiest node throttled %": min(max(map(throttled_percent, each)) for each in nodes),
            "busiest server throttled %": max(map(throttled_percent, servers)),
        }


def main() -> None:
    os.environ["GOMAXPROCS"] = "1"
    rows = {"two clusters": measure(["east", "west"]), "one cluster": measure(["east"])}
    title = f"{USERS} users, with {NODE_PERCENT} % of a core for each node"
    print_table(title, rows, "turns per second", unit="")


if __name__ == "__main__":
    main()
