# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The source files whose code calls the operations of a run, and their digests."""

from __future__ import annotations

import contextlib
import functools
import hashlib
import importlib.machinery
import importlib.util
import pathlib
import sys
import traceback
import types
from typing import NamedTuple

from ..._base.names import module_of

# The frames beyond these modules belong to the process, and not to the run.
_BOUNDARIES = frozenset(
    {"hawserdb.durable._runner.invoke", "asyncio.events", "asyncio.runners", "threading"}
)


class CallSite(NamedTuple):
    """The code that has led to an operation, or to the start of a branch."""

    modules: frozenset[str] = frozenset()  # without Hawser and the standard library
    where: str = ""  # the file and the number of the innermost line


def call_site(parent: CallSite) -> CallSite:
    """Return the call site of the caller, in a branch that was started at ``parent``."""
    modules = parent.modules
    own_line = library_line = ""
    frame: types.FrameType | None = sys._getframe(1)
    while frame and (name := frame.f_globals.get("__name__")) not in _BOUNDARIES:
        if module := application_module(name):
            if module not in modules:
                modules |= {module}
            file = frame.f_code.co_filename
            if "site-packages" in file:
                library_line = library_line or f"{file}:{frame.f_lineno}"
            else:
                own_line = own_line or f"{file}:{frame.f_lineno}"
        frame = frame.f_back
    return CallSite(modules, own_line or parent.where or library_line)


def call_stack() -> str:
    """Return the files and lines of the application's code that have led to the caller."""
    return " ".join(
        f"{frame.f_code.co_filename}:{line}"
        for frame, line in traceback.walk_stack(sys._getframe(1))
        if application_module(frame.f_globals.get("__name__"))
    )


@functools.lru_cache(maxsize=1000)
def application_module(name: str | None) -> str:
    """Return the importable name of a module, or "" for Hawser and the standard library."""
    package = (name or "").partition(".")[0]
    if not name or package == "hawserdb" or package in sys.stdlib_module_names:
        return ""
    return module_of(name)


def digest_of(name: str) -> str:
    """Return the digest of a module's source file, or an empty string if it has no file.

    No module is imported, because the name may come from the store.
    """
    module = sys.modules.get("__main__" if name == application_module("__main__") else name)
    with contextlib.suppress(OSError, ImportError, ValueError, KeyError):
        if module is None:
            return _digest_of_file(_find_file(name))
        return _digest_of_loaded(module, id(getattr(module, "__spec__", None)))
    return ""


@functools.lru_cache(maxsize=1000)
def _digest_of_loaded(module: types.ModuleType, _spec_id: int) -> str:
    """Read a module's file once per load, because a deploy may replace it under a live worker."""
    return _digest_of_file(getattr(module, "__file__", None))


def _digest_of_file(file: str | None) -> str:
    return hashlib.sha256(pathlib.Path(file).read_bytes()).hexdigest()[:8] if file else ""


def _find_file(name: str) -> str | None:
    """Return the file of a module that the workflow imports only when it needs the module."""
    package, *parts = name.split(".")
    spec = importlib.util.find_spec(package)
    for part in parts:
        folders = list(spec.submodule_search_locations or ()) if spec else []
        spec = importlib.machinery.PathFinder.find_spec(part, folders)
    return spec.origin if spec else None
