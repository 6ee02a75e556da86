# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The source distributions of frameworks, for suites that are in no wheel."""

from __future__ import annotations

import importlib.metadata
import pathlib
import shutil
import subprocess
import sys
import tempfile


def source(package: str) -> pathlib.Path:
    """Return the unpacked source of the installed release of a package.

    pip downloads the source once into the environment.
    """
    release = f"{package}=={importlib.metadata.version(package)}"
    folder = pathlib.Path(sys.prefix, "sources", release)
    if not folder.exists():
        folder.parent.mkdir(exist_ok=True)
        with tempfile.TemporaryDirectory(dir=folder.parent) as work:
            download = [
                "download",
                "-q",
                "--no-deps",
                "--no-binary",
                package,
                "--dest",
                work,
                release,
            ]
            subprocess.run([sys.executable, "-m", "pip", *download], check=True)
            [archive] = pathlib.Path(work).iterdir()
            subprocess.run(["tar", "-xf", archive, "-C", work], check=True)
            shutil.move(str(archive).removesuffix(".tar.gz"), folder)
    return folder
