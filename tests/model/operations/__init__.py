# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The operator of the subjects ``graphs`` and ``server``.

The operator restores, undeletes and erases conversations. See README.md.
"""

OPTIONAL = (
    "during",
    "queued",
    "large",
    "race",
    "at_time",
    "crowded",
    "thread_tags",
    "scheduled",
    "memories",
    "outage_hours",
    "keep",
    "careful",
    "slot",
    "user",
)
