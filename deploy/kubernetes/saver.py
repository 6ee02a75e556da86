# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The agent of the Kubernetes test. It runs in a pod, and logs the outcome of each step as JSON.

One thread keeps its client. The other thread creates a client for each step, so that it always
opens a new connection through the Service. Both use the default timeout, and add no retries.
"""

from __future__ import annotations

import json
import signal
import sys
import threading
import time
import uuid

from hawserdb import Hawser

AGENTS = ("crew/kept-client", "crew/new-client")
PAUSE_SECONDS = 0.3


def log(**fields: object) -> None:
    """Print one line with a single write, so that the lines of two threads do not mix."""
    sys.stdout.write(json.dumps(fields) + "\n")


def save_forever(name: str, keeps_client: bool) -> None:
    """Restore and save the agent `name` in a loop."""
    hawser = Hawser()
    while True:
        began = time.monotonic()
        try:
            agent = hawser.agent(name)
            steps = agent.load(default={"steps": 0})["steps"]
            version = agent.save({"steps": steps + 1, "nonce": uuid.uuid4().hex})
            log(saved=[name, version.number, version.sha256], seconds=time.monotonic() - began)
        except Exception as error:
            log(failed=f"{time.strftime('%X')} {name}: {error!r}")
        if not keeps_client:
            hawser.close()
            hawser = Hawser()
        time.sleep(PAUSE_SECONDS)


def print_versions() -> None:
    """Print the versions that the cluster has, in the same form as the log."""
    print(
        json.dumps(
            [[name, v.number, v.sha256] for name in AGENTS for v in Hawser().agent(name).versions()]
        )
    )


if __name__ == "__main__":
    # Process 1 of a container ignores the signal by default.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    threading.Thread(target=save_forever, args=(AGENTS[0], True), daemon=True).start()
    save_forever(AGENTS[1], False)
