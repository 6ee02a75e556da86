# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""An instance of a service with the argument "serve", else its caller. The caller gets its answers
while instances die or freeze.
"""

import os
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import urlopen

from hawserdb import Hawser, Instance


class Search(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"%d" % os.getpid())


def ask(instance: Instance) -> int:
    with urlopen(f"http://{instance.address}") as answer:
        return int(answer.read())


hawser = Hawser()
if "serve" in sys.argv:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Search)
    with hawser.register("search", f"127.0.0.1:{server.server_port}"):
        server.serve_forever()
else:
    search = hawser.service("search", idempotent=True)
    while True:
        print("answer from", search.call(ask))
        time.sleep(0.1)
