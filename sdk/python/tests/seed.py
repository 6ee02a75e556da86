# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

import os
import random


def chosen_seed():
    """Return $TEST_SEED, which the Makefile sets from the commit's hash, or else a random seed."""
    seed = int(os.environ.get("TEST_SEED") or random.randrange(1 << 32))
    print(f"TEST_SEED={seed} repeats this test")  # noqa: T201
    return seed
