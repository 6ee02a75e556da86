# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The web backend. It serves the page, forwards questions and signs URLs. No answer passes through it."""

import os
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from hawserdb import Hawser

# The compiled module "hawserdb/browser" of the TypeScript package.
READER = Path(os.environ.get("BROWSER_JS") or Path(__file__).resolve().parent / "../../../typescript/dist/src/browser.js")

chat = Hawser().agent("chats/demo")  # a real application authenticates the user, and selects that user's chat


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/stream-url":
            self.respond("text/plain", chat.sign_stream(ttl=600).url.encode())
        elif self.path == "/browser.js":
            self.respond("text/javascript", READER.read_bytes())
        else:
            self.respond("text/html; charset=utf-8", Path(__file__).with_name("index.html").read_bytes())

    def do_POST(self) -> None:
        chat.send(self.rfile.read(min(int(self.headers["Content-Length"]), 8000)).decode(errors="replace"), create=True)
        self.respond("text/plain", b"")

    def respond(self, content_type: str, body: bytes) -> None:
        self.send_response(200)
        self.send_header("Content-Type", content_type)
        self.send_header("Cache-Control", "no-store")
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    if not READER.is_file():
        sys.exit(f"{READER} is missing; run `npm ci && npx tsc` in sdk/typescript, or set BROWSER_JS to the path of that file")
    server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1]) if sys.argv[1:] else 8000), Handler)
    print(f"Open http://127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()
