# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The Python client of tests/network. See Client in conftest.py for its protocol."""

import contextlib
import sys
import uuid
from concurrent.futures import ThreadPoolExecutor

from hawserdb import Hawser

with Hawser() as db, contextlib.ExitStack() as claims, ThreadPoolExecutor(8) as pool:
    agent = db.agent(uuid.uuid4().hex)
    for line in sys.stdin:
        match line.strip():
            case "save":
                agent.save(uuid.uuid4().hex)
            case "burst":
                list(pool.map(lambda _: db.agent(uuid.uuid4().hex).save(1), range(8)))
            case "claim":
                agent = claims.enter_context(db.agent(uuid.uuid4().hex).claim())
        print("ok", flush=True)  # noqa: T201
