# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads pages from $MODEL and knows nothing of failures. Its supervisor tells a crash from a hang
and from lack of memory:

    hawser agent run short/recovery --restart on-failure -- python3 main.py
"""

import os
from urllib.request import urlopen

from hawserdb import Hawser

reader = Hawser().agent(os.environ["HAWSER_AGENT"])
pages = reader.load(default=0)
while True:
    with urlopen(os.environ["MODEL"]) as page:
        page.read()
    pages += 1
    reader.save(pages)
    print("page", pages, "by", os.getpid())
