// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"fmt"

	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/policy"
)

// CrowdedZone describes a zone whose loss would stop the cluster, or returns "" if there is none. zones
// holds the zone of each voter.
func CrowdedZone(zones []string) string {
	zone, voters := policy.CriticalZone(zones)
	if zone == "" {
		return ""
	}
	return fmt.Sprintf("%d of %d voters are in zone %s, whose loss would stop the cluster: run nodes in three zones, each with --zone", voters, len(zones), zone)
}

func votersTogether(s *Snapshot) []condition.Finding {
	zones := []string{s.Placement.Zone}
	for _, m := range s.Members {
		if m.Voter {
			zones = append(zones, m.Last.Zone)
		}
	}
	if text := CrowdedZone(zones); text != "" {
		return []condition.Finding{{Text: text}}
	}
	return nil
}

func neverVoteIgnored(s *Snapshot) []condition.Finding {
	if !s.Placement.NeverVote || !s.IsVoter {
		return nil
	}
	return s.finding("it is a voter, although it runs with --never-vote: restart it without that flag, or remove it and let it join again")
}
