// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

type auditRequest struct {
	Namespace string `query:"namespace" doc:"what concerns this namespace; default: all"`
	Name      string `query:"name" doc:"what concerns this agent or other name; one that ends with a slash: all below it"`
	Version   uint64 `query:"version" doc:"what concerns this version of the agent"`
	Identity  string `query:"identity" doc:"what this identity did"`
	Refused   bool   `query:"refused" doc:"true: only calls that were refused"`
	Since     string `query:"since" doc:"a time such as 2026-01-31T08:00:00Z, or an age such as 1h"`
	After     uint64 `query:"after" doc:"the sequence of the last entry of the page before"`
	Limit     uint64 `query:"limit" doc:"the most entries; default: 100"`
}

type auditAnswer struct {
	Entries []jsonview.AuditEntry `json:"entries" doc:"the oldest first"`
}

// audit lists entries of the audit log.
func (s *Server) audit(ctx context.Context, in *auditRequest) (*auditAnswer, error) {
	q := client.AuditQuery{
		After: in.After, Identity: in.Identity, Namespace: in.Namespace, Agent: in.Name, Version: in.Version, Refused: in.Refused,
	}
	var err error
	if q.Since, err = timeOrAge("since", in.Since); err != nil {
		return nil, err
	}
	limit := paged{Limit: in.Limit}.size()
	out := &auditAnswer{Entries: []jsonview.AuditEntry{}}
	for e, err := range s.client.Cluster().Audit(ctx, q) {
		if err != nil {
			return nil, err
		}
		if out.Entries = append(out.Entries, jsonview.OfAuditEntry(e, codeName)); len(out.Entries) == limit {
			break
		}
	}
	return out, nil
}
