# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
"""Causes alerts on a real cluster, watched by a real Prometheus: make suite NAME=alerts-live.

The rules are those that people install, but for the time that they have to hold, and for the six
hours by which the growth of a disk is judged.
"""

import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor
from concurrent.futures import wait as wait_for
from pathlib import Path

HAWSER, BADSAVE, PROMETHEUS = sys.argv[1:]
BASE, WATCHER, DRILLS = 17420, 17499, 17498
HERE = Path(__file__).parent
PATIENCE = 180  # seconds; most alerts take a few


def wait(what: str, check: Callable[[], object]) -> None:
    """Wait until a check is true, or end the program."""
    end = time.monotonic() + PATIENCE
    while not check():
        if time.monotonic() > end:
            sys.exit(f"FAILED: {what} did not come within {PATIENCE} s")
        time.sleep(0.5)
    print("ok:", what, flush=True)


def firing() -> set[str] | None:
    """Return the alerts that fire, None while Prometheus does not answer."""
    try:
        with urllib.request.urlopen(
            f"http://127.0.0.1:{WATCHER}/api/v1/alerts", timeout=10
        ) as answer:
            alerts = json.load(answer)["data"]["alerts"]
    except OSError:
        return None
    return {alert["labels"]["alertname"] for alert in alerts if alert["state"] == "firing"}


def hawser(*words: str) -> int:
    """Run a command, and return its exit code."""
    nodes = ",".join(f"127.0.0.1:{BASE + 10 * i}" for i in range(3))
    command = [HAWSER, *words, "--endpoints", nodes, "--timeout", "5s"]
    return subprocess.run(command, input=b"{}", capture_output=True).returncode


def call(method: str, path: str, body: object = None) -> None:
    """Call the HTTP API of the first node."""
    url, headers = f"http://127.0.0.1:{BASE + 60}/v1/{path}", {"Content-Type": "application/json"}
    request = urllib.request.Request(
        url, json.dumps(body).encode() if body else None, headers, method=method
    )
    with urllib.request.urlopen(request, timeout=10) as answer:
        answer.read()


def expect(alert: str, cause: Callable[[], object] = lambda: None) -> None:
    """Cause something until an alert fires."""

    def check() -> bool:
        cause()
        return alert in (firing() or ())

    wait(alert, check)


def fill(folder: Path) -> None:
    """Write 20 MB more to the disk of the nodes."""
    with (folder / "large").open("ab") as large:
        large.write(os.urandom(20 << 20))


def pause_during_saves(nodes: list[int]) -> None:
    """Stop all nodes for two seconds while agents save, which then takes as long."""
    with ThreadPoolExecutor(8) as agents:
        saves = [agents.submit(call, "PUT", f"state/slow-{i}", {"step": 1}) for i in range(40)]
        wait_for(saves, return_when=FIRST_COMPLETED)
        try:
            for pid in nodes:
                os.kill(pid, signal.SIGSTOP)
            time.sleep(2)
        finally:
            for pid in nodes:
                os.kill(pid, signal.SIGCONT)


def fail_as_agent() -> Callable[[], None]:
    """Claim an agent, and return what reports that it fails."""
    lease = os.urandom(16).hex()
    call("PUT", f"leases/{lease}?ttl_ms=60000")
    call("POST", f"claims/ill?lease={lease}")
    report = {"lease": lease, "agent": "ill", "problem": "the model does not answer"}
    return lambda: call("POST", "renew", {"leases": [lease], "reports": [report]})


def main(folder: Path) -> None:
    """Run a cluster and Prometheus, whose files go to a folder."""
    rules = re.sub(
        r"(?m)^( +for:) .*", r"\1 0s", (HERE / "../../hawser/files/hawser.rules.yaml").read_text()
    )
    rules = rules.replace("_free_bytes[6h]", "_free_bytes[20s]").replace(
        "_free_bytes offset 5h", "_free_bytes offset 10s"
    )
    (folder / "rules.yaml").write_text(rules)
    targets = [f"127.0.0.1:{BASE + 60 + 10 * i}" for i in range(3)]
    (folder / "prometheus.yaml").write_text(
        json.dumps(
            {
                "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
                "rule_files": ["rules.yaml"],
                "scrape_configs": [
                    {"job_name": "hawser", "static_configs": [{"targets": targets}]},
                    {
                        "job_name": "drills",
                        "metrics_path": "/drill.txt",
                        "static_configs": [{"targets": [f"127.0.0.1:{DRILLS}"]}],
                    },
                ],
            }
        )
    )
    options = [
        f"--config.file={folder}/prometheus.yaml",
        f"--storage.tsdb.path={folder}/data",
        f"--web.listen-address=127.0.0.1:{WATCHER}",
    ]
    started = []
    try:
        with (
            (folder / "cluster.log").open("w") as log,
            (folder / "prometheus.log").open("w") as watcher,
        ):
            started.append(
                subprocess.Popen(
                    [HAWSER, "dev", "--nodes", "3", "--base-port", str(BASE)], stdout=log
                )
            )
            started.append(subprocess.Popen([PROMETHEUS, *options], stderr=watcher))
            files = [
                sys.executable,
                "-m",
                "http.server",
                "--bind",
                "127.0.0.1",
                "--directory",
                str(folder),
                str(DRILLS),
            ]
            started.append(
                subprocess.Popen(files, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            )
        wait(
            "a cluster that works",
            lambda: (
                "Ready" in (folder / "cluster.log").read_text()
                and hawser("state", "save", "a") == 0
            ),
        )
        # Other programs on this machine may fill the disk.
        wait("no alert", lambda: (alerts := firing()) is not None and alerts <= {"HawserDiskFills"})
        nodes = [
            int(pid)
            for pid in re.findall(
                r"(?m)^n\d .*?http://\S+ +(\d+)", (folder / "cluster.log").read_text()
            )
        ]

        # The nodes find out within a minute.
        subprocess.run([BADSAVE, f"127.0.0.1:{BASE}"], check=True)
        drill = [
            HAWSER,
            "backup",
            "drill",
            "--backup-to",
            f"{folder}/archives",
            "--textfile",
            f"{folder}/drill.txt",
        ]
        (folder / "archives").mkdir()
        subprocess.run(drill, capture_output=True)  # there is no archive
        expect("HawserBackupDrill")
        expect("HawserDiskFills", lambda: fill(folder))
        (folder / "large").unlink()
        expect("HawserLeaderChanges", lambda: hawser("cluster", "transfer"))
        expect("HawserAgentsUnhealthy", fail_as_agent())
        expect(
            "HawserStandstill", lambda: hawser("agent", "quarantine", "a", "--reason", "a trial")
        )
        expect(
            "HawserQuestion",
            lambda: hawser("state", "save", "asks", "--label", "hawser.asks=Go on?"),
        )
        expect("HawserVersionsBad")
        expect("HawserSavesSlow", lambda: pause_during_saves(nodes))
        os.kill(nodes[2], signal.SIGKILL)
        expect("HawserDown")
        expect("HawserWarning")
        os.kill(nodes[1], signal.SIGKILL)
        expect("HawserCritical")
        expect("HawserNotReady")
        expect("HawserCallsFail", lambda: hawser("state", "save", "a"))
    finally:
        for process in started:
            process.terminate()  # the background jobs of a shell ignore SIGINT
        for process in started:
            process.wait()


with tempfile.TemporaryDirectory() as made:
    main(Path(made))
