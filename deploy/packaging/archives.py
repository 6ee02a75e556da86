# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Writes archives whose bytes depend only on their members and the time of the commit."""

from __future__ import annotations

import gzip
import io
import tarfile
import time
import zipfile
from pathlib import Path

Member = tuple[str, int, bytes]  # path, mode and content


def write_tar(file: Path, members: list[Member], committed: int) -> Path:
    """Write a .tar.gz, and return it."""
    with (
        file.open("wb") as raw,
        gzip.GzipFile("", "wb", fileobj=raw, mtime=0) as packed,
        tarfile.open(fileobj=packed, mode="w") as tar,
    ):
        for path, mode, content in members:
            entry = tarfile.TarInfo(path)
            entry.size, entry.mode, entry.mtime = len(content), mode, committed
            tar.addfile(entry, io.BytesIO(content))
    return file


def write_zip(file: Path, members: list[Member], committed: int) -> Path:
    """Write a .zip, and return it."""
    with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as packed:
        for path, mode, content in members:
            entry = zipfile.ZipInfo(path, time.gmtime(committed)[:6])
            entry.compress_type = zipfile.ZIP_DEFLATED
            entry.external_attr = (0o100000 | mode) << 16
            packed.writestr(entry, content)
    return file
