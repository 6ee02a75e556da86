# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks that an installed library has the private parts that an adapter patches or reads."""

from __future__ import annotations

import contextlib
import dataclasses
import importlib.metadata
import inspect
import logging
import pkgutil
import re
from collections.abc import Iterator, Mapping
from types import CodeType

from .._base.extra import UnsupportedRelease
from .._base.installer import install_command

log = logging.getLogger("hawserdb")


@dataclasses.dataclass
class Release:
    """The releases of a library with which an adapter was tested."""

    framework: str
    distribution: str
    tested: str
    """The newest tested release."""
    oldest: str = ""
    """The oldest tested release. The default is the minor release of ``tested``."""
    warns: bool = True
    """Whether a newer minor release causes a warning.

    It is false for libraries that a framework installs.
    """
    _has_warned: bool = dataclasses.field(default=False, init=False)

    @contextlib.contextmanager
    def checked(self, parts: Mapping[str, str]) -> Iterator[None]:
        """Wrap an adapter's imports, and then call :meth:`check`.

        A failed import raises the same error as a missing part. The error of a package that is not
        installed passes through, so that ``extra`` adds its advice.
        """
        try:
            yield
        except UnsupportedRelease:
            raise
        except (ImportError, AttributeError) as error:
            is_package_missing = isinstance(error, ModuleNotFoundError) and "." not in (
                error.name or ""
            )
            if is_package_missing or self._installed() is None:
                raise
            raise self._unsupported(error) from error
        self.check(parts)

    def check(self, parts: Mapping[str, str]) -> None:
        """Raise ImportError unless the library has all parts.

        Log one warning if it is newer than the tested release. Each key is the dotted name of a
        part. A name after a function, as in ``Queue.__init__._items``, is a parameter, local
        variable, attribute or string in the code of that function.

        The value lists the names of the part's first parameters, and is empty if the adapter does
        not depend on them. For a string constant, the value is "=" and the expected string.
        """
        for path, expected in parts.items():
            try:
                problem = _problem_of(path, expected)
            except (ImportError, AttributeError) as error:
                raise self._unsupported(f"{path} is missing ({error})") from error
            if problem:
                raise self._unsupported(problem)
        if self.warns and not self._has_warned and self._is_newer():
            self._has_warned = True
            log.warning(
                "Hawser's adapter depends on internals of %s, and was tested with %s, not %s. "
                "If you see faults: %s",
                *(self.framework, self.tested, self._installed(), self._advice()),
            )

    def refuse_newer(self) -> None:
        """Raise ImportError if the installed minor release is newer than the tested one."""
        if self._is_newer():
            raise self._unsupported("this minor release is not tested")

    def is_at_least(self, release: str) -> bool:
        """Report whether the installed release must have the parts that a minor release added."""
        installed = self._installed()
        return installed is None or _minor(installed) >= _minor(release)

    def _is_newer(self) -> bool:
        return _minor(self._installed() or "") > _minor(self.tested)

    def _installed(self) -> str | None:
        try:
            return importlib.metadata.version(self.distribution)
        except importlib.metadata.PackageNotFoundError:
            return None

    def _advice(self) -> str:
        command = install_command(f"{self.distribution}=={self.tested}")
        return f"upgrade hawserdb, or install the tested release: {command}"

    def _unsupported(self, problem: object) -> UnsupportedRelease:
        major, minor = _minor(self.tested)
        installed = f"{self.framework} {self._installed() or '(unknown release)'}"
        tested = f"{self.distribution}>={self.oldest or f'{major}.{minor}'},<{major}.{minor + 1}"
        return UnsupportedRelease(
            f"Hawser's adapter does not work with {installed}: {problem}. "
            f"The tested range is {tested}; {self._advice()}"
        )


def _problem_of(path: str, expected: str) -> str | None:
    """Describe how a part differs from the adapter's expectation, or return None."""
    owner_path, _, name = path.rpartition(".")
    owner = pkgutil.resolve_name(owner_path)
    if inspect.isroutine(owner):
        function = inspect.unwrap(owner)
        if not inspect.isfunction(function):
            return f"{path} is missing"
        # A tracer, for example, patches a function and so hides its code.
        is_patched = function.__module__.partition(".")[0] != path.partition(".")[0]
        return None if is_patched or name in _names_in(function.__code__) else f"{path} is missing"
    if name in getattr(owner, "__dataclass_fields__", ()):
        # A field without a default is not an attribute of its class.
        return None
    if not hasattr(owner, name):  # neither is an attribute that is only declared
        return (
            None
            if inspect.isclass(owner) and name in inspect.get_annotations(owner)
            else f"{path} is missing"
        )
    part = getattr(owner, name)
    if expected.startswith("="):
        return None if part == expected[1:] else f"the value of {path} has changed"
    if not expected or getattr(part, "__module__", "").startswith("hawserdb."):
        # A patch passed this check before.
        return None
    if name not in vars(owner):
        return f"{path} is missing"
    parameters = expected.split()
    is_same = list(inspect.signature(part).parameters)[: len(parameters)] == parameters
    return None if is_same else f"the parameters of {path} have changed"


def _names_in(code: CodeType) -> set[str]:
    """Return the names and strings in a function, including those of its nested functions."""
    names = {*code.co_names, *code.co_varnames, *code.co_cellvars}
    for constant in code.co_consts:
        if isinstance(constant, str):
            names.add(constant)
        elif isinstance(constant, CodeType):
            names |= _names_in(constant)
    return names


def _minor(version: str) -> list[int]:
    """Return the major and minor number of a version."""
    return [int(number) for number in re.findall(r"\d+", version)[:2]]
