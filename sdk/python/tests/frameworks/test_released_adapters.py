# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

import released


def test_programs_for_released_adapters_still_work():
    assert released.missing("python-frameworks.txt") == []
