# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Copies the release version to every file that needs it as a literal.

`make generate NAME=version` runs this script.
"""

from __future__ import annotations

import re

from program import CHECKOUT, run
from wheels import release_version

# `go get` ignores `replace`, so a published module must require the root module of its release.
ROOT_MODULE = r"^\tgithub\.com/hawserdb/hawser v"

# For each git pathspec, the patterns of the text that precedes a version.
PLACES = {
    "deploy/hawser/Chart.yaml": [r"^version: ", r'^appVersion: "'],
    "sdk/python/pyproject.toml": [r'^version = "', r"hawserdb-server=="],
    "sdk/python/server/pyproject.toml": [r'^version = "'],
    "sdk/python/src/hawserdb/__init__.py": [r'^__version__ = "'],
    "*package*.json": [
        r'"name": "(?:hawserdb|@hawserdb/[\w-]+|hawser-console)",\s+"version": "',
        r'"hawserdb": "\^',
    ],
    "examples/*/go.mod": [ROOT_MODULE],
    "sdk/*/go.mod": [ROOT_MODULE],
    "*.md": [r"/path/to/hawserdb-(?:[a-z]+-)?", r"^REGISTRY=\S+ VERSION="],
}


def main() -> None:
    """Rewrite the files, and print the names of those that changed."""
    version = release_version()
    for pathspec, prefixes in PLACES.items():
        pattern = re.compile(rf"({'|'.join(prefixes)})\d+\.\d+\.\d+", re.MULTILINE)
        for name in run("git", "ls-files", pathspec).splitlines():
            old = (CHECKOUT / name).read_bytes().decode()
            new = pattern.sub(rf"\g<1>{version}", old)
            if new != old:
                (CHECKOUT / name).write_bytes(new.encode())
                print(name)


if __name__ == "__main__":
    main()
