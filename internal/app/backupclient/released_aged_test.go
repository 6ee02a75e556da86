// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/compat"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: after a restore of a release's aged cluster, no agent is fenced that was never claimed. An agent
// that has saved under a claim stays fenced, and the restore reports every other fence that it loses.
func TestRestore_FencesOfAgedReleases(t *testing.T) {
	aged.Exempt(t, "a full restore needs a new cluster")
	for _, path := range compat.Files(t, "aged.hawser") {
		var recorded struct {
			Agents []struct {
				Name   string `json:"name"`
				Fenced bool   `json:"fenced"`
			} `json:"agents"`
		}
		noError(t, json.Unmarshal(compat.Read(t, filepath.Join(filepath.Dir(path), "aged-agents.json")), &recorded))
		simtest.Run(t, func(t *testing.T) {
			a := openArchive(t, compat.Read(t, path))
			atArchiveTime(a)
			conn := simtest.Start(t)
			reported := must(Restore(t.Context(), conn, a, RestoreOptions{})).Fences.Unfenced
			for _, was := range recorded.Agents {
				agent := conn.Agent(was.Name)
				isFenced, isReported := must(agent.Owner(t.Context())).Fenced, slices.Contains(reported, agent.ID())
				wasClaimed := was.Fenced || strings.Contains(was.Name, "/unclaimed")
				switch {
				case isFenced && !wasClaimed:
					t.Errorf("%s is fenced, but was never claimed", was.Name)
				case isFenced && isReported:
					t.Errorf("%s is fenced, but reported as unfenced", was.Name)
				case !isFenced && strings.HasSuffix(was.Name, "/claimed"):
					t.Errorf("%s is not fenced, but has saved under a claim", was.Name)
				case !isFenced && was.Fenced && !isReported:
					t.Errorf("%s has lost its fence without a report", was.Name)
				}
			}
		})
	}
}
