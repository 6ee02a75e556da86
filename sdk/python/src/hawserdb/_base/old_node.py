# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Recognizes the errors of a node that is too old for a request.

The TypeScript package has the same rule.
"""

import re

UPGRADE = "If the nodes are older than this client, upgrade all nodes before their clients"

# A node rejects an unknown parameter, header or JSON field as invalid, without a reason code.
_UNKNOWN_NAME = re.compile(
    r'(unknown query|has no) parameter "|(not accept the|takes no) header |: unknown field "'
)


def may_need_upgrade(code: str, reason_code: str, detail: str) -> bool:
    """Report whether an error shows that the node lacks a route, a name or a feature level."""
    if code == "invalid":
        return _UNKNOWN_NAME.search(detail) is not None
    return code == "unimplemented" or reason_code == "feature_level"
