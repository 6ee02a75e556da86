// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/hawserdb/hawser"
)

// maxStem keeps file names below the length limit of file systems.
const maxStem = 160

// fileName returns the file name for a version: the encoded agent name, "@" and the number.
// Letters, digits, - and _ are kept, and all other bytes are percent-encoded. A long name is
// truncated and gets a hash. The result has no dot or separator and always contains an @, so no
// archive can produce a name that escapes the directory, is hidden, or refers to a device.
func fileName(ref hawser.VersionRef) string {
	var stem strings.Builder
	for i := range len(ref.Agent.Name) {
		c := ref.Agent.Name[i]
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '-' && i > 0, c == '_':
			stem.WriteByte(c)
		default:
			fmt.Fprintf(&stem, "%%%02X", c)
		}
	}
	name := stem.String()
	if len(name) > maxStem {
		sum := sha256.Sum256([]byte(ref.Agent.Name))
		name = name[:maxStem] + "~" + hex.EncodeToString(sum[:8])
	}
	return fmt.Sprintf("%s@%d", name, ref.Number)
}
