# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Writes the reference of the HTTP API from its OpenAPI document."""

from __future__ import annotations

import html
from collections.abc import Iterable, Iterator
from typing import Any

Object = dict[str, Any]


def page(document: Object) -> str:
    """Return a Markdown page with all routes and their objects."""
    parts = [
        "# HTTP routes",
        "This page lists every route of the HTTP API. Start with [the guide](../http.md).",
        "## Routes",
    ]
    for path, methods in document["paths"].items():
        for method, operation in methods.items():
            parts += [f"### `{method.upper()} {path}`", *_describe(operation)]
    parts.append("## Objects")
    for name, schema in document["components"]["schemas"].items():
        parts += [f"### {name}", _fields(schema)]
    return "\n\n".join(filter(None, parts)) + "\n"


def _describe(operation: Object) -> Iterator[str]:
    yield _text(operation.get("summary", ""))
    yield _text(operation.get("description", ""))
    yield _table(
        ("Parameter", "In", "Type", "Description"),
        (
            (
                f"`{p['name']}`",
                p["in"],
                _type(p["schema"], p.get("required", False)),
                _text(p.get("description", "")),
            )
            for p in operation.get("parameters", ())
        ),
    )
    if body := operation.get("requestBody"):
        yield f"Request body: {_content(body)}"
    responses = operation["responses"].items()
    yield _table(
        ("Status", "Body", "Description"),
        ((code, _content(r), _text(r.get("description", ""))) for code, r in responses),
    )


def _fields(schema: Object) -> str:
    required = schema.get("required", ())
    fields = schema.get("properties", {}).items()
    rows = (
        (f"`{name}`", _type(field, name in required), _text(field.get("description", "")))
        for name, field in fields
    )
    return _table(("Field", "Type", "Description"), rows)


def _content(message: Object) -> str:
    bodies = message.get("content", {}).items()
    return ", ".join(
        _type(body["schema"]) if kind.endswith("json") else f"`{kind}`" for kind, body in bodies
    )


def _type(schema: Object, required: bool = False) -> str:
    if required:
        return f"{_type(schema)}, required"
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        return f"[{name}](#{name.lower()})"
    if choices := schema.get("anyOf") or schema.get("oneOf") or schema.get("allOf"):
        return " or ".join(map(_type, choices))
    if "enum" in schema:
        return ", ".join(f"`{value}`" for value in schema["enum"] if value != "")
    if "items" in schema:
        return f"array of {_type(schema['items'])}"
    kind = schema.get("format") or schema.get("type", "any")
    return kind if isinstance(kind, str) else " or ".join(kind)


def _text(description: str) -> str:
    return html.escape(" ".join(description.split()), quote=False).replace("|", "&#124;")


def _table(header: tuple[str, ...], rows: Iterable[tuple[str, ...]]) -> str:
    body = list(rows)
    return (
        "\n".join(f"| {' | '.join(row)} |" for row in (header, ("---",) * len(header), *body))
        if body
        else ""
    )
