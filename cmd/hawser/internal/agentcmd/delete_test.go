// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
)

// Claim: the notice after a purge depends on the backup schedule and the feature level.
func TestArchiveNotice(t *testing.T) {
	for words, status := range map[string]client.Status{
		"still contain the agent; use \"hawser snapshot purge\"": {FeatureLevel: 2},
		"may contain the agent for another 30d6h,":               {FeatureLevel: 1, BackupEvery: 6 * time.Hour, BackupKeep: 30 * 24 * time.Hour},
		"the cluster keeps all":                                  {FeatureLevel: 1, BackupEvery: time.Hour},
	} {
		if got := archiveNotice(status); !strings.Contains(got, words) {
			t.Errorf("%+v: %q lacks %q", status, got, words)
		}
	}
}
