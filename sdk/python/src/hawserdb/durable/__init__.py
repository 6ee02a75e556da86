# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Durable runs: functions that continue where they were when their process dies.

>>> from hawserdb import durable
>>> def search(topic):
...     print("searching", topic)
...     return f"facts about {topic}"
>>> @durable.workflow
... def report(run, topic):
...     return run.step("search", search, topic).upper()
>>> report.run("report-7", "ropes")
searching ropes
'FACTS ABOUT ROPES'
>>> report.run("report-7", "ropes")
'FACTS ABOUT ROPES'
"""

from .aio import (
    answer_async,
    cancel_all_async,
    cancel_async,
    list_async,
    result_async,
    retry_all_async,
    retry_async,
    send_async,
    status_async,
)
from .control import answer, cancel, cancel_all, retry, retry_all, send
from .decorator import step
from .handle import AsyncRunHandle, RunHandle
from .inspection import RunCancelled, RunFailed, RunStatus, list, result, status  # noqa: A004
from .limit import Limit
from .run import AsyncChildRun, AsyncRun, ChildRun, Run
from .workflow import WorkflowFunction, workflow

__all__ = [
    "AsyncChildRun",
    "AsyncRun",
    "AsyncRunHandle",
    "ChildRun",
    "Limit",
    "Run",
    "RunCancelled",
    "RunFailed",
    "RunHandle",
    "RunStatus",
    "WorkflowFunction",
    "answer",
    "answer_async",
    "cancel",
    "cancel_all",
    "cancel_all_async",
    "cancel_async",
    "list",
    "list_async",
    "result",
    "result_async",
    "retry",
    "retry_all",
    "retry_all_async",
    "retry_async",
    "send",
    "send_async",
    "status",
    "status_async",
    "step",
    "workflow",
]
