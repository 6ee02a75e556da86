// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"time"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

type trendPoint struct {
	Time      time.Time `json:"time" doc:"when the step began"`
	Saves     uint64    `json:"saves" doc:"calls that saved states and were acknowledged"`
	SaveP99   float64   `json:"save_p99_ms" doc:"99 % of these calls took at most so long, at the slowest node"`
	UsedBytes uint64    `json:"used_bytes" doc:"state and log of the node that has most"`
	FreeBytes uint64    `json:"free_bytes" doc:"free disk of the node that has least; 0 if unknown"`
}

type trendAnswer struct {
	Step    int64        `json:"step_ms" doc:"the time that a point covers"`
	Points  []trendPoint `json:"points" doc:"the oldest first; the last step is under way, and steps in which no node ran are missing"`
	Missing []string     `json:"missing" doc:"ids of the nodes that did not answer; the points lack their numbers"`
}

// trend shows saves, their latency and the disks over the last day.
func (s *Server) trend(ctx context.Context, _ *struct{}) (*trendAnswer, error) {
	found, err := ask(ctx, hawserv1.NewClusterClient(s.node).Trend, &hawserv1.TrendRequest{})
	if err != nil {
		return nil, err
	}
	out := &trendAnswer{Step: found.GetStep().AsDuration().Milliseconds(), Points: []trendPoint{}, Missing: append([]string{}, found.GetMissing()...)}
	for _, p := range found.GetPoints() {
		out.Points = append(out.Points, trendPoint{
			Time: time.Unix(p.GetUnixSeconds(), 0).UTC(), Saves: p.GetSaves(), SaveP99: float64(p.GetSaveP99Micros()) / 1000,
			UsedBytes: p.GetUsedBytes(), FreeBytes: p.GetFreeBytes(),
		})
	}
	return out, nil
}
