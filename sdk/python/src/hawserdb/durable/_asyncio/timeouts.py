# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Notices that a wait for a pool's call times out, because a replay then ignores its records."""

from __future__ import annotations

import concurrent.futures
import functools
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from typing import Any

from .._driver.branch_labels import BranchLabels

Caller = Callable[[], tuple[BranchLabels, str] | None]
"""Returns the labels of the current scope and the caller's own label, or None outside of runs."""

_MARK = "_hawser_branch"  # the attribute of a future whose call is a branch


def watch(future: Future[Any]) -> None:
    """Mark the future of a branch. The wrappers pass all other futures through."""
    setattr(future, _MARK, True)


def note_wait(caller: Caller, futures: Iterable[Future[Any]], *, has_timed_out: bool) -> None:
    """Record how the caller's wait for some futures has ended."""
    watched = [future for future in futures if hasattr(future, _MARK)]
    found = caller() if watched else None
    if not found:
        return
    labels, own = found
    calls = [labels.by_caller[future] for future in watched if future in labels.by_caller]
    if has_timed_out:
        labels.abandon(own, calls)
    else:
        labels.collect(calls)


def wrap_getter(get: Callable[..., Any], caller: Caller) -> Any:
    """Return a wrapper for ``Future.result`` or ``Future.exception``."""

    @functools.wraps(get)
    def get_in_run(self: Future[Any], timeout: float | None = None) -> Any:
        has_timed_out = False
        try:
            return get(self, timeout)
        except TimeoutError as error:
            has_timed_out = error is not getattr(self, "_exception", None)
            raise
        finally:
            if hasattr(self, _MARK):
                note_wait(caller, [self], has_timed_out=has_timed_out)
            del self  # like the original, leave no cycle through the exception's traceback

    return get_in_run


def wrap_wait(wait: Callable[..., Any], caller: Caller) -> Any:
    """Return a wrapper for ``concurrent.futures.wait``."""

    @functools.wraps(wait)
    def wait_in_run(
        fs: Any, timeout: float | None = None, return_when: str = concurrent.futures.ALL_COMPLETED
    ) -> Any:
        found = wait(fs, timeout, return_when)
        has_winner = return_when == concurrent.futures.FIRST_COMPLETED and found.done
        note_wait(caller, found.done, has_timed_out=False)
        note_wait(caller, found.not_done, has_timed_out=timeout is not None and not has_winner)
        return found

    return wait_in_run
