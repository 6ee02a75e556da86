# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps ``sys.exit`` in a graph from ending the process.

asyncio raises SystemExit out of the event loop from any task.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
from collections.abc import Coroutine, Iterator
from typing import Any

_is_in_graph = contextvars.ContextVar("is_in_graph", default=False)


class GraphExit(Exception):
    """A graph has raised SystemExit or KeyboardInterrupt. ``kind`` is the name of that class."""

    def __init__(self, error: BaseException) -> None:
        super().__init__(f"the graph has raised {error!r}")
        self.kind = type(error).__name__


class _TaskExit(BaseException):
    """Replaces SystemExit between the tasks of a graph.

    Like SystemExit, it passes ``except Exception``.
    """

    def __init__(self, error: BaseException) -> None:
        super().__init__(repr(error))
        self.error = error


@contextlib.contextmanager
def catching_exits() -> Iterator[None]:
    """Raise GraphExit if a block, or a task that the block awaits, tries to end the process."""
    token = _is_in_graph.set(True)
    try:
        yield
    except _TaskExit as replaced:
        raise GraphExit(replaced.error) from replaced.error
    except (SystemExit, KeyboardInterrupt) as error:
        raise GraphExit(error) from error
    finally:
        _is_in_graph.reset(token)


def catch_exits_of_tasks(loop: asyncio.AbstractEventLoop) -> None:
    """Extend :func:`catching_exits` to the tasks of a loop."""
    create: Any = loop.get_task_factory() or (
        lambda loop, work, **options: asyncio.Task(work, loop=loop, **options)
    )

    def create_task(loop: asyncio.AbstractEventLoop, work: Any, **options: Any) -> Any:
        if not _is_in_graph.get():
            return create(loop, work, **options)
        task = create(loop, _without_exit(work), **options)
        # A task that is cancelled before its start never awaits the work.
        task.add_done_callback(lambda _: work.close())
        return task

    loop.set_task_factory(create_task)


async def _without_exit(work: Coroutine[Any, Any, Any]) -> Any:
    try:
        return await work
    except (SystemExit, KeyboardInterrupt) as error:
        raise _TaskExit(error) from error
