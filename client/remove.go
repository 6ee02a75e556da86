// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"fmt"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// RemoveVersions permanently removes up to hawser.MaxRemoved versions, either all of them or none.
// It ignores versions that are already removed, so it is idempotent.
//
// Errors:
//   - hawser.ErrRefused if a version is the head, is pinned or is in a cut; the message specifies
//     which
//   - hawser.ErrNotFound if a number was never assigned
//   - hawser.ErrOutcomeUnknown if the versions may have been removed
func (a *Agent) RemoveVersions(ctx context.Context, versions ...uint64) error {
	if a.err != nil {
		return a.err
	}
	if len(versions) == 0 || len(versions) > hawser.MaxRemoved {
		return &hawser.Error{
			Code: hawser.CodeInvalid, Op: "remove", Key: a.id.String(), Msg: fmt.Sprintf("names %d versions; name 1 to %d", len(versions), hawser.MaxRemoved),
		}
	}
	for _, number := range versions {
		if err := checkNumber("remove", a.id, number); err != nil {
			return err
		}
	}
	req := &hawserv1.RemoveVersionsRequest{Agent: wire.AgentToProto(a.id), Versions: versions}
	_, err := hawserv1.NewStateClient(a.client.change("remove", a.id.String())).RemoveVersions(ctx, req)
	return err
}
