# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs Aegra's end-to-end tests against Hawser's LangGraph server, for ``make suite NAME=aegra``.

The tests come from Aegra's source distribution. Their graphs are only in its git repository, whose
URL or folder ``AEGRA_GIT`` can replace. Every test must pass unless ``DIFFERENCES`` explains it,
and no explained test may pass.
"""

# ruff: noqa: T201

from __future__ import annotations

import contextlib
import importlib.metadata
import json
import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

from common import System, free_port

REPOSITORY = os.environ.get("AEGRA_GIT") or "https://github.com/aegra/aegra"
COMMIT = "392a5457b25754cdc828f14b0053abdefe8b6766"
PASSING = 129

NOT_RUN = {
    "multi_instance": "controls Aegra's containers with Docker, and connects to a fixed port",
    "test_runs/test_run_reconciliation_e2e.py": "writes Aegra's tables and calls its worker",
    "test_human_in_loop": (
        "expects the run status interrupted at a question; at success, "
        "half of it passes without any check"
    ),
}
# Each reason, with parts of the names of its tests. "$" marks the end of a name.
DIFFERENCES = {
    "They read Aegra's tables in PostgreSQL.": [
        "release_db_connections",
        "deletion_removes_checkpoints",
        "prune_deletes_expired_thread",
    ],
    (
        "They use routes that the SDK lacks: /health, /live, /metrics and GET /threads. "
        "Here /info also needs a user."
    ): [
        "core_routes_still_work",
        "routes_stay_public",
        "test_prometheus_metrics",
        "thread_list_applies",
        "list_endpoint_returns",
    ],
    (
        "They use options that the SDK lacks, which get 422: order_by, the action cancel, "
        "and prune without ids."
    ): [
        "search_order_by",
        "precedence_over_order_by",
        "malformed_order_by",
        "cancel_many_by_thread_and_run_ids",
        "prune_keep_latest",
    ],
    (
        "They expect Aegra's own fields and events: a run's context and output, the event end, "
        "and a task's unrequested state."
    ): [
        "run_start_persists_request_context",
        "join_returns_actual_output",
        "runs_crud_and_join",
        "latest_state_with_subgraphs",
    ],
    "They need Aegra's store scopes for organizations.": [
        "TestOrgStoreSharing",
        "user_without_org",
        "org_prefix_without",
    ],
    "Their custom routes get the user from Aegra's code, instead of request.user.": [
        "whoami_returns_user_data",
        "custom_protected_requires_auth",
        "TestUserCustomFields",
    ],
    "Their ids are not UUIDs, which gets 422.": [
        "concurrent_thread_create",
        "assistant_create_by_id",
        "assistant_create_raise",
        "assistant_id_collision",
        "update_thread_not_found",
    ],
    "Aegra gives default assistants its own descriptions, and merges equal assistants.": [
        "default_assistant_description",
        "create_by_graph_and_config",
    ],
    "Aegra deletes the runs of a deleted assistant. Here runs belong to their thread.": [
        "assistant_deletion_with_active",
        "assistant_deletion_with_completed",
        "assistant_deletion_multiple",
    ],
    (
        "Aegra runs a new cron at once, and returns the run. Here the cron is returned, "
        "and waits for its time."
    ): [
        "cron_accepts_graph_id",
        "cron_stateless_create",
        "cron_for_thread_create",
        "cron_search_and_count$",
        "test_cron_update",
        "cron_with_timezone",
    ],
    "It needs a schedule with seconds.": ["seconds_schedule_fires"],
    "Aegra returns the cancelled run. The SDK declares no result.": [
        "cancel_stops_event_stream",
        "cancel_status_not_overwritten",
        "interrupt_action_cancels",
        "cancel_with_wait_flag",
        "runs_cancel_e2e",
    ],
    (
        "Here a cancelled run's last event is completed, "
        "because Python's client keeps waiting after interrupted."
    ): ["cancel_run_closes_v2_stream"],
    (
        "Here a run that stops at a question has the status success, "
        "and its thread has the status interrupted."
    ): ["latest_state_human_in_loop"],
    "Here a disconnect cancels a run only if on_disconnect requests that.": [
        "sse_client_disconnect_cancels"
    ],
    "Here a missing store item is null, instead of 404.": [
        "store_endpoints_via_sdk",
        "other_org_cannot_read_item",
    ],
    (
        "Aegra treats an update without values as a read, and merges a list of updates. "
        "Here the graph gets the values unchanged."
    ): [
        "post_state_query_like",
        "update_with_values_none",
        "update_with_list_values",
    ],
    "Both servers refuse the request, with a different status or text.": [
        "reject_bad_http_requests[payload0]",
        "reject_bad_http_requests[payload2]",
        "store_rejects_non_dict",
        "update_no_graph_id",
        "core_routes_reject_without_auth",
    ],
    "It expects the refusal of a field that this server supports.": ["422_for_unsupported_select"],
}


def fetch(folder: Path) -> None:
    """Download the tests, the graphs and their configuration."""
    release = f"aegra-api=={importlib.metadata.version('aegra-api')}"
    for command in (
        [
            sys.executable,
            "-m",
            "pip",
            "download",
            "--quiet",
            "--no-deps",
            "--no-binary=aegra-api",
            release,
        ],
        ["git", "init", "--quiet"],
        ["git", "fetch", "--quiet", "--depth=1", REPOSITORY, COMMIT],
        ["git", "checkout", "--quiet", COMMIT, "--", "examples", "aegra.json"],
    ):
        subprocess.run(command, cwd=folder, check=True)
    subprocess.run(
        ["tar", "-xf", next(folder.glob("*.tar.gz")), "--strip-components=1"],
        cwd=folder,
        check=True,
    )


@contextlib.contextmanager
def serving(folder: Path, auth: str) -> Iterator[dict[str, str]]:
    """Run the server on a free port, and yield the environment for the tests."""
    config = json.loads((folder / "aegra.json").read_text())
    del config["store"]  # It has only Aegra's own key "scopes".
    (folder / "langgraph.json").write_text(
        json.dumps({**config, "auth": {"path": auth} if auth else None})
    )
    with System("Hawser") as system, socket.socket() as database:
        # It refuses connections, so that no test reaches a real PostgreSQL.
        database.bind(("127.0.0.1", 0))
        system.env["DATABASE_URL"] = f"postgresql://none@127.0.0.1:{database.getsockname()[1]}/none"
        system.start_hawser()
        program, port = Path(__file__).resolve().with_name("mock_model.py"), free_port()
        system.start(
            sys.executable,
            program,
            "serve",
            f"--config={folder}/langgraph.json",
            f"--port={port}",
            server=True,
        )
        system.wait_for_url(f"http://127.0.0.1:{port}/ok")
        yield {**system.env, "SERVER_URL": f"http://127.0.0.1:{port}"}


def run(folder: Path, auth: str, *selection: str) -> dict[str, str]:
    """Run some tests, and return the problem of each, which is empty if it has passed.

    A skip is a problem.
    """
    report = folder / "report.xml"
    report.unlink(missing_ok=True)
    # The conftest files only serve unit tests, or skip the tests of auth unless a route of Aegra
    # exists.
    options = [
        "-q",
        "--tb=short",
        "--no-summary",
        "--show-capture=no",
        "--timeout=120",
        "--noconftest",
    ]
    options += [f"--junitxml={report}", *(f"--ignore={path}" for path in NOT_RUN)]
    with serving(folder, auth) as env:
        subprocess.run(
            [sys.executable, "-m", "pytest", *options, *selection],
            cwd=folder / "tests/e2e",
            env=env,
            check=False,
        )
    cases = ElementTree.parse(report).iter("testcase")
    return {
        f"{case.get('classname')}.{case.get('name')}": "".join(
            f"{each.tag}: {each.text}" for each in case
        )
        for case in cases
    }


def main() -> None:
    with tempfile.TemporaryDirectory() as name:
        fetch(folder := Path(name))
        problems = run(folder, "", ".", "--ignore=manual_auth_tests")
        problems |= run(folder, "owner_auth:auth", "manual_auth_tests")
    for path, reason in NOT_RUN.items():
        print(f"not run: {path} {reason}")
    explained: set[str] = set()
    for reason, parts in DIFFERENCES.items():
        tests = {test for test in problems if any(part in f"{test}$" for part in parts)}
        print(f"{len(tests):3} {reason}")
        explained |= tests
    surprises = [test for test, problem in problems.items() if bool(problem) != (test in explained)]
    for test in surprises:
        print(f"\n{test}: {problems[test] or 'passes, so remove it from DIFFERENCES'}")
    passed = sum(not problem for problem in problems.values())
    print(f"{passed} of {len(problems)} tests pass; expected {PASSING}")
    sys.exit(bool(surprises) or passed != PASSING)


if __name__ == "__main__":
    main()
