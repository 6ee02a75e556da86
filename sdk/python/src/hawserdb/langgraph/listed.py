# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Lazily decoded checkpoints for listings."""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterator
from typing import Any

from langgraph.checkpoint.base import Checkpoint, CheckpointTuple


class Listed(CheckpointTuple):
    """A checkpoint tuple that decodes its checkpoint on first access.

    Decoding dominates the time of a listing.
    """

    _unpack: Callable[[], Checkpoint]

    @classmethod
    def of(cls, unpack: Callable[[], Checkpoint], **rest: Any) -> Listed:
        """Return a tuple whose checkpoint is what ``unpack`` returns."""
        listed = cls(checkpoint=None, **rest)  # type: ignore[arg-type]
        listed._unpack = unpack
        return listed

    @functools.cached_property
    def checkpoint(self) -> Checkpoint:
        """The checkpoint with the values of its channels."""
        return self._unpack()

    def _whole(self) -> CheckpointTuple:
        elements: list[Any] = list(tuple.__iter__(self))
        elements[1] = self.checkpoint
        return CheckpointTuple(*elements)

    # The tuple operations below must see the decoded checkpoint.

    _make = CheckpointTuple._make  # type: ignore[assignment]

    def __iter__(self) -> Iterator[Any]:
        return iter(self._whole())

    def __getitem__(self, place: Any) -> Any:
        return self._whole()[place]

    def __eq__(self, other: object) -> bool:
        return self._whole() == other

    def __ne__(self, other: object) -> bool:
        return self._whole() != other

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        return repr(self._whole())

    def __reduce__(self) -> tuple[Any, ...]:
        return CheckpointTuple, tuple(self)
