# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Builds hawserdb-server, which is the program ``hawser`` for pip to install.

pip calls build_wheel for this machine, which needs Go. deploy/packaging uses the other functions
for releases.
"""

from __future__ import annotations

import base64
import hashlib
import os
import re
import shutil
import subprocess
import sysconfig
import tempfile
import zipfile
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[3]
NAME = "hawserdb_server"
METADATA = """\
Metadata-Version: 2.4
Name: hawserdb-server
Version: {version}
Summary: The program hawser, which keeps the state of AI agents, for the package hawserdb
License-Expression: Apache-2.0
License-File: LICENSE
Requires-Python: >=3.14
Project-URL: Source, https://github.com/hawserdb/hawser
"""

# The platform tags of the wheels. The program needs no C library, so it runs with both musl and
# glibc.
SYSTEMS = {
    ("linux", "amd64"): "manylinux_2_17_x86_64.manylinux2014_x86_64.musllinux_1_1_x86_64",
    ("linux", "arm64"): "manylinux_2_17_aarch64.manylinux2014_aarch64.musllinux_1_1_aarch64",
    ("darwin", "amd64"): "macosx_12_0_x86_64",
    ("darwin", "arm64"): "macosx_12_0_arm64",
    ("windows", "amd64"): "win_amd64",
}


def release_version() -> str:
    """Return the version of the program and of all packages."""
    source = (CHECKOUT / "cmd/hawser/version.go").read_text("utf-8")
    [version] = re.findall(r'(?m)^const releaseVersion = "(.+)"', source)
    return str(version)


def build_wheel(
    wheel_directory: str, config_settings: object = None, metadata_directory: object = None
) -> str:
    """Build the wheel for this machine. pip calls it."""
    go = os.environ.get("GO") or shutil.which("go")
    if not go:
        raise SystemExit("building hawserdb-server requires Go; see https://go.dev/dl")
    with tempfile.TemporaryDirectory() as built:
        program, texts = compile_program(go, Path(built), {})
        return pack(
            Path(wheel_directory), re.sub(r"[-.]", "_", sysconfig.get_platform()), program, texts
        )


def compile_program(go: str, folder: Path, target: dict[str, str]) -> tuple[Path, dict[str, bytes]]:
    """Compile the program into a folder, and return its path and licenses.

    ``target`` may set GOOS and GOARCH.
    """
    environment = {**os.environ, **target, "CGO_ENABLED": "0", "GOGC": "400"}
    suffix = subprocess.check_output(
        [go, "env", "GOEXE"], cwd=CHECKOUT, env=environment, text=True
    ).strip()
    program = folder / f"hawser{suffix}"
    # These are the Makefile's flags, so after `make build` only the linker runs.
    flags = [
        "-buildvcs=false",
        "-trimpath",
        "-gcflags=all=-dwarf=false",
        f"-ldflags=-s -w {stamps()}",
    ]
    subprocess.run(
        [go, "build", *flags, "-o", str(program), "./cmd/hawser"],
        cwd=CHECKOUT,
        env=environment,
        check=True,
    )
    return program, licenses(go, environment)


def stamps() -> str:
    """Return the linker flags that record the commit and its date, or none outside a checkout."""

    def git(*arguments: str) -> str:
        return subprocess.check_output(
            ["git", *arguments], cwd=CHECKOUT, stderr=subprocess.DEVNULL, text=True
        ).strip()

    try:
        commit = git("describe", "--always", "--dirty", "--abbrev=8", "--exclude=*")
        return git("log", "-1", f"--format=-X main.stampedCommit={commit} -X main.stampedDate=%cs")
    except OSError, subprocess.CalledProcessError:
        return ""


def licenses(go: str, environment: dict[str, str]) -> dict[str, bytes]:
    """Return the licenses of Hawser and of all modules and fonts in the program, by path."""
    found = {"LICENSE": (CHECKOUT / "LICENSE").read_bytes()}
    found |= {
        f"fonts/{file.name}": file.read_bytes()
        for file in sorted(CHECKOUT.glob("gateway/console/built/*-licence.txt"))
    }
    form = "{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}"
    command = [go, "list", "-deps", "-f", form, "./cmd/hawser"]
    listed = subprocess.run(
        command, cwd=CHECKOUT, env=environment, check=True, capture_output=True, text=True
    ).stdout
    for module, directory in sorted(
        line.split(" ", 1) for line in set(listed.splitlines()) if line
    ):
        for file in sorted(Path(directory).iterdir()):
            if re.match(r"(?i)(licen[sc]e|copying|notice)", file.name) and file.is_file():
                found[f"{module}/{file.name}"] = file.read_bytes()
    return found


def pack(folder: Path, tag: str, program: Path, licenses: dict[str, bytes]) -> str:
    """Write a wheel.

    See packaging.python.org/en/latest/specifications/binary-distribution-format.
    """
    version = release_version()
    info = f"{NAME}-{version}.dist-info"
    tags = "".join(f"Tag: py3-none-{one}\n" for one in tag.split("."))
    files = {
        f"{NAME}-{version}.data/scripts/{program.name}": program.read_bytes(),
        **{f"{info}/licenses/{path}": text for path, text in licenses.items()},
        f"{info}/METADATA": METADATA.format(version=version).encode(),
        f"{info}/WHEEL": (
            f"Wheel-Version: 1.0\nGenerator: hawser\nRoot-Is-Purelib: false\n{tags}"
        ).encode(),
    }
    record = ""
    for path, data in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
        record += f"{path},sha256={digest},{len(data)}\n"
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()
    name = f"{NAME}-{version}-py3-none-{tag}.whl"
    with zipfile.ZipFile(folder / name, "w", zipfile.ZIP_DEFLATED) as wheel:
        for path, data in files.items():
            # With a fixed time, so that the same program gives the same wheel.
            entry = zipfile.ZipInfo(path)
            entry.compress_type = zipfile.ZIP_DEFLATED
            entry.external_attr = (0o100755 if "/scripts/" in path else 0o100644) << 16
            wheel.writestr(entry, data)
    return name
