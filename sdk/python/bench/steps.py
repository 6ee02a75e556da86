# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Measures whether a step of a durable run costs more as the run grows.

One run grows to each of the lengths in ``STEPS`` (2000,20000). There it makes 256 steps, in turns
with two new runs that make the 128 steps around their step 100. Each step returns ``STEP_BYTES``
(2048) bytes.

Nodes verify new versions 20 s later, so those short measurements may miss that work. The row
``whole run`` includes it:
it is the mean of all steps of the long run, until the verification of its last step.
"""

from __future__ import annotations

import itertools
import os
import queue
import sys
import threading
import time
from collections.abc import Sequence

from common import Figures, System, measure_idle_rates, print_table, serve, setting

from hawserdb import Hawser, durable

EARLY, WIDTH, SLICE = 100, 256, 16
VERIFICATION_DELAY = 25  # seconds until a node has verified the newest version


class DrivenRun:
    """A run on its own thread, which makes steps on request."""

    def __init__(self, db: Hawser, run_id: str) -> None:
        self._requests: queue.SimpleQueue[int] = queue.SimpleQueue()
        self._done: queue.SimpleQueue[None] = queue.SimpleQueue()
        size = setting("STEP_BYTES", 2048)

        @durable.workflow(name="steps")
        def steps(run: durable.Run) -> None:
            numbers = itertools.count(1)
            while True:
                for number in itertools.islice(numbers, self._requests.get()):
                    run.step(f"step {number}", lambda: os.urandom(size // 2).hex())
                self._done.put(None)

        threading.Thread(target=lambda: steps.run(run_id, hawser=db, ttl=60), daemon=True).start()

    def advance(self, count: int) -> None:
        """Make some steps, and wait for them."""
        self._requests.put(count)
        self._done.get(timeout=60 + count)


def client() -> None:
    """Serve requests to advance runs."""
    db, runs = Hawser(), dict[str, DrivenRun]()

    def advance(run_id: str, count: int) -> None:
        if run_id not in runs:
            runs[run_id] = DrivenRun(db, run_id)
        runs[run_id].advance(count)

    serve({"advance": advance})


def total(results: Sequence[Figures], steps: int) -> Figures:
    """Return the sums of some measurements, divided by a number of steps."""
    return {key: sum(result[key] for result in results) / steps for key in results[0]}


def main() -> None:
    """Print the cost of a step at each length."""
    lengths = sorted(int(text) for text in (os.environ.get("STEPS") or "2000,20000").split(","))
    with System("Hawser") as system:
        system.start_hawser()
        process = system.start_client(sys.executable, __file__, "client")
        measure_idle_rates([system])

        def advance(run_id: str, count: int) -> Figures:
            return system.measure(1, lambda: process.call("advance", run_id, count))

        done, whole_run, all_early = 0, list[Figures](), list[Figures]()
        for length in lengths:
            count = max(length - WIDTH // 2 - done, 0)
            whole_run.append(advance("long", count))
            done += count + WIDTH
            early, late = list[Figures](), list[Figures]()
            for short in (f"short-{length}-a", f"short-{length}-b"):
                advance(short, EARLY - WIDTH // 4)
                for _ in range(WIDTH // 2 // SLICE):
                    early.append(advance(short, SLICE))
                    late.append(advance("long", SLICE))
            whole_run += late
            all_early += early
            print_table(
                f"a step of a run of {length:,} steps",
                {f"step {length:,}": total(late, WIDTH), "step 100": total(early, WIDTH)},
            )
        whole_run.append(system.measure(1, lambda: time.sleep(VERIFICATION_DELAY)) | {"wall": 0.0})
        rows = {
            "whole run": total(whole_run, done),
            "step 100": total(all_early, WIDTH * len(lengths)),
        }
        print_table(f"the mean of {done:,} steps, with their verification", rows)


if __name__ == "__main__":
    client() if sys.argv[1:] == ["client"] else main()
