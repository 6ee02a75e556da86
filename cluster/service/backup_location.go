// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// BackupLocation implements hawserv1.ClusterServer. It is never forwarded.
func (s *Service) BackupLocation(ctx context.Context, _ *hawserv1.BackupLocationRequest) (*hawserv1.BackupLocationResponse, error) {
	b, err := s.open()
	if err != nil {
		return nil, err
	}
	resp, err := b.BackupLocation(ctx)
	if err != nil {
		return nil, err
	}
	resp.Header = b.nodeHeader()
	return resp, nil
}
