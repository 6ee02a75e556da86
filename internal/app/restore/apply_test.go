// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
)

// Claim: the archive label fits the size limit for every agent name.
func TestArchiveLabel(t *testing.T) {
	for _, name := range []string{"a", strings.Repeat("x", hawser.MaxAgentName), strings.Repeat("ü", hawser.MaxAgentName/2)} {
		got := archiveLabel(hawser.Hash{0xab}, hawser.VersionRef{Agent: hawser.AgentID{Namespace: "default", Name: name}, Number: 12})
		if len(got) > hawser.MaxLabelValue || !strings.HasPrefix(got, "ab00000000000000 default/") || strings.ToValidUTF8(got, "") != got {
			t.Errorf("%q", got)
		}
	}
}
