# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The HTTP parser returns what http.client returns, and rejects malformed or oversized input."""

import http.client
import io
import random
from urllib.parse import quote, urlencode

import pytest

from hawserdb import Invalid
from hawserdb._transport.http import _target
from hawserdb._transport.http1 import MAX_HEAD, Response, message_of, request_head

OK = b"HTTP/1.1 200 OK\r\n"
CHUNKED = OK + b"Transfer-Encoding: chunked\r\n\r\n"


def parse(data, sizes=lambda: 1 << 16, method="GET"):
    response, at = Response(method), 0
    while not response.is_complete:
        piece = data[at : at + sizes()]
        at += len(piece)
        response.feed(piece)
    return response


def parse_with_stdlib(data, method):
    class Socket:
        def makefile(self, _):
            return io.BytesIO(data)

    response = http.client.HTTPResponse(Socket(), method=method)
    response.begin()
    return response.status, response.headers.items(), response.read(), not response.will_close


def generate(rng):
    """Return a valid response, and the method of its request."""
    method, status = rng.choice(["GET", "GET", "HEAD"]), rng.choice([200, 200, 204, 304, 404, 503])
    newline = rng.choice([b"\r\n", b"\r\n", b"\n"])
    body = b"".join(rng.choices([b"x", b"\r\n", b"0\r\n\r\n", b"\xff", OK], k=rng.randrange(20)))
    headers = [
        b"%s: %s"
        % (rng.choice([b"ETag", b"etag", b"X-A"]), rng.choice([b"", b"a: b", b"\xe9\x85e"]))
        for _ in range(3)
    ]
    headers += rng.choice([[], [], [b"Connection: close"], [b"connection: Keep-Alive"]])
    framing = rng.choice(["length", "chunks", "close"])
    if status in (204, 304) or method == "HEAD":
        body, framing = b"", "length"
    if framing == "length":
        headers.append(b"content-LENGTH: %d" % (7 if method == "HEAD" else len(body)))
    elif framing == "chunks":
        headers.append(b"Transfer-Encoding: Chunked")
        size = rng.randint(1, 30)
        chunks = [body[i : i + size] for i in range(0, len(body), size)]
        body = b"".join(
            b"%X%s\r\n%s\r\n" % (len(chunk), rng.choice([b"", b";a=b"]), chunk) for chunk in chunks
        )
        body += b"0\r\n" + rng.choice([b"", b"Trailer: x\r\n"]) + b"\r\n"
    rng.shuffle(headers)
    first = b"HTTP/1.%d %d%s" % (rng.choice([0, 1, 1]), status, rng.choice([b"", b" Some Reason"]))
    return rng.choice([b"", b"HTTP/1.1 100 Continue\r\n\r\n"]) + newline.join(
        [first, *headers, b"", body]
    ), method


def test_agrees_with_the_standard_library_for_any_split():
    rng = random.Random(1)
    for _ in range(1000):
        data, method = generate(rng)
        got = parse(data, lambda: rng.choice([1, 2, 7, 1000]), method)
        parsed = (
            got.status,
            message_of(got.lines).items(),
            got.take(),
            got.keeps_alive,
        )
        assert parsed == parse_with_stdlib(data, method), data
        assert got.fields == {
            name.lower(): message_of(got.lines)[name] for name in message_of(got.lines)
        }


def test_damaged_input_gives_the_same_outcome_for_any_split():
    def outcome(data, size, method):
        try:
            response = parse(data, lambda: size, method)
        except http.client.HTTPException:
            return None
        return response.status, response.lines, response.take()

    rng, rejected = random.Random(2), 0
    for _ in range(2000):
        valid, method = generate(rng)
        at = rng.randrange(len(valid))
        insert = rng.choice(
            [b"", b"\n", b"\r\n", b" ", b":", b"-", b"9" * 30, b"\xb2", rng.randbytes(2)]
        )
        data = valid[:at] + insert + valid[at + rng.choice([0, 1, 3, len(valid)]) :]
        whole = outcome(data, len(data) + 1, method)
        assert whole == outcome(data, rng.randint(1, 9), method), data
        rejected += whole is None
    assert 200 < rejected < 1800


MALFORMED = {
    "no response": b"",
    "short body": OK + b"Content-Length: 3\r\n\r\nab",
    "two lengths": OK + b"Content-Length: 1\r\nContent-Length: 2\r\n\r\nab",
    "negative length": OK + b"Content-Length: -1\r\n\r\n",
    "unknown encoding": OK + b"Transfer-Encoding: gzip\r\n\r\n",
    "no last chunk": CHUNKED + b"1\r\na\r\n",
    "long chunk": CHUNKED + b"1\r\nab\r\n0\r\n\r\n",
    "negative chunk": CHUNKED + b"-1\r\n\r\n0\r\n\r\n",
    "many headers": OK + b"A: b\r\n" * 1000 + b"\r\n",
}


@pytest.mark.parametrize("name", MALFORMED)
def test_rejects(name):
    with pytest.raises(http.client.HTTPException):
        parse(MALFORMED[name])


@pytest.mark.parametrize(
    ("start", "repeated"),
    [
        (OK, b"a"),
        (b"", b"HTTP/1.1 100 Continue\r\n\r\n"),
        (CHUNKED, b"0"),
        (CHUNKED + b"0\r\n", b"A: b\r\n"),
    ],
    ids=["header", "interim responses", "chunk size", "trailers"],
)
def test_stops_reading_endless_framing(start, repeated):
    with pytest.raises(http.client.HTTPException, match=r"exceed|too long"):
        Response("GET").feed(start + repeated * (MAX_HEAD // len(repeated) + 1))


def test_does_not_reuse_a_connection_with_extra_bytes():
    data = OK + b"Content-Length: 1\r\n\r\na"
    assert (parse(data).keeps_alive, parse(data + b"b").keeps_alive) == (True, False)


def test_formats_requests():
    assert request_head("PUT", "/v1/a", "[::1]:7480", {"A": 1, "accept-encoding": b"x"}, None) == (
        b"PUT /v1/a HTTP/1.1\r\nHost: [::1]:7480\r\nContent-Length: 0\r\nA: 1\r\naccept-encoding: "
        b"x\r\n\r\n"
    )
    for method, headers in [
        ("GET /", {}),
        ("GET", {"A": "secret\r\nB: c"}),
        ("GET", {"A": "secret\n"}),
        ("GET", {"A:": ""}),
    ]:
        with pytest.raises(ValueError, match="invalid") as error:
            request_head(method, "/", "host", headers, None)
        assert "secret" not in str(error.value)


def test_escapes_targets_as_urllib_does():
    rng = random.Random(3)

    def text():
        return "".join(rng.choices("aZ0_.~-/ &=+%?#\né", k=rng.randrange(4)))

    for _ in range(1000):
        path, query = (
            text(),
            {
                text(): rng.choice([text(), -1, 0.5, True, None, [], [text(), 1], b"\xff"])
                for _ in range(3)
            },
        )
        assert _target(path, query) == f"/v1/{quote(path)}?{urlencode(query, doseq=True)}"


@pytest.mark.parametrize("text", ["\xe9", "\u65e5\u672c", "{0} }"])
def test_a_node_receives_any_text_in_a_header(agent, monkeypatch, text):
    monkeypatch.setenv("HAWSER_INSTANCE", text)
    version = agent.save(1, schema=text)
    assert (version.schema, version.instance, agent.load()) == (text, text, 1)


@pytest.mark.parametrize("text", ["a\0", "a\n", "\x7f", "\ud800"])
def test_an_invalid_value_is_rejected_without_revealing_the_token(text):
    with pytest.raises(Invalid, match="'Hawser-Schema'") as error:
        request_head("PUT", "/", "host", {"Authorization": "secret", "Hawser-Schema": text}, 0)
    assert "secret" not in repr(error.value)


@pytest.mark.parametrize("text", ["\xe9", "\u65e5\u672c", "\xc3\xa9"])
def test_a_header_is_encoded_once(text):
    for value in text.encode(), text:
        assert request_head("GET", "/", "host", {"A": value}, None).endswith(
            f"A: {text}\r\n\r\n".encode()
        )
