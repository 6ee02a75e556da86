# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The web backend.

It serves the page, forwards messages and approvals, signs URLs, and keeps a worker running.
"""

import argparse
import contextlib
import json
import os
import signal
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from agent import chat

from hawserdb import Hawser, HawserError, Invalid, durable

HERE = Path(__file__).resolve().parent
TYPESCRIPT = HERE / "../../../typescript"
# The module "hawserdb/browser".
READER = Path(os.environ.get("BROWSER_JS") or TYPESCRIPT / "dist/src/browser.js")
CHAT = "chats/demo"  # a real application authenticates the user, and selects that user's chat
MAX_BODY = 16_000  # bytes

hawser = Hawser(os.environ.setdefault("HAWSER_URL", f"file:{Path('chat.hawser').resolve()}"))


def send(text: str, interrupt: bool) -> None:
    """Queue a message.

    A message that interrupts also declines the approvals that were open before it.
    """
    questions = durable.status(CHAT, hawser=hawser).questions if interrupt else {}
    durable.send(CHAT, {"text": text, "interrupt": interrupt}, hawser=hawser)
    for question, choices in questions.items():
        if "no" in choices:
            with contextlib.suppress(Invalid):  # a person has answered in the meantime
                durable.answer(CHAT, "no", question=question, hawser=hawser)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/stream-url":
            self.respond(hawser.agent(f"runs/{CHAT}").sign_stream(ttl=600).url)
        elif self.path == "/browser.js":
            self.respond(READER.read_text("utf-8"), "text/javascript")
        else:
            self.respond((HERE / "index.html").read_text("utf-8"), "text/html")

    def do_POST(self) -> None:
        try:
            size = int(self.headers.get("Content-Length", 0))
            if self.headers.get_content_type() != "application/json" or not 0 < size <= MAX_BODY:
                # Other sites' forms cannot send this type.
                raise ValueError(f"send application/json of at most {MAX_BODY} bytes")
            match self.path, json.loads(self.rfile.read(size)):
                case "/send", {"text": str(text), "interrupt": bool(interrupt)}:
                    send(text.encode(errors="replace").decode(), interrupt)
                case "/answer", {"question": str(question), "answer": "yes" | "no" as answer} if (
                    question
                ):
                    durable.answer(CHAT, answer, question=question, hawser=hawser)
                case _:
                    raise ValueError(
                        "post text and interrupt to /send, or question and answer to /answer"
                    )
        except (ValueError, HawserError) as error:
            self.respond(str(error), status=400 if isinstance(error, ValueError | Invalid) else 503)
        else:
            self.respond("")

    def respond(self, body: str, content_type: str = "text/plain", status: int = 200) -> None:
        self.send_response(status)
        self.send_header("Content-Type", f"{content_type}; charset=utf-8")
        self.send_header("Cache-Control", "no-store")
        self.end_headers()
        self.wfile.write(body.encode())


def keep_worker_running() -> None:
    while True:
        with subprocess.Popen(
            [sys.executable, "-m", "hawserdb.durable", "work", "agent"], cwd=HERE
        ) as worker:
            try:
                print(f"To crash the worker: kill -9 {worker.pid}", flush=True)
                worker.wait()
            finally:
                worker.terminate()
        time.sleep(1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("port", type=int, nargs="?", default=8000)
    parser.add_argument(
        "--no-worker", action="store_true", help="leave the chat to workers that you start"
    )
    options = parser.parse_args()
    if not READER.is_file() and "BROWSER_JS" not in os.environ and TYPESCRIPT.is_dir():
        build = "npm ci --include=dev --prefer-offline --no-audit --no-fund && npm run prepack"
        subprocess.run(build, shell=True, cwd=TYPESCRIPT, stdout=sys.stderr, check=False)
    if not READER.is_file():
        sys.exit(
            f"{READER} is missing; install Node.js, or set BROWSER_JS to the path of that file"
        )
    chat.start(CHAT, hawser=hawser)  # changes nothing if the chat exists
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    server = ThreadingHTTPServer(("127.0.0.1", options.port), Handler)
    (serving := threading.Thread(target=server.serve_forever, daemon=True)).start()
    print(f"Open http://127.0.0.1:{server.server_port}", flush=True)
    with contextlib.suppress(KeyboardInterrupt):
        serving.join() if options.no_worker else keep_worker_running()
    server.shutdown()


if __name__ == "__main__":
    main()
