# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks the package against tests/errors/cases.json, with the errors of real clients."""

import asyncio
import json
import pathlib
import ssl
import subprocess
import time
import urllib.error
import urllib.request

import anthropic
import httpx
import httpx2
import openai
import pytest
import requests
from google import genai

from hawserdb import CallPolicy
from hawserdb._base.transient import is_transient, retry_after
from hawserdb._tasks.calls import is_permanent

MOCK = pathlib.Path(__file__).parents[4] / "tests" / "errors" / "mock.js"
QUESTION = {"model": "m", "max_tokens": 9, "messages": [{"role": "user", "content": "Hello"}]}
# The mock speaks plain HTTP, and loading certificates is slow.
SSL_CONTEXT = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


@pytest.fixture(scope="module")
def cases():
    with subprocess.Popen(["node", MOCK], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as mock:
        yield json.loads(mock.stdout.readline())


@pytest.fixture(autouse=True)
def in_tokyo():
    """A date without a zone must not be read as local time."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "JST-9")
        time.tzset()
        yield
    time.tzset()


def settings(case):
    return {
        "http1": not case["http2"],
        "http2": case["http2"],
        "trust_env": False,
        "timeout": 120,
        "verify": SSL_CONTEXT,
    }


def with_openai(case):
    with openai.OpenAI(
        base_url=case["url"],
        api_key="none",
        max_retries=0,
        http_client=httpx2.Client(**settings(case)),
    ) as client:
        list(client.chat.completions.create(**QUESTION, stream=case["stream"]))


def with_async_openai(case):
    async def ask():
        http = httpx2.AsyncClient(**settings(case))
        async with openai.AsyncOpenAI(
            base_url=case["url"], api_key="none", max_retries=0, http_client=http
        ) as client:
            async for _ in await client.chat.completions.create(**QUESTION, stream=case["stream"]):
                pass

    asyncio.run(ask())


def with_anthropic(case):
    http = httpx2.Client(**settings(case))
    with anthropic.Anthropic(
        base_url=case["url"], api_key="none", max_retries=0, http_client=http
    ) as client:
        list(client.messages.create(**QUESTION, stream=case["stream"]))


def with_google(case):
    options = {"base_url": case["url"], "httpx_client": httpx.Client(**settings(case))}
    options |= {
        key: {"verify": SSL_CONTEXT, "ssl": SSL_CONTEXT}
        for key in ("client_args", "async_client_args")
    }
    with (
        options["httpx_client"],
        genai.Client(api_key="none", vertexai=False, http_options=options) as client,
    ):
        ask = (
            client.models.generate_content_stream
            if case["stream"]
            else client.models.generate_content
        )
        list(ask(model="m", contents="Hello"))


def with_httpx(case):
    with httpx.Client(**settings(case)) as client, client.stream("POST", case["url"]) as response:
        response.raise_for_status().read()


def with_requests(case):
    with requests.post(case["url"], stream=case["stream"], timeout=120) as response:
        response.raise_for_status()
        list(response.iter_lines())


def with_urllib(case):
    try:
        with urllib.request.urlopen(case["url"], b"", 120) as response:
            response.read()
    except urllib.error.HTTPError as error:
        error.close()
        raise


@pytest.mark.parametrize(
    ("call", "api", "has_http2"),
    [
        (with_openai, "openai", True),
        (with_async_openai, "openai", True),
        (with_anthropic, "anthropic", True),
        (with_google, "google", True),
        (with_httpx, "http", True),
        (with_requests, "http", False),
        (with_urllib, "http", False),
    ],
)
def test_agrees_with_the_table(cases, call, api, has_http2):
    accepted = [case for case in cases if case["api"] == api and (has_http2 or not case["http2"])]
    assert accepted
    wrong = []
    for case in accepted:
        with pytest.raises(Exception) as failed:  # noqa: PT011
            call(case)
        wrapped = RuntimeError("the step failed")
        wrapped.__cause__ = failed.value
        for error in (failed.value, wrapped):
            is_retried = not is_permanent(error)
            got = (
                is_transient(error),
                is_retried,
                is_retried and CallPolicy("model")._may_repeat(error),
            )
            want = (case["transient"], case["transient"], case["notExecuted"])
            if got != want or not case["minWait"] <= retry_after(error) <= case["maxWait"]:
                wrong.append(
                    f"{case['name']}: got {got} and {retry_after(error)} s, "
                    f"want {want} and {case['maxWait']} s: {error!r}"
                )
    assert not wrong, "\n".join(wrong)
