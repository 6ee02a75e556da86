# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Where and to whom the server serves its page. sdk/python/page tests the page in Chromium."""

import asyncio
import re

import httpx
import pytest
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.middleware.gzip import GZipMiddleware
from starlette.responses import PlainTextResponse
from starlette.routing import Host, Mount, Route

from hawserdb.langgraph.server._api.try_page import TryPage, page_address

PASSED = PlainTextResponse("passed on")
TITLE = "<title>Try a graph</title>"


def request(
    address, own_app=None, *, method="GET", peer="127.0.0.1", is_public=False, app=PASSED, **headers
):
    async def send():
        transport = httpx.ASGITransport(TryPage(app, own_app, is_public), client=(peer, 1))
        async with httpx.AsyncClient(transport=transport, base_url="http://localhost") as client:
            return await client.request(method, address, headers=headers)

    return asyncio.run(send())


@pytest.mark.parametrize("address", ["/try", "/ok?try"])
def test_the_package_has_every_file_that_the_page_names(address):
    page = request(address)
    assert "default-src 'none'" in page.headers["content-security-policy"]
    links = set(re.findall(r'(?:src|href)="([^"]*)"', page.text))
    assert len(links) == 4
    for link in links:
        assert link.startswith("?try=")
        file = request(page.url.join(link))
        assert file.status_code == 200
        assert file.text not in (page.text, "passed on")


def test_other_files_and_requests_are_not_served():
    assert request("/try?try=../_app.py").status_code == 404
    assert request("/ok").text == "passed on"
    assert request("/try/more").text == "passed on"
    assert request("/try", method="POST").text == "passed on"


@pytest.mark.parametrize(
    "options",
    [
        {"routes": [Route("/try", PASSED)]},
        {"routes": [Route("/try/", PASSED)]},
        {"routes": [Route("/{name}", PASSED)]},
        {"routes": [Route("/{rest:path}", PASSED)]},
        {"routes": [Mount("/try", PASSED)]},
        {"routes": [Mount("/", PASSED)]},
        {"routes": [Host("localhost", PASSED)]},
        {"middleware": [Middleware(GZipMiddleware)]},
    ],
)
def test_the_page_moves_if_the_project_may_answer_at_its_path(options):
    own_app = Starlette(**options)
    assert request("/try", own_app).text == "passed on"
    assert TITLE in request(page_address(own_app), own_app).text


def test_the_page_stays_beside_other_routes_until_the_project_adds_its_path():
    own_app = Starlette(routes=[Route("/hello", PASSED)])
    assert page_address(own_app) == "/try"
    assert TITLE in request("/try", own_app).text
    own_app.routes.append(Route("/try", PASSED))
    assert request("/try", own_app).text == "passed on"


@pytest.mark.parametrize("address", ["/try", "/ok?try=page.js"])
@pytest.mark.parametrize("origin", [{"peer": "192.0.2.1"}, {"host": "chat.example.com"}])
def test_another_machine_needs_the_flag(address, origin):
    refused = request(address, **origin)
    assert refused.status_code == 403
    assert "--public-page" in refused.text
    assert request(address, is_public=True, **origin).status_code == 200


@pytest.mark.parametrize("status", [401, 404])
def test_the_root_leads_to_the_page_unless_the_project_serves_it(status):
    refusal = PlainTextResponse("refused", status)
    with_middleware = Starlette(middleware=[Middleware(GZipMiddleware)])
    assert request("/", app=refusal).headers["location"] == "./try"
    assert request("/", with_middleware, app=refusal).headers["location"] == "./ok?try"
    assert request("/", with_middleware).text == "passed on"
    for route in (Route("/", refusal), Mount("/", refusal)):
        assert request("/", Starlette(routes=[route]), app=refusal).text == "refused"
    assert request("/", app=refusal, peer="192.0.2.1").text == "refused"
    assert request("/", app=refusal, method="POST").text == "refused"
