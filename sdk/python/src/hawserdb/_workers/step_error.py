# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reports the error of a failed step, which `hawser agent show` and the console display."""

from __future__ import annotations

import json
import logging

from .._base.errors import HawserError
from .._base.scrub import scrub
from .._store.agent import Owned

log = logging.getLogger("hawserdb")

MAX_TEXT = 2048  # characters that are sent; the node keeps fewer
TIMEOUT = 2.0  # max seconds by which a report delays a retry or a release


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


def _describe(error: BaseException) -> str:
    """Return the class and the message of an error. For a group, use its first error."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    try:
        message = str(error)
    except Exception:
        message = ""
    return f"{type(error).__name__}: {message}" if message else type(error).__name__
