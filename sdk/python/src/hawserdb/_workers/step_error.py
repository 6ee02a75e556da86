# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reports the error of a failed step, which `hawser agent show` and the console display."""

from __future__ import annotations

import json
import logging
import os
import threading
import weakref

from .._base.errors import HawserError
from .._base.scrub import scrub
from .._store.agent import Owned

log = logging.getLogger("hawserdb")

MAX_TEXT = 2048  # characters that are sent; the node keeps fewer
TIMEOUT = 2.0  # max seconds by which a report delays a retry or a release
MAX_RETRY_REPORTS = 4  # reports of retried errors that a client has in flight

# The transport identifies its client, because a subclass of the client may have no hash.
_retry_reports: weakref.WeakKeyDictionary[object, threading.Semaphore] = weakref.WeakKeyDictionary()
if hasattr(os, "register_at_fork"):  # the reports of the parent's threads never end in the child
    os.register_at_fork(after_in_child=_retry_reports.clear)


def report_step_error(own: Owned, error: BaseException | str) -> None:
    """Record the last error of a claimed agent, without its secrets.

    A failure is only logged: the caller also logs or raises the error, and a cluster below feature
    level 11 stores none.
    """
    text = scrub(error if isinstance(error, str) else _describe(error))[:MAX_TEXT]
    body = {"agent": own.name, "fence": own.hold.fence, "text": text}
    data = json.dumps(body, ensure_ascii=False).encode(errors="replace")
    try:
        own.check()
        own._db.call("POST", "step-errors", body=data, timeout=TIMEOUT)
    except HawserError as failure:
        log.debug("cannot report the error of %r: %s", own.name, failure)


def report_retried_error(own: Owned, error: BaseException) -> None:
    """Report an error whose step will be retried, unless too many such reports are in flight.

    In a model's outage all agents fail, and their reports would crowd out the renewals of their
    claims. The agent's next failure tries again.
    """
    places = _retry_reports.setdefault(own._db._transport, threading.Semaphore(MAX_RETRY_REPORTS))
    if places.acquire(blocking=False):
        try:
            report_step_error(own, error)
        finally:
            places.release()


def _describe(error: BaseException) -> str:
    """Return the class and the message of an error. For a group, use its first error."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    try:
        message = str(error)
    except Exception:
        message = ""
    return f"{type(error).__name__}: {message}" if message else type(error).__name__
