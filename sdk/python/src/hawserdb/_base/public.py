# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Gives public import paths to code that is defined in a private package."""

import importlib
import sys

_PUBLISHED = (
    *("agent", "aio", "calls", "client", "effect", "errors", "health", "hold", "message"),
    *("question", "registry", "run", "serve", "several", "streams", "transient", "version"),
    *("votes", "watch"),
)


def import_published() -> None:
    """Import each module that calls :func:`publish`, even if all imports are lazy.

    Until then, a journal or a pickle would store its classes under their private names.
    """
    for name in _PUBLISHED:
        importlib.import_module(f"hawserdb.{name}")


def publish(public: str, *sources: str) -> None:
    """Make ``public`` the module of the classes that the private modules ``sources`` define.

    Journals and pickles store a class under its ``__module__``, so that name must never change. The
    public module also gets the other names of the sources, because ``typing.get_type_hints`` looks
    for the names of a class's annotations there.
    """
    names = vars(sys.modules[public])
    for source in (importlib.import_module(f"hawserdb.{name}") for name in sources):
        for name, value in vars(source).items():
            if name[0] != "_":
                names.setdefault(name, value)
                if isinstance(value, type) and value.__module__ == source.__name__:
                    value.__module__ = public
