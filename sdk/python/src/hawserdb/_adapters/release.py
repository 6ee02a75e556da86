# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks that the installed release of a framework has the parts that an adapter patches or reads."""

from __future__ import annotations

import contextlib
import dataclasses
import importlib.metadata
import inspect
import logging
import pkgutil
import re
from collections.abc import Iterator, Mapping

log = logging.getLogger("hawserdb")


@dataclasses.dataclass
class Release:
    """The release of a framework with which an adapter was tested."""

    framework: str
    distribution: str
    tested: str
    _has_warned: bool = dataclasses.field(default=False, init=False)

    @contextlib.contextmanager
    def checked(self, parts: Mapping[str, str]) -> Iterator[None]:
        """Wrap an adapter's imports, and then call :meth:`check`. A failed import gets the same advice as a missing part."""
        try:
            yield
        except (ImportError, AttributeError) as error:
            raise self._unsupported(error) from error
        self.check(parts)

    def check(self, parts: Mapping[str, str]) -> None:
        """Raise ImportError unless the framework has all parts. Log one warning if it is newer than the tested release.

        Each key is the dotted name of a part. Its value lists the names of the part's first parameters, and is empty
        if the adapter does not depend on them. For a string constant, the value is "=" and the expected string.
        """
        try:
            for path, parameters in parts.items():
                _check_part(path, parameters.split())
        except (ImportError, AttributeError, TypeError) as error:
            raise self._unsupported(error) from error
        if not self._has_warned and _minor(installed := self._installed()) > _minor(self.tested):
            self._has_warned = True
            log.warning(
                "Hawser's adapter depends on internals of %s, and was tested with %s, not %s. If you see faults: %s",
                *(self.framework, self.tested, installed, self._advice()),
            )

    def warn(self, parts: Mapping[str, str], effect: str) -> None:
        """Do what :meth:`check` does for parts that only some programs need, but log the error with its ``effect``."""
        try:
            self.check(parts)
        except ImportError as error:
            found = f"{self.framework} {self._installed()}"
            log.warning("with Hawser's adapter and %s, %s: %s; %s", found, effect, error.__cause__, self._advice())

    def _installed(self) -> str:
        try:
            return importlib.metadata.version(self.distribution)
        except importlib.metadata.PackageNotFoundError:
            return "(unknown release)"

    def _advice(self) -> str:
        return f"upgrade hawserdb, or install the tested release: pip install {self.distribution}=={self.tested}"

    def _unsupported(self, error: Exception) -> ImportError:
        return ImportError(f"Hawser's adapter does not work with {self.framework} {self._installed()}: {error}; {self._advice()}")


def _check_part(path: str, parameters: list[str]) -> None:
    owner_path, _, name = path.rpartition(".")
    owner = pkgutil.resolve_name(owner_path)
    if name in getattr(owner, "__dataclass_fields__", ()):  # a field without a default is not an attribute of its class
        return
    if not hasattr(owner, name) and name in inspect.get_annotations(owner):  # neither is an attribute that is only declared
        return
    part = getattr(owner, name)
    if parameters and parameters[0].startswith("="):
        if part != parameters[0][1:]:
            raise TypeError(f"the value of {path} has changed")
        return
    if not parameters or getattr(part, "__module__", "").startswith("hawserdb."):  # a patch passed this check before
        return
    if name not in vars(owner):
        raise AttributeError(f"{owner_path} no longer defines {name}")
    if list(inspect.signature(part).parameters)[: len(parameters)] != parameters:
        raise TypeError(f"the parameters of {path} have changed")


def _minor(version: str) -> list[int]:
    """Return the major and minor number of a version."""
    return [int(number) for number in re.findall(r"\d+", version)[:2]]
