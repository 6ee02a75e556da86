# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Streams from Python and TypeScript through a rolling upgrade.

The argument is the built tree of the previous release, whose clients write the streams. The leader
is killed twice, once with each release. Every stream must contain all its values and commits, in
order. ``STREAMS`` sets the number of streams of each client.
"""

# ruff: noqa: T201

import os
import sys
import urllib.request
from pathlib import Path

from common import System, setting, wait_for

from hawserdb import Hawser

STREAMS = setting("STREAMS", 12)
TOKENS = 10  # of a turn, as in the clients
TIMEOUT = 120  # seconds
HERE = Path(__file__).resolve().parent


class Scenario:
    """Three nodes of the previous release, and one process with writers for each language."""

    def __init__(self, system: System, previous: Path):
        system.start_hawser(nodes=3, binary=str(previous / "hawser"))
        self.system = system
        self.nodes = dict(zip(system.env["HAWSER_URL"].split(","), system.servers, strict=True))
        self.old = set(self.nodes)
        self.hawser = Hawser(system.env["HAWSER_URL"], timeout=TIMEOUT)
        script = previous / "sdk/typescript/dist/test/upgrade-client.js"
        self.writers = {
            "python": system.start_client(sys.executable, HERE / "client.py"),
            "typescript": system.start_client("node", script),
        }
        self.agents = []

    def leader(self):
        """Return the URL of the leader."""
        opener, leaders = urllib.request.build_opener(urllib.request.ProxyHandler({})), []

        def has_one_leader():
            leaders.clear()
            for url in self.nodes:
                request = urllib.request.Request(f"{url}/v1/openapi.json", method="HEAD")
                with opener.open(request, timeout=TIMEOUT) as response:
                    if response.headers.get("Raft-Role", "").startswith("leader"):
                        leaders.append(url)
            return len(leaders) == 1

        wait_for(has_one_leader, "a leader", TIMEOUT)
        return leaders[0]

    def add_client(self, name, first):
        """Start a client in each language that uses the node ``first`` until that node fails."""
        urls = ",".join(sorted(self.nodes, key=lambda url: url != first))
        for language, writer in self.writers.items():
            agents = [f"{language}/{name}/{number}" for number in range(STREAMS)]
            writer.call("start", name, urls, agents)
            self.agents += agents

    def await_shared(self, name):
        """Wait until a further shared request of both clients with that name has succeeded."""

        def counts():
            return [writer.call("shared", name) for writer in self.writers.values()]

        before = counts()
        wait_for(
            lambda: all(new > old for new, old in zip(counts(), before, strict=True)),
            f"a shared request of the clients {name!r}",
            TIMEOUT,
        )

    def saved(self, agent):
        """Return the number of values that an agent has committed."""
        return self.hawser.agent(agent).load(default={"count": 0})["count"]

    def await_turns(self):
        """Wait until every agent has saved another turn."""
        for agent, before in [(agent, self.saved(agent)) for agent in self.agents]:
            wait_for(lambda a=agent, n=before: self.saved(a) > n, f"a turn of {agent}", TIMEOUT)

    def replace(self, url, *, kills):
        """Stop a node, wait for progress without it, and restart it with the current program."""
        node = self.nodes[url]
        if kills:
            node.kill()
        else:
            node.terminate()
        node.wait(TIMEOUT)
        self.system.servers.remove(node)
        self.await_turns()
        program = Path(os.environ["HAWSER_BINARY"]).resolve()
        self.nodes[url] = self.system.start(program, *node.args[1:], server=True)
        self.old.discard(url)
        self.system.wait_for_url(f"{url}/readyz")

    def check_streams(self):
        """End the agents, check their streams, and return the number of values."""
        for writer in self.writers.values():
            writer.call("finish")
        total = 0
        for agent in self.agents:
            count, expected = self.saved(agent), []
            for first in range(0, count, TOKENS):
                expected += [*range(first, first + TOKENS), "commit"]
            events = self.hawser.agent(agent).follow_stream()
            found = [event.value if event.type == "chunk" else event.type for event in events]
            assert found == [*expected, "end"], f"{agent} has saved {count} values: {found}"
            total += count
        return total


def upgrade(scenario):
    print("all nodes run the previous release")
    scenario.add_client("early", scenario.leader())
    scenario.await_shared("early")
    scenario.await_turns()

    print("a new follower passes shared appends to the old leader")
    follower = min(scenario.old - {scenario.leader()})
    scenario.replace(follower, kills=False)
    scenario.add_client("mixed", follower)
    scenario.await_shared("mixed")
    scenario.await_turns()

    print("the old leader is killed")
    leader = scenario.leader()
    assert leader in scenario.old, (
        "the new node has become the leader too early; run the suite again"
    )
    scenario.replace(leader, kills=True)
    scenario.replace(scenario.old.pop(), kills=False)

    print("the new leader is killed while it serves shared requests")
    leader = scenario.leader()
    scenario.add_client("late", leader)
    scenario.await_turns()
    scenario.await_shared("late")
    scenario.replace(leader, kills=True)

    print("all clients share their requests")
    for name in ("early", "mixed", "late"):
        scenario.await_shared(name)
    print(f"{len(scenario.agents)} streams with {scenario.check_streams()} values are complete")


def main():
    with System("Hawser") as system:
        try:
            upgrade(Scenario(system, Path(sys.argv[1])))
        except BaseException:
            print((system.directory / "log").read_text(errors="replace")[-6000:])
            raise


if __name__ == "__main__":
    main()
