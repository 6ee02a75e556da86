# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps the released import paths of code that is defined in a private package."""

import sys


def publish(public: str, *sources: str) -> None:
    """Make ``public`` the module of the classes that the private modules ``sources`` define.

    Only modules that are already imported count. Journals and pickles store a class under its
    ``__module__``, so that name must never change. The public module also gets the other names of
    the sources: releases offered them there, and ``typing.get_type_hints`` looks for the names of a
    class's annotations there.
    """
    names = vars(sys.modules[public])
    for source in (sys.modules[f"hawserdb.{name}"] for name in sources):
        for name, value in vars(source).items():
            if name[0] != "_":
                names.setdefault(name, value)
                if isinstance(value, type) and value.__module__ == source.__name__:
                    value.__module__ = public
