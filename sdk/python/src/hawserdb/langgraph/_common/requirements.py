# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Compares the installed packages with the requirements of the server, and of each other.

It imports no framework, because an old release can fail at its import.
"""

from __future__ import annotations

import importlib.metadata
from collections.abc import Iterator
from dataclasses import dataclass

from packaging.requirements import InvalidRequirement, Requirement
from packaging.utils import canonicalize_name
from packaging.version import InvalidVersion, Version

from ..._base.extra import UnsupportedRelease
from ..._base.installer import install_command

EXTRA = "langgraph-server"
MAX_SHOWN = 8  # conflicts in one message


@dataclass(frozen=True)
class _Conflict:
    """A requirement of the package ``owner`` that excludes the installed release."""

    owner: importlib.metadata.Distribution
    requirement: Requirement
    installed: Version

    def __str__(self) -> str:
        return (
            f"{self.owner.name} {self.owner.version} needs {_range(self.requirement)}, "
            f"but {self.installed} is installed"
        )


def refuse_old_packages() -> None:
    """Raise ImportError with all packages that are too old for the server, and their remedy."""
    old = [each for each in _server_requirements() if _is_too_old(each)]
    if old:
        names = ", ".join(f"{each.name} {_installed(each.name)}" for each in old)
        raise UnsupportedRelease(
            f"these packages are too old for Hawser's server: {names}; "
            f"run: {install_command(*map(_range, old))}"
        )


def describe_conflicts() -> str | None:
    """Describe the conflicts among the installed packages, with their remedy, or return None."""
    conflicts = list(_conflicts())
    if not conflicts:
        return None
    shown = "; ".join(map(str, conflicts[:MAX_SHOWN]))
    wanted = _to_resolve(conflicts)
    remedy = f"run: {install_command(*wanted)}" if wanted else "install matching releases"
    return f"installed packages conflict, which can break an import: {shown}; {remedy}"


def _to_resolve(conflicts: list[_Conflict]) -> list[str]:
    """Return the requirements with which an installer chooses matching releases for both sides."""
    wanted: dict[str, Requirement] = {}
    limits = list(_server_requirements())
    for conflict in conflicts:
        for name in filter(_is_from_index, (conflict.requirement.name, conflict.owner.name)):
            wanted[canonicalize_name(name)] = Requirement(name)
        if not _is_from_index(conflict.owner.name):
            limits.append(conflict.requirement)
    for limit in limits:
        if requirement := wanted.get(canonicalize_name(limit.name)):
            requirement.specifier &= limit.specifier
    return sorted(map(_range, wanted.values()))


def _is_from_index(name: str) -> bool:
    """Report whether a package has no folder or URL. Otherwise its name may mean another one."""
    return importlib.metadata.distribution(name).read_text("direct_url.json") is None


def _conflicts() -> Iterator[_Conflict]:
    # The remains of a removed package have no metadata.
    names = {each.name for each in importlib.metadata.distributions() if each.read_text("METADATA")}
    for name in sorted(names):
        for requirement in _requirements(name):
            installed = _installed(requirement.name)
            if installed and not requirement.specifier.contains(installed, prereleases=True):
                yield _Conflict(importlib.metadata.distribution(name), requirement, installed)


def _server_requirements() -> Iterator[Requirement]:
    return _requirements("hawserdb", EXTRA)


def _requirements(name: str, extra: str = "") -> Iterator[Requirement]:
    """Yield the valid requirements of an installed package that apply to this machine."""
    try:
        texts = importlib.metadata.requires(name) or []
    except importlib.metadata.PackageNotFoundError:  # the package runs from a source tree
        return
    for text in texts:
        try:
            requirement = Requirement(text)
        except InvalidRequirement:
            continue
        if not requirement.marker or requirement.marker.evaluate({"extra": extra}):
            yield requirement


def _is_too_old(requirement: Requirement) -> bool:
    installed = _installed(requirement.name)
    bounds = (Version(each.version) for each in requirement.specifier if each.operator == ">=")
    return installed is not None and any(installed < bound for bound in bounds)


def _installed(name: str) -> Version | None:
    try:
        return Version(importlib.metadata.version(name) or "")
    except importlib.metadata.PackageNotFoundError, InvalidVersion:
        return None


def _range(requirement: Requirement) -> str:
    """Return a requirement without its marker, and with its lower bound first."""
    return requirement.name + ",".join(sorted(map(str, requirement.specifier), reverse=True))
