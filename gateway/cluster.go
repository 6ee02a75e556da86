// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"

	"github.com/hawserdb/hawser/internal/rpc/jsonview"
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
