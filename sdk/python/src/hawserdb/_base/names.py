# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Names of functions and classes that are the same in all processes of a program."""

from __future__ import annotations

import contextlib
import importlib.machinery
import importlib.util
import inspect
import itertools
import pathlib
import re
import sys
from collections.abc import Iterator

SCRIPT = ("__main__", "__mp_main__")
COMMON = ("main", "app", "__main__")  # module names that are too common to identify a program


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
    """Return the module name that identifies workflows.

    A common name such as main is prefixed with its directory.
    """
    module = module_of(name)
    is_common = module in COMMON and getattr(sys.modules.get(name), "__file__", None)
    return f"{_file_of(name).parent.name}/{module}" if is_common else module


def _file_of(module: str) -> pathlib.Path:
    return pathlib.Path(sys.modules[module].__file__ or "").absolute()


def name_of(kind: type) -> str:
    """Return the name under which a class is recorded."""
    return f"{module_of(str(kind.__module__))}:{kind.__qualname__}"


def find_class(name: str) -> type | None:
    """Return the class with a recorded name, or that the recorded module exports under it.

    Nothing is imported, because the name comes from the store.
    """
    qualified = name.partition(":")[2]
    found = exported(name)
    for candidate in itertools.chain(_visible(qualified), [found], _all_classes()):
        if (
            isinstance(candidate, type)
            and candidate.__qualname__ == qualified
            and name_of(candidate) == name
        ):
            return candidate
    return found if isinstance(found, type) else None


def find_moved_classes(name: str) -> list[type]:
    """Return the classes of other modules that a recorded class may have become.

    The caller checks which of them fit. The list is empty if the recorded module still defines the
    class, and this process has not imported that module.
    """
    module, _, qualified = name.partition(":")
    classes: dict[str, type] = {}
    for cls in _all_classes():
        if cls.__qualname__ != qualified:
            continue
        package = str(cls.__module__).partition(".")[0]
        if package not in sys.stdlib_module_names:
            classes.setdefault(name_of(cls), cls)
    return (
        []
        if not classes or defines(module, qualified.partition(".")[0])
        else list(classes.values())
    )


def _visible(qualified: str) -> Iterator[object]:
    """Yield the objects with this name in the callers' frames.

    Each call of a function redefines its local classes.
    """
    short = qualified.rpartition(".")[2]
    frame = inspect.currentframe()
    while frame:
        yield (frame.f_locals if "<locals>" in qualified else frame.f_globals).get(short)
        frame = frame.f_back


def exported(name: str) -> object:
    """Return the attribute of a loaded module that a name refers to.

    A module's __getattr__ is not called: it may import.
    """
    module, _, qualified = name.partition(":")
    value: object = sys.modules.get(
        next((script for script in SCRIPT if module_of(script) == module), module)
    )
    for part in qualified.split("."):
        value = getattr(value, "__dict__", {}).get(part)
    return value


def _all_classes() -> Iterator[type]:
    classes: list[type] = [object]
    seen = set()
    while classes:
        cls = classes.pop()  # the newest subclass first
        if id(cls) not in seen:
            seen.add(id(cls))
            yield cls
            classes += type.__subclasses__(cls)


def defines(module: str, name: str) -> bool:
    """Report whether a module is installed but not loaded, and its source defines a name."""
    first, *rest = module.split(".")
    if module in sys.modules or not all(part.isidentifier() for part in (first, *rest)):
        return False
    with contextlib.suppress(ImportError, OSError, ValueError):
        spec = importlib.util.find_spec(first)  # imports nothing for a top-level name
        for part in rest:
            spec = spec and importlib.machinery.PathFinder.find_spec(
                part, list(spec.submodule_search_locations or ())
            )
        if spec and spec.origin:
            if not spec.origin.endswith(".py"):
                return True
            source = pathlib.Path(spec.origin).read_text(encoding="utf-8", errors="replace")
            return bool(
                re.search(
                    rf"(?m)\b(?:class|def) +{re.escape(name)}\b|^{re.escape(name)} *=.*\(", source
                )
            )
    return False
