# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Saves the last valid state of a run with ``durability="exit"``.

A repair then drops only the step that the state class has rejected.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator

from pydantic import BaseModel, ValidationError

from .._common.wire import Json
from .loop import GraphSteps


def keep_last_valid(steps: GraphSteps) -> None:
    """Make a graph save the checkpoint before a step whose result a state class rejects.

    A valid run saves nothing more.
    """
    models = steps.models() if steps.saves_only_at_exit else {}
    if not models:
        return
    save_previous: Callable[[], None] | None = None

    @contextlib.contextmanager
    def checking(metadata: Json) -> Iterator[None]:
        nonlocal save_previous
        is_result = metadata["source"] == "loop"
        is_rejected = is_result and any(
            _rejects(model, steps.values(names)) for model, names in models.items()
        )
        if is_rejected and save_previous:
            save_previous()
        yield
        save_previous = None if is_rejected else steps.later_save()

    steps.on_checkpoint(checking)


def _rejects(model: type[BaseModel], values: Json) -> bool:
    """Report whether a class rejects a value.

    A missing field does not count, because a later step may set it.
    """
    try:
        model(**values)
    except ValidationError as error:
        return any(each["type"] != "missing" or len(each["loc"]) > 1 for each in error.errors())
    except Exception:  # validators raise errors of any type
        return True
    return False
