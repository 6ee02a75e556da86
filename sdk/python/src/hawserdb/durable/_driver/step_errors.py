# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Traces an exception of a workflow back to the steps that raised it."""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable

from ..._base.transient import MAX_CAUSES
from .._journal.failure import members_of


class StepErrors:
    """The exceptions that the steps of one execution have raised.

    ``count_reached`` returns the number of steps that the workflow has reached so far.
    """

    def __init__(self, lock: threading.Condition, count_reached: Callable[[], int]) -> None:
        self._lock = lock
        self._count_reached = count_reached
        # Maps id(error) to a pair. The first item is the error itself, so that Python cannot reuse
        # its id. The second maps the key of each step that raised the error to the value of
        # count_reached() at that time.
        self._raised: dict[int, tuple[BaseException, dict[str, int]]] = {}
        # The error that the caller of an operation was handling, by key.
        self._handlers: dict[str, BaseException] = {}

    def note_handler(self, key: str) -> None:
        """Record the error that the caller of an operation is handling, if any."""
        if (error := sys.exc_info()[1]) is not None:
            self._handlers[key] = error

    def handlers_of(self, error: BaseException) -> list[str]:
        """Return the keys of the operations in the handlers of an error and of its causes."""
        errors = [error]
        for each in errors:  # the loop also visits the errors that it appends
            if len(errors) <= MAX_CAUSES:
                errors += [*members_of(each), *filter(None, [each.__cause__ or each.__context__])]
        ids = {*map(id, errors)}
        return [key for key, handled in self._handlers.copy().items() if id(handled) in ids]

    def note(self, key: str, error: BaseException) -> None:
        """Record that a step raises an error.

        The members of an exception group are recorded too, because ``except*`` builds new groups.
        """
        with self._lock:
            _, counts = self._raised.setdefault(id(error), (error, {}))
            counts[key] = self._count_reached()
        for member in members_of(error):
            self.note(key, member)

    def culprits(
        self, error: BaseException | None, *, is_sure: bool = True, depth: int = 0
    ) -> set[str]:
        """Return the keys of the steps that have raised an error, a member of it, or its cause.

        An implicit cause (``__context__``) counts only if the workflow has reached no other step
        since it was raised. ``is_sure`` is false once the search has followed such a link.
        """
        if error is None or depth > MAX_CAUSES:
            return set()
        if id(error) in self._raised:
            counts = self._raised[id(error)][1].copy()
            return set(counts) if is_sure or self._count_reached() in counts.values() else set()
        found: set[str] = set()
        for member in members_of(error):
            found |= self.culprits(member, is_sure=is_sure, depth=depth + 1)
        cause = error.__cause__
        return found or self.culprits(
            cause or error.__context__, is_sure=is_sure and cause is not None, depth=depth + 1
        )

    def handled(self) -> list[str]:
        """Return the keys of the steps whose errors an ``except`` or ``finally`` is handling."""
        found: set[str] = set()
        error = sys.exc_info()[1]
        for _ in range(MAX_CAUSES):
            if error is None:
                break
            found |= self.culprits(error)
            error = error.__context__
        return sorted(found)
