# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Exports the spans of several processes to one file with OpenTelemetry's SDK, and reads them."""

from __future__ import annotations

import collections
import dataclasses
import json
import os
import pathlib

from opentelemetry import trace
from opentelemetry.sdk.trace import SpanProcessor, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor, SpanExporter, SpanExportResult

FILE = "SPAN_FILE"  # the variable with the path of the file
BROKEN = "broken"  # the processors raise errors for the spans whose names contain this word
SECRET = "sk-0123456789abcdefghij"
PRIVATE = "a private value"  # the tests pass it as an argument and as a result

tracer = trace.get_tracer("application")


class FileExporter(SpanExporter):
    def __init__(self, path):
        self._path = pathlib.Path(path)

    def export(self, spans):
        for span in spans:
            line = json.dumps({**json.loads(span.to_json()), "pid": os.getpid()})
            with self._path.open("ab", buffering=0) as file:
                file.write(line.encode() + b"\n")
        return SpanExportResult.SUCCESS


class BrokenProcessor(SpanProcessor):
    def on_start(self, span, parent_context=None):
        if f"{BROKEN}_at_start" in span.name:
            raise RuntimeError("the processor is broken")

    def on_end(self, span):
        if BROKEN in span.name:
            raise RuntimeError("the exporter is broken")


def provider_for(path, processor=SimpleSpanProcessor):
    provider = TracerProvider()
    provider.add_span_processor(BrokenProcessor())
    provider.add_span_processor(processor(FileExporter(path)))
    return provider


def install_from_environment():
    """Set up tracing as an application does, if the test has named a file."""
    if path := os.environ.get(FILE):
        trace.set_tracer_provider(provider_for(path))


@dataclasses.dataclass
class Span:
    name: str
    trace_id: str
    id: str
    parent_id: str | None
    attributes: dict
    pid: int
    raw: dict

    @property
    def outcome(self):
        return self.attributes.get("hawser.outcome")


class Spans(list):
    @classmethod
    def read(cls, path):
        path = pathlib.Path(path)
        lines = path.read_text().split("\n")[:-1] if path.exists() else []
        return cls(_span_of(json.loads(line)) for line in lines)

    def named(self, name):
        return Spans(span for span in self if span.name == name)

    def one(self, name):
        [span] = self.named(name)
        return span

    def of_run(self, run_id):
        return Spans(span for span in self if span.attributes.get("hawser.run.id") == run_id)

    def in_trace(self, trace_id):
        return Spans(span for span in self if span.trace_id == trace_id)

    def paths(self):
        """Count the spans by their names and those of their ancestors. "?" is a missing parent."""
        by_id = {span.id: span for span in self}

        def path(span):
            if span is None:
                return "?"
            if not span.parent_id:
                return span.name
            return f"{path(by_id.get(span.parent_id))} > {span.name}"

        return collections.Counter(map(path, self))

    def text(self):
        return json.dumps([span.raw for span in self])


def _span_of(raw):
    context = raw["context"]
    ids = context["trace_id"][2:], context["span_id"], raw["parent_id"]
    return Span(raw["name"], *ids, raw["attributes"], raw["pid"], raw)
