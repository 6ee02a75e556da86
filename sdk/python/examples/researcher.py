# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A research agent that survives kill -9.

Start it twice: one works, the other waits and takes over.
"""

import sys
import time

from hawserdb import Done, Hawser

hawser = Hawser()  # $HAWSER_URL, or the node on this machine


def search(topic):
    """Simulate a call to an external service."""
    print("searching", topic, flush=True)
    time.sleep(float(sys.argv[1]) if len(sys.argv) > 1 else 3)
    return f"facts about {topic}"


def step(turn):
    """Do one step.

    Changes to turn.state are saved if the step returns, and discarded if it fails.
    """
    if not turn.state["todo"]:
        raise Done
    topic = turn.state["todo"].pop(0)
    turn.state["notes"][topic] = turn.effect(f"search {topic}", search, topic, on_unknown="retry")


start = {"todo": ["ropes", "knots", "anchors"], "notes": {}}
state = hawser.run("crew/researcher", step, start=start, ttl=1)
print("notes:", ", ".join(state["notes"]))

agent = hawser.agent("crew/researcher")
for version in agent.versions(limit=2):
    print(f"version {version.number}: {version.size} bytes, {version.created_at:%H:%M:%S}")
*_, oldest = agent.versions()
print("it began with", agent.load(version=oldest.number)["notes"])

# One process at a time; both agents change, or neither.
with hawser.lock("report"), hawser.transaction() as t:
    t["crew/editor"] = {"inbox": list(state["notes"].values())}
    t["crew/log"] = {"reports": (t["crew/log"] or {"reports": 0})["reports"] + 1}
print("the editor has", len(hawser.agent("crew/editor").load()["inbox"]), "notes")
