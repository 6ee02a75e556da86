# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The package of the previous release, which comes from the repository's history."""

import io
import subprocess
import zipfile
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[3]
COMMIT = (CHECKOUT / ".ci/previous-release").read_text().strip()


def archive(commit: str, folder: str) -> zipfile.ZipFile:
    """Return the files below a folder of a commit."""
    command = ["git", "archive", "--format=zip", f"{commit}:{folder}"]
    ended = subprocess.run(command, cwd=CHECKOUT, stdout=subprocess.PIPE, check=False)
    assert not ended.returncode, f'this checkout lacks {commit}: run "git fetch --unshallow"'
    return zipfile.ZipFile(io.BytesIO(ended.stdout))


def package(folder: Path) -> Path:
    """Unpack the package below a folder, and return the entry for ``PYTHONPATH``."""
    with archive(COMMIT, "sdk/python/src") as files:
        files.extractall(folder / "previous")
    return folder / "previous"
