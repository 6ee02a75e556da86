# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Names of functions and classes that are the same in all processes of a program."""

from __future__ import annotations

import inspect
import itertools
import pathlib
import sys
from collections.abc import Iterator

SCRIPT = ("__main__", "__mp_main__")
COMMON = ("main", "app", "__main__")  # names of modules that tell no program from another


def module_of(name: str) -> str:
    """Return the name under which a module is imported, also if it runs as a script."""
    module = sys.modules.get(name)
    if name not in SCRIPT or not getattr(module, "__file__", None):
        return name
    if module and module.__spec__:
        return module.__spec__.name
    file = _file_of(name)
    packages = itertools.takewhile(lambda folder: (folder / "__init__.py").exists(), file.parents)
    return ".".join(reversed([file.stem, *(folder.name for folder in packages)]))


def program_of(name: str) -> str:
    """Return the name of a module for its workflows. A name such as main gets the name of its folder in front."""
    module = module_of(name)
    is_common = module in COMMON and getattr(sys.modules.get(name), "__file__", None)
    return f"{_file_of(name).parent.name}/{module}" if is_common else module


def _file_of(module: str) -> pathlib.Path:
    return pathlib.Path(sys.modules[module].__file__ or "").absolute()


def name_of(kind: type) -> str:
    """Return the name under which a class is recorded."""
    return f"{module_of(str(kind.__module__))}:{kind.__qualname__}"


def find_class(name: str) -> type | None:
    """Return the class with a recorded name, if this process has it. Nothing is imported: the name comes from the store."""
    qualified = name.partition(":")[2]
    for found in _candidates(name):
        if isinstance(found, type) and found.__qualname__ == qualified and name_of(found) == name:
            return found
    return None


def _candidates(name: str) -> Iterator[object]:
    """Yield what the callers see first, because each call of a function defines its local classes anew."""
    module, _, qualified = name.partition(":")
    short = qualified.rpartition(".")[2]
    frame = inspect.currentframe()
    while frame:
        yield (frame.f_locals if "<locals>" in qualified else frame.f_globals).get(short)
        frame = frame.f_back
    yield getattr(sys.modules.get(module), "__dict__", {}).get(short)
    classes, seen = [object], set()
    while classes:
        kind = classes.pop()  # the newest subclass first
        if id(kind) not in seen:
            seen.add(id(kind))
            yield kind
            classes += type.__subclasses__(kind)
