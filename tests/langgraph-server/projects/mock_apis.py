# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A mock of the APIs of OpenAI, Anthropic, Gemini and Supabase.

A model's reply depends only on its request.
"""

from __future__ import annotations

import contextlib
import json
import threading
import uuid
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

Json = dict[str, Any]
ANSWER = "The mock has answered."
DIMENSIONS = 1536
SOURCE = {"web": {"uri": "https://example.com/ropes", "title": "example.com"}}
USER = {
    "id": "ada",
    "aud": "authenticated",
    "app_metadata": {},
    "user_metadata": {},
    "created_at": "2026-01-01T00:00:00Z",
}


@dataclass
class Reply:
    """A text, or the call of a tool whose arguments are in ``text``."""

    text: str
    tool: str = ""


class MockApis(ThreadingHTTPServer):
    """Calls each of ``tools`` once in a conversation, and then answers.

    ``values`` are the values of fields, by their names.
    """

    def __init__(self, tools: Iterable[str], values: Json) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.tools, self.values = tuple(tools), values
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.calls, self._held_call, self._lock = 0, 0, threading.Lock()
        self.is_holding, self._is_released = threading.Event(), threading.Event()

    def environment(self) -> dict[str, str]:
        """Return the variables that select this mock.

        As the proxy for all other hosts, the mock refuses their requests.
        """
        urls = (
            "ANTHROPIC_BASE_URL",
            "GOOGLE_GEMINI_BASE_URL",
            "SUPABASE_URL",
            "HTTP_PROXY",
            "HTTPS_PROXY",
        )
        keys = (
            "OPENAI_API_KEY",
            "ANTHROPIC_API_KEY",
            "GEMINI_API_KEY",
            "TAVILY_API_KEY",
            "SUPABASE_KEY",
        )
        others = {"OPENAI_BASE_URL": f"{self.url}/v1", "NO_PROXY": "127.0.0.1"}
        return {**dict.fromkeys(urls, self.url), **dict.fromkeys(keys, "a.mock.key"), **others}

    def hold(self, call: int) -> None:
        """Count the calls of models from 1 again, and delay one call until ``release``.

        0 delays no call.
        """
        self.calls, self._held_call, self._is_released = 0, call, threading.Event()

    def release(self) -> None:
        self.is_holding.clear()
        self._is_released.set()

    def reply(
        self, tools: Mapping[str, Json], called: list[str], *, is_forced: bool, schema: Json | None
    ) -> Reply:
        with self._lock:
            self.calls += 1
            is_held, is_released = self.calls == self._held_call, self._is_released
        if is_held:
            self.is_holding.set()
            is_released.wait()
        wanted = [name for name in self.tools if name in tools and name not in called]
        if "task" in called:  # a subagent has called the tools, and a file can be written only once
            wanted = []
        if name := next(iter(wanted or (tools if is_forced else ())), None):
            return Reply(json.dumps(self._example(tools[name], tools[name])), name)
        return Reply(json.dumps(self._example(schema, schema)) if schema else ANSWER)

    def _example(self, schema: Json, root: Json) -> object:
        """Return a value that fits a JSON schema."""
        if "$ref" in schema:
            return self._example(root["$defs"][schema["$ref"].rpartition("/")[2]], root)
        if "anyOf" in schema:
            return self._example(schema["anyOf"][0], root)
        if "enum" in schema:
            return schema["enum"][0]
        kind = schema.get("type", "object").lower()
        if kind == "object":
            fields = schema.get("properties", {})
            names = [
                name for name in fields if name in schema.get("required", ()) or name in self.values
            ]
            return {
                name: self.values[name]
                if name in self.values
                else self._example(fields[name], root)
                for name in names
            }
        if kind == "array":
            return [self._example(schema.get("items", {}), root)]
        return {"string": "ropes", "integer": 0, "number": 0, "boolean": False}.get(kind)


class _Handler(BaseHTTPRequestHandler):
    server: MockApis

    def log_message(self, *_: object) -> None:
        pass

    def do_GET(self) -> None:
        self._send(USER if self.path == "/auth/v1/user" else None)

    def do_POST(self) -> None:
        body, path = (
            json.loads(self.rfile.read(int(self.headers["content-length"]))),
            self.path.partition("?")[0],
        )
        if path == "/v1/embeddings":
            data = [
                {"index": index, "embedding": [1.0] * DIMENSIONS}
                for index in range(len(body["input"]))
            ]
            self._send({"data": data, "model": body["model"]})
        elif path == "/v1/chat/completions":
            self._send(_openai(self.server, body))
        elif path == "/v1/messages":
            self._send(_anthropic(self.server, body))
        elif path.lower().endswith("generatecontent"):
            response = _gemini(self.server, body)
            self._send([response] if ":stream" in path else response)
        else:
            self._send(None)

    def _send(self, response: Json | list[Json] | None) -> None:
        """Send an object, a stream of events, or 404."""
        if isinstance(response, list):
            names = (f"event: {event['type']}\n" if "type" in event else "" for event in response)
            text = "".join(
                f"{name}data: {json.dumps(event)}\n\n"
                for name, event in zip(names, response, strict=True)
            )
        else:
            text = json.dumps(response or {"error": {"message": f"the mock lacks {self.path}"}})
        with contextlib.suppress(ConnectionError):  # the caller may have been killed
            self.send_response(404 if response is None else 200)
            self.send_header(
                "content-type",
                "text/event-stream" if isinstance(response, list) else "application/json",
            )
            self.send_header("content-length", str(len(text)))
            self.end_headers()
            self.wfile.write(text.encode())


def _openai(mock: MockApis, body: Json) -> Json | list[Json]:
    tools = {
        each["function"]["name"]: each["function"]["parameters"] for each in body.get("tools", ())
    }
    if isinstance(choice := body.get("tool_choice"), dict):
        tools = {choice["function"]["name"]: tools[choice["function"]["name"]]}
    called = [
        call["function"]["name"]
        for message in body["messages"]
        for call in message.get("tool_calls", ())
    ]
    schema = body.get("response_format", {}).get("json_schema", {}).get("schema")
    reply = mock.reply(tools, called, is_forced=choice not in (None, "auto", "none"), schema=schema)
    message: Json = {"role": "assistant", "content": None if reply.tool else reply.text}
    if reply.tool:
        function = {"name": reply.tool, "arguments": reply.text}
        message["tool_calls"] = [
            {"index": 0, "id": uuid.uuid4().hex, "type": "function", "function": function}
        ]
    usage = {"prompt_tokens": 1, "completion_tokens": 1, "total_tokens": 2}
    head = {"id": uuid.uuid4().hex, "created": 0, "model": body["model"], "usage": usage}
    end = {"index": 0, "finish_reason": "tool_calls" if reply.tool else "stop"}
    if body.get("stream"):
        return [{**head, "object": "chat.completion.chunk", "choices": [{**end, "delta": message}]}]
    return {**head, "object": "chat.completion", "choices": [{**end, "message": message}]}


def _anthropic(mock: MockApis, body: Json) -> Json | list[Json]:
    tools = {each["name"]: each["input_schema"] for each in body.get("tools", ())}
    blocks = [
        block
        for message in body["messages"]
        if isinstance(message["content"], list)
        for block in message["content"]
    ]
    reply = mock.reply(
        tools,
        [block["name"] for block in blocks if block["type"] == "tool_use"],
        is_forced=False,
        schema=None,
    )
    if reply.tool:
        block = {"type": "tool_use", "id": uuid.uuid4().hex, "name": reply.tool, "input": {}}
        delta, whole = (
            {"type": "input_json_delta", "partial_json": reply.text},
            {"input": json.loads(reply.text)},
        )
    else:
        block, delta, whole = (
            {"type": "text", "text": ""},
            {"type": "text_delta", "text": reply.text},
            {"text": reply.text},
        )
    usage, end = (
        {"input_tokens": 1, "output_tokens": 1},
        {"stop_reason": "tool_use" if reply.tool else "end_turn"},
    )
    message = {
        "id": uuid.uuid4().hex,
        "type": "message",
        "role": "assistant",
        "model": body["model"],
        "usage": usage,
    }
    if not body.get("stream"):
        return {**message, **end, "content": [block | whole]}
    return [
        {"type": "message_start", "message": {**message, "content": []}},
        {"type": "content_block_start", "index": 0, "content_block": block},
        {"type": "content_block_delta", "index": 0, "delta": delta},
        {"type": "content_block_stop", "index": 0},
        {"type": "message_delta", "delta": end, "usage": usage},
        {"type": "message_stop"},
    ]


def _gemini(mock: MockApis, body: Json) -> Json:
    options = body.get("generationConfig", {})
    reply = mock.reply(
        {},
        [],
        is_forced=False,
        schema=options.get("responseJsonSchema") or options.get("responseSchema"),
    )
    support = {"segment": {"startIndex": 0, "endIndex": 3}, "groundingChunkIndices": [0]}
    grounding = (
        {"groundingMetadata": {"groundingChunks": [SOURCE], "groundingSupports": [support]}}
        if body.get("tools")
        else {}
    )
    return {
        "candidates": [
            {
                "content": {"role": "model", "parts": [{"text": reply.text}]},
                "finishReason": "STOP",
                **grounding,
            }
        ]
    }
