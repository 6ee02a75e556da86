// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import "errors"

// ErrSlowNode is part of the error of a call that timed out at a node that still answers.
var ErrSlowNode = errors.New("a node answers, but did not finish the call in time")
