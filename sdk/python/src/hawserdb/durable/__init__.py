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

from .journal import answer
from .run import AsyncRun, Run
from .steer import RunCancelled, RunFailed, RunStatus, cancel, list, result, status  # noqa: A004
from .workflow import WorkflowFunction, workflow

__all__ = [
    "AsyncRun",
    "Run",
    "RunCancelled",
    "RunFailed",
    "RunStatus",
    "WorkflowFunction",
    "answer",
    "cancel",
    "list",
    "result",
    "status",
    "workflow",
]
