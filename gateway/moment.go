// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

type momentsRequest struct {
	Since     string `query:"since" doc:"begin at a time such as 2026-01-31T03:00:00Z, or an age such as 1h ago"`
	Until     string `query:"until" doc:"end before such a time"`
	Namespace string `query:"namespace" doc:"only what concerns agents of this namespace"`
	Agent     string `query:"agent" doc:"only what concerns this agent; a name that ends with a slash: all below it"`
	After     uint64 `query:"after" doc:"the sequence of the last moment of the page before"`
	Limit     uint64 `query:"limit" doc:"the most moments, up to 1000; default: 100"`
}

type momentsAnswer struct {
	Moments []jsonview.Moment `json:"moments" doc:"the oldest first"`
	More    bool              `json:"more" doc:"whether there are others: ask for those after the last sequence"`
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
		return at, invalid(name, "is neither a time such as 2026-01-31T08:00:00Z nor an age such as 1h")
	}
	return at, nil
}
