# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The harness of the benchmarks that ``make bench-python`` runs. It needs Linux.

A benchmark is a script in this folder whose name does not start with an underscore. It creates one
:class:`System` for each contestant, starts its servers and clients, and calls :func:`compare`::

    with System("Hawser") as ours, System("PostgreSQL") as theirs:
        ours.start_hawser()
        theirs.start_postgres()
        command = (sys.executable, __file__, "client")
        clients = {system: system.start_client(*command) for system in (ours, theirs)}
        compare(
            "a save",
            [ours, theirs],
            lambda system: system.measure(100, lambda: clients[system].call("save", 100)),
        )

The client process calls :func:`serve`. ``HAWSER_BINARY`` names the program, and ``ROUNDS`` the
number of rounds.
"""

from __future__ import annotations

import contextlib
import json
import os
import random
import re
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, TypeVar

Figures = dict[str, float]
"""The results of one measurement, by column name."""

SystemT = TypeVar("SystemT", bound="System")

START_TIMEOUT = 240.0
"""The maximum number of seconds that a server may take to start."""

_REPLY = "reply "  # Marks a client's replies, because libraries also write to standard output.
_ports = iter(range(random.randrange(20000, 30000), 32000))


def settings(name: str, default: str) -> list[str]:
    """Return the comma-separated words in the environment variable, or those of the default."""
    return (os.environ.get(name) or default).split(",")


def setting(name: str, default: int) -> int:
    """Return the integer in the environment variable, or the default if the variable is empty."""
    return int(os.environ.get(name) or default)


def wait_for(condition: Callable[[], object], what: str, timeout: float = START_TIMEOUT) -> None:
    """Poll until the condition is true. Raise TimeoutError after timeout seconds."""
    deadline = time.monotonic() + timeout
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {timeout:.0f} s for {what}")
        time.sleep(0.05)


def free_port() -> int:
    """Return an unused local port that no earlier call has returned."""
    for port in _ports:
        with contextlib.suppress(OSError), socket.socket() as probe:
            probe.bind(("127.0.0.1", port))
            return port
    raise OSError("no local port below 32000 is free")


def with_descendants(pids: Iterable[int]) -> list[int]:
    """Return the process ids together with those of all their descendants."""
    found = list(pids)
    for pid in found:
        with contextlib.suppress(OSError):
            for task in Path(f"/proc/{pid}/task").iterdir():
                with contextlib.suppress(OSError):
                    found.extend(map(int, (task / "children").read_text().split()))
    return found


def cpu_seconds(pids: Iterable[int]) -> float:
    """Return the total CPU time of the processes, including their children that have exited."""
    total = 0.0
    for pid in pids:
        with contextlib.suppress(OSError):
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            total += (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")
            # This is the clock id that clock_getcpuclockid returns. It counts nanoseconds, and
            # /proc counts ticks.
            total += time.clock_gettime((~pid << 3) | 2)
    return total


def megabytes(pids: Iterable[int], file: str, field: str) -> float:
    """Return the total of a memory figure in the processes' ``/proc/PID/FILE``."""
    kibibytes = 0
    for pid in pids:
        with contextlib.suppress(OSError):
            text = Path(f"/proc/{pid}/{file}").read_text()
            kibibytes += sum(map(int, re.findall(rf"^{field}:\s*(\d+) kB", text, re.MULTILINE)))
    return kibibytes * 1024 / 1e6


class Client:
    """A process that runs :func:`serve`."""

    def __init__(self, process: subprocess.Popen[str], log: Path) -> None:
        self.process = process
        self._log = log

    def call(self, name: str, *arguments: object) -> Any:
        """Call the handler with that name in the process, and return its result."""
        assert self.process.stdin is not None
        assert self.process.stdout is not None
        print(json.dumps([name, *arguments]), file=self.process.stdin, flush=True)
        while line := self.process.stdout.readline():
            if line.startswith(_REPLY):
                return json.loads(line.removeprefix(_REPLY))
        raise RuntimeError(
            f"the client exited during {name}:\n{self._log.read_text(errors='replace')[-4000:]}"
        )


def serve(handlers: Mapping[str, Callable[..., object]]) -> None:
    """Answer the calls of :meth:`Client.call` until standard input ends.

    Arguments and results are JSON.
    """
    for line in sys.stdin:
        name, *arguments = json.loads(line)
        result = None if name == "ready" else handlers[name](*arguments)
        print(f"\n{_REPLY}{json.dumps(result)}", flush=True)


class System:
    """The servers and clients of one contestant.

    Leaving the context kills them and deletes their files.
    """

    def __init__(self, name: str) -> None:
        self.name = name
        self.directory = Path(tempfile.mkdtemp(prefix="hawser-bench-"))
        """The working directory of all processes. Their output is in the file ``log``."""
        self.directory.chmod(0o755)  # PostgreSQL may run as another user.
        self.env = {
            key: value
            for key, value in os.environ.items()
            if not key.startswith(("HAWSER_", "OTEL_")) and not key.lower().endswith("_proxy")
        }
        """The environment of the processes that start from now on."""
        paths = [
            Path(__file__).parent,
            *map(Path, filter(None, os.environ.get("PYTHONPATH", "").split(os.pathsep))),
        ]
        self.env["PYTHONPATH"] = os.pathsep.join(str(path.resolve()) for path in paths)
        self.env.update(
            XDG_CONFIG_HOME=str(self.directory), LANGSMITH_TRACING="false", DO_NOT_TRACK="1"
        )
        self.servers: list[subprocess.Popen[str]] = []
        self.clients: list[subprocess.Popen[str]] = []
        self.idle_rates = {"client": 0.0, "server": 0.0}
        """The CPU seconds per second that the processes use without work.

        :func:`compare` measures them.
        """

    def __enter__(self) -> System:
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
        return self

    def __exit__(self, *_: object) -> None:
        for process in self.clients + self.servers:
            self.kill(process)
        shutil.rmtree(self.directory, ignore_errors=True)

    def start(
        self, *command: object, server: bool = False, **options: Any
    ) -> subprocess.Popen[str]:
        """Start a process whose CPU time counts as a client's or a server's.

        The options are those of Popen.
        """
        with (self.directory / "log").open("ab") as log:
            options = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, **options}
            arguments = [str(word) for word in command]
            process = subprocess.Popen(
                arguments,
                env=self.env,
                cwd=self.directory,
                start_new_session=True,
                text=True,
                **options,
            )
        (self.servers if server else self.clients).append(process)
        return process

    def start_client(self, *command: object) -> Client:
        """Start a process that calls :func:`serve`, and wait until it answers."""
        client = Client(
            self.start(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE),
            self.directory / "log",
        )
        client.call("ready")
        return client

    def start_hawser(self, nodes: int = 1, binary: str = "") -> None:
        """Start a cluster with default settings, and set the clients' variables.

        ``binary`` replaces ``HAWSER_BINARY``. If the environment variable ``PPROF`` contains a
        port, the first node serves Go's profiles there.
        """
        program = Path(binary or os.environ["HAWSER_BINARY"]).resolve()
        subprocess.run(
            [program, "secret", "generate", "-f", self.directory / "secret"],
            env=self.env,
            check=True,
            capture_output=True,
        )
        members = [
            {kind: f"127.0.0.1:{free_port()}" for kind in ("client", "peer", "gossip", "http")}
            for _ in range(nodes)
        ]
        for index, member in enumerate(members):
            flags = [
                f"--name=n{index}",
                f"--data-dir=n{index}",
                "--cluster-secret-file=secret",
                f"--bootstrap-expect={nodes}",
            ]
            flags += [f"--{kind}-addr={address}" for kind, address in member.items()]
            flags.append("--join=" + ",".join(other["peer"] for other in members))
            if index == 0 and (port := os.environ.pop("PPROF", "")):
                flags.append(f"--pprof={port}")
            self.start(program, "server", *flags, server=True)
        urls = [f"http://{member['http']}" for member in members]
        self.env["HAWSER_URL"] = ",".join(urls)
        self.env["HAWSER_ENDPOINTS"] = ",".join(member["client"] for member in members)
        self._wait_for_server(lambda: all(_responds(f"{url}/readyz") for url in urls), "Hawser")

    def metric(self, name: str) -> float:
        """Return the sum of a metric's series on the only node."""
        with _open(self.env["HAWSER_URL"] + "/metrics") as page:
            metrics = page.read().decode()
        return sum(map(float, re.findall(rf"^{name}\b.* (\S+)$", metrics, re.MULTILINE)))

    def log_entries(self) -> float:
        """Return the index of the last log entry that the only node has applied."""
        return self.metric("hawser_applied_index")

    def start_postgres(self) -> None:
        """Start PostgreSQL, and set ``POSTGRES_URL`` for the clients.

        The server has its default durability and no replica.
        """
        initdb = shutil.which("initdb") or max(
            Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None
        )
        if initdb is None:
            raise FileNotFoundError(
                "initdb is not in PATH: install PostgreSQL (on Debian: apt-get install postgresql)"
            )
        programs, data, port = (
            Path(initdb).resolve().parent,
            self.directory / "postgres",
            free_port(),
        )
        user = "postgres" if os.geteuid() == 0 else None  # PostgreSQL refuses to run as root.
        data.mkdir()
        if user:
            shutil.chown(data, user)
        create = [
            str(programs / "initdb"),
            "--no-sync",
            "--auth=trust",
            "--username=postgres",
            "--encoding=UTF8",
            str(data),
        ]
        subprocess.run(create, cwd=self.directory, user=user, check=True, capture_output=True)
        self.start(
            programs / "postgres",
            "-D",
            data,
            "-h",
            "127.0.0.1",
            "-p",
            port,
            "-k",
            "",
            "-N",
            200,
            server=True,
            user=user,
        )
        self.env["POSTGRES_URL"] = f"postgresql://postgres@127.0.0.1:{port}/postgres"
        probe = [
            str(programs / "pg_isready"),
            "--quiet",
            "--host=127.0.0.1",
            f"--port={port}",
            "--username=postgres",
        ]
        self._wait_for_server(
            lambda: subprocess.run(probe, check=False).returncode == 0, "PostgreSQL"
        )

    def wait_for_url(self, url: str) -> None:
        """Wait until a URL responds. Raise RuntimeError if a server exits first."""
        self._wait_for_server(lambda: _responds(url), url)

    def kill(self, process: subprocess.Popen[str]) -> None:
        """Kill a process of this system and its descendants."""
        if process.poll() is None:
            for pid in with_descendants([process.pid]):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
        process.wait()

    def cpu_seconds(self) -> Figures:
        """Return the CPU time that the running clients and servers have used.

        The keys are ``client`` and ``server``.
        """
        groups = {"client": self.clients, "server": self.servers}
        return {
            role: cpu_seconds(with_descendants(p.pid for p in group if p.poll() is None))
            for role, group in groups.items()
        }

    def measure(self, count: int, work: Callable[[], object]) -> Figures:
        """Call work, which does count operations, and return the milliseconds per operation.

        The keys are ``CPU``, its two parts ``client`` and ``server``, and ``wall``. The CPU times
        exclude the idle rate.
        """
        before = self.cpu_seconds()
        started = time.monotonic()
        work()
        wall = time.monotonic() - started
        used = {
            role: after - before[role] - self.idle_rates[role] * wall
            for role, after in self.cpu_seconds().items()
        }
        return {
            key: 1000 * seconds / count
            for key, seconds in {"CPU": sum(used.values()), **used, "wall": wall}.items()
        }

    def _wait_for_server(self, is_ready: Callable[[], bool], what: str) -> None:
        def check() -> bool:
            if any(server.poll() is not None for server in self.servers):
                raise RuntimeError(
                    f"{what} exited:\n"
                    f"{(self.directory / 'log').read_text(errors='replace')[-4000:]}"
                )
            return is_ready()

        wait_for(check, what)


def _open(url: str) -> Any:
    return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=10)


def _responds(url: str) -> bool:
    with contextlib.suppress(OSError), _open(url):
        return True
    return False


def measure_idle_rates(systems: Sequence[System], seconds: float = 2.0) -> None:
    """Set the idle rates of the systems, which must have no work."""
    time.sleep(seconds / 2)  # Servers finish the background work of their start.
    before = [system.cpu_seconds() for system in systems]
    started = time.monotonic()
    time.sleep(seconds)
    for system, old in zip(systems, before, strict=True):
        elapsed = time.monotonic() - started
        system.idle_rates = {
            role: (used - old[role]) / elapsed for role, used in system.cpu_seconds().items()
        }


def compare(
    title: str, systems: Sequence[System], work: Callable[[System], Figures], ratio_of: str = "CPU"
) -> dict[str, Figures]:
    """Call work with each system in alternating rounds, and print a table of the medians.

    Return the table by system name.

    The last system is the baseline. The column ``ratio`` divides the figure named ratio_of by the
    baseline's.
    """
    if unmeasured := [system for system in systems if not any(system.idle_rates.values())]:
        measure_idle_rates(unmeasured)
    rows = {name: medians(results) for name, results in alternate(systems, work).items()}
    print_table(title, rows, ratio_of)
    return rows


def alternate(
    systems: Sequence[SystemT], work: Callable[[SystemT], Figures]
) -> dict[str, list[Figures]]:
    """Call work with each system in alternating rounds, and return the results by system name."""
    rounds: dict[str, list[Figures]] = {system.name: [] for system in systems}
    for number in range(setting("ROUNDS", 3)):
        for system in reversed(systems) if number % 2 else systems:
            rounds[system.name].append(work(system))
    return rounds


def print_ratios(rounds: Mapping[str, Sequence[Figures]]) -> None:
    """Print the ratios to the last system within each round: their median and their range."""
    *names, baseline = rounds
    for name in names:
        print(f"\n{name} / {baseline}:\n")
        pairs = list(zip(rounds[name], rounds[baseline], strict=True))
        for key in rounds[name][0]:
            if ratios := [ours[key] / theirs[key] for ours, theirs in pairs if theirs.get(key)]:
                spread = f"{min(ratios):.2f} to {max(ratios):.2f}"
                print(f"- {key}: {statistics.median(ratios):.2f} ({spread})", flush=True)


def medians(results: Sequence[Figures]) -> Figures:
    """Return the median of each figure."""
    return {key: statistics.median(result[key] for result in results) for key in results[0]}


def print_table(
    title: str, rows: Mapping[str, Figures], ratio_of: str = "CPU", unit: str = " ms"
) -> None:
    """Print the rows as Markdown, with the ratio of one figure to that of the last row.

    ``unit`` follows the name of each figure. A figure that a row lacks stays empty.
    """
    keys = list(dict.fromkeys(key for row in rows.values() for key in row))
    baseline = list(rows.values())[-1]
    table = [["", *(key + unit for key in keys), f"{ratio_of} ratio"]]
    for name, row in rows.items():
        table.append(
            [
                name,
                *(f"{row[key]:.2f}" if key in row else "" for key in keys),
                f"{row[ratio_of] / baseline[ratio_of]:.2f}",
            ]
        )
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    table.insert(1, ["-" * width for width in widths])
    print(f"\n## {title} (load average {os.getloadavg()[0]:.1f})\n")
    for name, *cells in table:
        print(
            "|",
            " | ".join([name.ljust(widths[0]), *map(str.rjust, cells, widths[1:], strict=False)]),
            "|",
            flush=True,
        )
