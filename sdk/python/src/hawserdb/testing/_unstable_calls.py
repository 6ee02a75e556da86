# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the calls in a workflow's own code whose results can differ in a replay.

A profile function sees those calls without a patch. It slows its thread, so it removes itself when
a step begins. The driver reports when the workflow's own code resumes, and when it returns.
"""

from __future__ import annotations

import asyncio
import datetime
import os
import random
import sys
import time
import types
import uuid
from typing import Any

from ..durable._asyncio.branching import scope_of_caller
from ..durable._driver import contract
from ..durable._driver.execution import Execution, inside
from ..durable._journal.sources import application_module

# The two methods of random are bound to the module's generator, so a seeded Random does not match.
_BUILTINS = frozenset(
    {
        datetime.date.today,
        datetime.datetime.now,
        datetime.datetime.today,
        datetime.datetime.utcnow,
        os.urandom,
        random.getrandbits,
        random.random,
        time.monotonic,
        time.monotonic_ns,
        time.perf_counter,
        time.perf_counter_ns,
        time.time,
        time.time_ns,
    }
)
# These read the clock unless they get a time, and a profile function cannot see their arguments.
_CONVERTERS = frozenset({time.asctime, time.ctime, time.gmtime, time.localtime, time.strftime})
_LOOP_TIME = asyncio.BaseEventLoop.time.__code__
_WAIT = asyncio.wait.__code__
_UUID1 = uuid.uuid1.__code__
_GENERATORS = ("random", "secrets", "uuid")  # modules that call the built-ins for their callers

_VALUE = "so a replay gets another value; move the call into a step"
_DEFAULT_TIME = "which reads the clock unless you pass a time; move the call into a step"
_ORDER = "and its sets have another order in a replay; loop over your own list of tasks"


def watch_thread() -> None:
    """Check the calls of the current thread until a step begins, unless a profiler is active."""
    if not inside.get() and sys.getprofile() is None:
        sys.setprofile(_on_event)


def unwatch_thread() -> None:
    """Stop checking the calls of the current thread. Another profiler stays active."""
    if sys.getprofile() is _on_event:
        sys.setprofile(None)


def _on_event(frame: types.FrameType, event: str, function: Any) -> None:
    if event == "c_call":
        if function in _BUILTINS:
            _report(function.__qualname__, frame, _VALUE)
        elif function in _CONVERTERS:
            _report(function.__qualname__, frame, _DEFAULT_TIME)
    elif event == "call":
        if inside.get() or not contract.observers:
            sys.setprofile(None)
        elif frame.f_code is _WAIT and frame.f_back:
            _report("asyncio.wait", frame.f_back, _ORDER)
        elif frame.f_code is _LOOP_TIME and frame.f_back:
            _report("loop.time", frame.f_back, _VALUE)
        elif frame.f_code is _UUID1:
            _report("uuid.uuid1", frame, _VALUE)


def _report(name: str, caller: types.FrameType, advice: str) -> None:
    """Warn of a call, if the user's own code has made it in a workflow, outside of steps."""
    while (module := caller.f_globals.get("__name__")) in _GENERATORS and caller.f_back:
        name = f"{module}.{caller.f_code.co_name}"
        caller = caller.f_back
    if caller.f_code.co_filename == "<string>":  # a dataclass calls a field's default_factory
        caller = caller.f_back or caller
    module = application_module(caller.f_globals.get("__name__"))
    scope = scope_of_caller() if module else None
    if not isinstance(scope, Execution):
        return
    file = caller.f_code.co_filename
    if "site-packages" not in file and "dist-packages" not in file:
        text = f"the workflow calls {name}() outside of a step, {advice}"
        contract.warn(f"{file}:{caller.f_lineno}", text)
