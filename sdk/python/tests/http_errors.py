# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The errors that urllib raises for a service's responses."""

import email.message
import urllib.error


def http_error(status: int, retry_after: str = "") -> Exception:
    headers = email.message.Message()
    headers["retry-after"] = retry_after
    error = urllib.error.HTTPError("http://model", status, "no", headers, None)
    error.close()  # Python warns of an error that is not closed
    return error
