# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The logger of the server."""

import logging

log = logging.getLogger("hawserdb")
