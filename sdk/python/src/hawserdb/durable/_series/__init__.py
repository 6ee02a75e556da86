# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Series: runs that recur on a schedule."""
