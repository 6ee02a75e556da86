# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Users, and the handlers that authenticate and authorize them."""
