# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Compares the median latency of a lone save on three nodes, by the order of the client's URLs.

The clients take turns. Each makes ``CALLS`` saves, including those before it has found the leader.
"""

from __future__ import annotations

import random
import statistics
import time

from common import System, print_table, setting

from hawserdb import Hawser

CALLS, TURN = setting("CALLS", 2000), 20


def role(url: str) -> str:
    """Return a node's role and term."""
    with Hawser(url) as db:
        return str(db.call("GET", "agents").headers["Raft-Role"])


def main() -> None:
    """Measure and print."""
    with System("Hawser") as system:
        system.start_hawser(3)
        urls = sorted(system.env["HAWSER_URL"].split(","), key=role)
        before = role(urls[-1])
        orders = {
            "only followers": urls[:2],
            "first URL a follower": urls,
            "first URL the leader": urls[::-1],
        }
        agents = {
            name: Hawser(",".join(order)).agent(f"agent-{i}")
            for i, (name, order) in enumerate(orders.items())
        }
        times: dict[str, list[float]] = {name: [] for name in orders}
        for first in range(0, CALLS, TURN):
            for name in random.sample([*orders], len(orders)):
                for step in range(first, first + TURN):
                    began = time.perf_counter()
                    agents[name].save({"step": step})
                    times[name].append(1000 * (time.perf_counter() - began))
        if role(urls[-1]) != before:
            raise RuntimeError(
                "the leader has changed during the measurement; run the benchmark again"
            )
        print_table(
            "A lone save on three nodes",
            {name: {"p50": statistics.median(ms)} for name, ms in times.items()},
            "p50",
        )


if __name__ == "__main__":
    main()
