# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

import os
import pathlib

SEED_FILE = pathlib.Path(__file__).resolve().parents[3] / ".ci" / "seed"


def committed_seed():
    """Return $TEST_SEED, or else the seed that is committed."""
    return int(os.environ.get("TEST_SEED") or SEED_FILE.read_text())


def chosen_seed():
    """Return the seed of a randomized test, and print how to repeat the test."""
    seed = committed_seed()
    print(f"TEST_SEED={seed} repeats this test")  # noqa: T201
    return seed
