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


@dataclasses.dataclass(frozen=True)
class Release:
    """The release of a framework with which an adapter was tested."""

    framework: str
    distribution: str
    tested: str

    @contextlib.contextmanager
    def checked(self, parts: Mapping[str, str]) -> Iterator[None]:
        """Wrap an adapter's imports, and then call :meth:`check`. A failed import gets the same advice as a missing part."""
        try:
            yield
        except (ImportError, AttributeError) as error:
            raise self._unsupported(error) from error
        self.check(parts)

    def check(self, parts: Mapping[str, str]) -> None:
        """Raise ImportError unless the framework has all parts. Log a warning if it is newer than the tested release.

        Each key is the dotted name of a part. Its value lists the names of the part's first parameters, and is empty
        if the adapter does not depend on them.
        """
        try:
            for path, parameters in parts.items():
                _check_part(path, parameters.split())
        except (ImportError, AttributeError, TypeError) as error:
            raise self._unsupported(error) from error
        if _minor(installed := self._installed()) > _minor(self.tested):
            log.warning(
                "Hawser's adapter depends on internals of %s, and was tested with %s, not %s. If you see faults: %s",
                *(self.framework, self.tested, installed, self._advice()),
            )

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
    part = getattr(owner, name)
    if not parameters or getattr(part, "__module__", "").startswith("hawserdb."):  # a patch passed this check before
        return
    if name not in vars(owner):
        raise AttributeError(f"{owner_path} no longer defines {name}")
    if list(inspect.signature(part).parameters)[: len(parameters)] != parameters:
        raise TypeError(f"the parameters of {path} have changed")


def _minor(version: str) -> list[int]:
    """Return the major and minor number of a version."""
    return [int(number) for number in re.findall(r"\d+", version)[:2]]
