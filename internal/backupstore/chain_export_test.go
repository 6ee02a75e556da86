// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import "os"

// Patch returns the chain's temporary file, which has no name in the temporary directory.
func (c *Chain) Patch() *os.File { return c.patch }

var ExplainFull = explainFull
