// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

func (s *Server) status(ctx context.Context, _ *struct{}) (*jsonview.Status, error) {
	found, err := s.client.Cluster().Status(ctx)
	out := jsonview.OfStatus(found)
	for i := range out.Conditions {
		c := &out.Conditions[i]
		a := s.cfg.Advice[c.Name]
		c.Follows, c.Do, c.Runbook = a.Follows, a.Do, a.Runbook
	}
	return &out, err
}

type trendPoint struct {
	Time      time.Time `json:"time" doc:"start of the interval"`
	Saves     uint64    `json:"saves" doc:"number of acknowledged save calls"`
	SaveP99   float64   `json:"save_p99_ms" doc:"99th percentile of save latency, on the slowest node"`
	UsedBytes uint64    `json:"used_bytes" doc:"size of state and log, on the node that uses the most"`
	FreeBytes uint64    `json:"free_bytes" doc:"free disk space on the node that has the least; 0 if unknown"`
}

type trendAnswer struct {
	Step    int64        `json:"step_ms" doc:"length of the interval that each point covers"`
	Points  []trendPoint `json:"points" doc:"oldest first; the last interval is incomplete, and intervals in which no node was running are omitted"`
	Missing []string     `json:"missing" doc:"ids of the nodes that did not respond; the points do not include their data"`
}

// trend returns statistics about saves, save latency and disks for the last day.
func (s *Server) trend(ctx context.Context, _ *struct{}) (*trendAnswer, error) {
	found, err := callNode(ctx, hawserv1.NewClusterClient(s.node).Trend, &hawserv1.TrendRequest{})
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

type momentsRequest struct {
	Since     string `query:"since" doc:"start at a time such as 2026-01-31T03:00:00Z, or an age such as 1h"`
	Until     string `query:"until" doc:"end before this time or age"`
	Namespace string `query:"namespace" doc:"only entries about agents in this namespace"`
	Agent     string `query:"agent" doc:"only entries about this agent; a name that ends with a slash matches all agents below it"`
	After     uint64 `query:"after" doc:"the sequence number of the last entry on the previous page"`
	Limit     uint64 `query:"limit" doc:"maximum number of entries, up to 1000; default: 100"`
}

type momentsAnswer struct {
	Moments []jsonview.Moment `json:"moments" doc:"oldest first"`
	More    bool              `json:"more" doc:"whether more entries exist; to get them, pass the last sequence number as after"`
}

// moments lists the cluster's history of automatic events.
func (s *Server) moments(ctx context.Context, in *momentsRequest) (*momentsAnswer, error) {
	q := client.HistoryQuery{After: in.After, Namespace: in.Namespace, Agent: in.Agent}
	var err error
	if q.Since, err = timeOrAge("since", in.Since); err != nil {
		return nil, err
	}
	if q.Before, err = timeOrAge("until", in.Until); err != nil {
		return nil, err
	}
	limit := paged{Limit: in.Limit}.size()
	out := &momentsAnswer{Moments: []jsonview.Moment{}}
	for m, err := range s.client.Cluster().History(ctx, q) {
		if err != nil {
			return nil, err
		}
		if len(out.Moments) == limit {
			out.More = true
			break
		}
		out.Moments = append(out.Moments, jsonview.OfMoment(m))
	}
	return out, nil
}

// timeOrAge parses a time, or an age relative to now. An empty text gives the zero time.
func timeOrAge(name, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if age, err := time.ParseDuration(text); err == nil {
		return time.Now().Add(-age), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return at, invalid(name, "must be a time such as 2026-01-31T08:00:00Z or an age such as 1h")
	}
	return at, nil
}

type limitsAnswer struct {
	Limited []jsonview.Limited `json:"limited"`
}

func (s *Server) limits(ctx context.Context, _ *struct{}) (*limitsAnswer, error) {
	found, err := s.client.Cluster().Limits(ctx)
	return &limitsAnswer{jsonview.All(found, jsonview.OfLimited)}, err
}

type limitsRequest struct {
	space
	Identity *string `query:"identity" doc:"an identity; use instead of namespace"`
}

type setLimitsRequest struct {
	limitsRequest
	Limits jsonview.LimitValues `body:"json"`
}

func (s *Server) setLimits(ctx context.Context, in *setLimitsRequest) (*nothing, error) {
	return nil, s.changeLimits(ctx, in.limitsRequest, hawser.Limits(in.Limits))
}

func (s *Server) removeLimits(ctx context.Context, in *limitsRequest) (*nothing, error) {
	return nil, s.changeLimits(ctx, *in, hawser.Limits{})
}

func (s *Server) changeLimits(ctx context.Context, of limitsRequest, l hawser.Limits) error {
	if of.Identity != nil {
		if *of.Identity == "" {
			return invalid("identity", "is empty: specify an identity, or omit the parameter for the limits of a namespace")
		}
		return s.client.Cluster().LimitIdentity(ctx, *of.Identity, l)
	}
	return s.client.Cluster().LimitNamespace(ctx, of.client.Namespace(), l)
}
