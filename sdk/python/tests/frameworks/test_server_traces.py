# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A run of the LangGraph server continues the OpenTelemetry trace of its request."""

from __future__ import annotations

import secrets

import pytest
from server_processes import Deployment
from span_files import FILE, PRIVATE, Spans
from wait import until

from hawserdb.langgraph.server._storage.records import due_order

NAMES = ("plain", "approval", "failing", "nested", "broken", "functional")
TTL = "10"
INPUT = {"text": PRIVATE}
PLAIN = (
    "start plain",
    "start plain > execute plain",
    "start plain > step think",
    "start plain > step think > chat",
    "start plain > step act",
    "start plain > step act > request",
)


@pytest.fixture(scope="module")
def deployment(hawser, tmp_path_factory):
    folder = tmp_path_factory.mktemp("traces")
    graphs = {name: f"server_traced:{name}" for name in NAMES}
    with Deployment(folder, hawser, graphs=graphs, http={"app": "server_traced:app"}) as found:
        found.env[FILE] = str(folder / "spans")
        found.server = found.start("--ttl", TTL)
        yield found


class Request:
    """The headers of a traced client."""

    def __init__(self, deployment):
        self.deployment, self.trace_id = deployment, secrets.token_hex(16)
        self.headers = {
            "traceparent": f"00-{self.trace_id}-00f067aa0ba902b7-01",
            "tracestate": "vendor=7",
            "baggage": "customer=ada",
        }

    def wait(self, graph, thread=None, **options):
        options = options or {"input": INPUT}
        return self.deployment.server.sdk.runs.wait(thread, graph, headers=self.headers, **options)

    def spans(self, *last):
        """Return the spans of the trace, once it has spans with some names."""

        def read():
            return spans_of(self.deployment).in_trace(self.trace_id)

        until(lambda: all(read().named(name) for name in last))
        return read()


@pytest.fixture
def traced(deployment):
    return Request(deployment)


def spans_of(deployment):
    return Spans.read(deployment.env[FILE])


def below(parent, paths):
    return {f"{parent} > {path}": 1 for path in paths}


def new_thread(deployment):
    return deployment.server.sdk.threads.create()["thread_id"]


def spans_of_run(deployment, run_id):
    """Return the trace of a run, once the run's execution has ended."""
    until(lambda: spans_of(deployment).of_run(run_id).named("execute plain"))
    spans = spans_of(deployment)
    return spans.in_trace(spans.of_run(run_id)[0].trace_id)


@pytest.mark.parametrize("mode", ["values", "events"])
def test_nodes_and_their_calls_are_in_the_trace_of_the_request(deployment, traced, mode):
    thread = new_thread(deployment)
    stream = deployment.server.sdk.runs.stream(
        thread, "plain", input=INPUT, stream_mode=mode, headers=traced.headers
    )
    first, *_ = stream
    spans = traced.spans("execute plain")
    assert spans.paths() == below("?", PLAIN)
    assert spans.one("start plain").parent_id == "0x00f067aa0ba902b7"
    assert spans.one("execute plain").attributes == {
        "hawser.graph.id": "plain",
        "hawser.thread.id": thread,
        "hawser.run.id": first.data["run_id"],
        "hawser.outcome": "ok",
    }
    assert "vendor" in spans.one("chat").raw["context"]["trace_state"]
    assert PRIVATE not in spans.text()


def test_a_queued_run_stores_only_the_w3c_context(deployment, traced):
    thread, runs = new_thread(deployment), deployment.server.sdk.runs
    run = runs.create(thread, "plain", input=INPUT, after_seconds=3600, headers=traced.headers)
    record = deployment.hawser.agent(f"server/runs/{thread}/{run['run_id']}").load()
    start = traced.spans("start plain").one("start plain")
    assert record["trace"] == {
        "traceparent": f"00-{traced.trace_id}-{start.id[2:]}-01",
        "tracestate": "vendor=7",
    }
    assert "customer" not in str(record)
    assert "trace" not in runs.get(thread, run["run_id"])
    runs.cancel(thread, run["run_id"])
    assert traced.spans("execute plain").one("execute plain").outcome == "cancelled"


def test_each_attempt_of_a_node_is_one_span(deployment, traced):
    (deployment.folder / "fail").touch()
    traced.wait("plain")
    attempts = traced.spans("execute plain").named("step act")
    found = [(span.attributes["hawser.step.attempt"], span.outcome) for span in attempts]
    assert found == [(1, "error"), (2, "ok")]
    assert attempts[0].raw["status"] == {
        "status_code": "ERROR",
        "description": "ConnectionError",
    }


def test_a_failed_run_has_its_error_without_the_message(traced):
    traced.wait("failing", input=INPUT, raise_error=False)
    spans = traced.spans("execute failing")
    assert spans.one("execute failing").attributes["error.type"] == "ValueError"
    assert "is unknown" not in spans.text()


def test_a_question_is_no_error_and_its_answer_has_its_own_trace(deployment, traced):
    thread, answer = new_thread(deployment), Request(deployment)
    traced.wait("approval", thread)
    answer.wait("approval", thread, command={"resume": PRIVATE})
    first, second = traced.spans("execute approval"), answer.spans("execute approval")
    assert first.one("step approve").outcome == first.one("execute approval").outcome == "waiting"
    assert {span.name: span.outcome for span in second} == dict.fromkeys(
        ("start approval", "step approve", "execute approval"), "ok"
    )
    assert PRIVATE not in first.text() + second.text()


def test_subgraphs_and_the_runs_of_a_local_client_are_below_their_node(traced):
    traced.wait("nested")
    own = (
        "execute nested",
        "step call_inner",
        "step call_inner > step act",
        "step call_inner > step act > request",
        "step delegate",
    )
    assert traced.spans("execute nested", "execute plain").paths() == {
        "? > start nested": 1,
        **below("? > start nested", own),
        **below("? > start nested > step delegate", PLAIN),
    }


def test_a_task_of_the_functional_api_is_a_step(traced):
    traced.wait("functional")
    paths = traced.spans("execute functional").paths()
    assert paths["? > start functional > step functional > step lookup > chat"] == 1


def test_a_route_of_the_project_passes_on_its_trace(deployment, traced):
    deployment.server.http.post("/start", headers=traced.headers).raise_for_status()
    assert traced.spans("execute plain").paths() == below("?", PLAIN)


@pytest.mark.parametrize(
    "header", [b"", b"nonsense", b"00-" + b"0" * 32 + b"-\xff-01", b"0" * 9000]
)
def test_a_malformed_header_begins_a_new_trace(deployment, header):
    response = deployment.server.http.post(
        f"/threads/{new_thread(deployment)}/runs",
        json={"assistant_id": "plain", "input": INPUT},
        headers={b"traceparent": header, b"tracestate": header},
    )
    spans = spans_of_run(deployment, response.raise_for_status().json()["run_id"])
    assert spans.paths() == dict.fromkeys(PLAIN, 1)


def test_a_request_does_not_join_the_trace_of_an_earlier_large_request(deployment, traced):
    http, run = deployment.server.http, {"assistant_id": "plain", "input": INPUT}
    http.post("/threads/count", content="{}" + " " * 2**21, headers=traced.headers)
    run_id = http.post(f"/threads/{new_thread(deployment)}/runs", json=run).json()["run_id"]
    assert spans_of_run(deployment, run_id).paths() == dict.fromkeys(PLAIN, 1)


def test_a_long_tracestate_loses_its_long_entries_first(deployment, traced):
    entries = [f"a={'1' * 255}", f"b={'2' * 255}", "c=3"]
    headers = {**traced.headers, "tracestate": ",".join(entries)}
    thread = new_thread(deployment)
    run = deployment.server.sdk.runs.create(thread, "plain", input=INPUT, headers=headers)
    deployment.server.sdk.runs.join(thread, run["run_id"])
    stored = deployment.hawser.agent(f"server/runs/{thread}/{run['run_id']}").load()
    assert stored["trace"]["tracestate"] == f"{entries[0]},c=3"


def test_a_failing_processor_fails_no_run(traced):
    assert traced.wait("broken") == INPUT


def test_a_cron_begins_a_new_trace(deployment, traced):
    thread, sdk = new_thread(deployment), deployment.server.sdk
    key = sdk.crons.create_for_thread(
        thread, "plain", schedule="7 3 29 2 *", input=INPUT, headers=traced.headers
    )["cron_id"]
    cron = deployment.hawser.agent(f"server/crons/{key}")
    cron.save({**cron.load(), "next_run_date": "2016-02-29T03:07:00+00:00"})
    timer = deployment.hawser.agent(f"server/due/crons/{key}")
    timer.save({"at": 1}, tags=["due"], order=due_order(1), overwrite=True)
    until(lambda: sdk.runs.list(thread))
    spans = spans_of_run(deployment, sdk.runs.list(thread)[0]["run_id"])
    assert spans.paths() == dict.fromkeys(PLAIN, 1)


def test_a_takeover_continues_the_trace_and_repeats_no_finished_node(deployment, traced):
    killed, hang = deployment.server, deployment.folder / "hang"
    hang.touch()
    killed.sdk.runs.create(new_thread(deployment), "plain", input=INPUT, headers=traced.headers)
    until(lambda: not hang.exists())
    killed.kill()
    deployment.server = deployment.start("--ttl", TTL)
    spans = traced.spans("execute plain")
    assert spans.paths() == below("?", PLAIN)
    assert spans.one("step think").pid == killed.pid
    assert spans.one("step act").pid == deployment.server.pid
