// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
)

// Claim: the notice after a purge depends on the backup schedule.
func TestArchiveNotice(t *testing.T) {
	for words, status := range map[string]client.Status{
		"still contain the agent; use \"hawser snapshot purge\"": {},
		"which begins within 6h":                                 {BackupEvery: 6 * time.Hour},
	} {
		if got := archiveNotice(status); !strings.Contains(got, words) {
			t.Errorf("%+v: %q lacks %q", status, got, words)
		}
	}
}
