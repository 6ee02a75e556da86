# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The encoding of labels as an HTTP header."""

import enum
import itertools
from urllib.parse import quote

from hawserdb._base.version import header_of


class Stage(str, enum.Enum):
    DRAFT = "first-draft"


def test_labels_are_percent_encoded():
    texts = ["", "a.b-c_d~9", "ü", Stage.DRAFT, *(f"a{chr(code)}" for code in range(128))]
    for key, value in itertools.chain(
        itertools.product(texts, ["plain"]), itertools.product(["plain"], texts)
    ):
        expected = f"{quote(key, safe='')}={quote(value, safe='')}"
        assert header_of({key: value}) == {"Hawser-Label": expected}
