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

// RemoveVersions removes versions for good, hawser.MaxRemoved at most. It removes
// all of them or none. Versions that are gone already are no error, and repeating
// the call is harmless.
//
// The newest version, a pinned one and one in a cut stay: hawser.ErrRefused says
// which it is. Further errors: hawser.ErrNotFound for a number that was never given;
// hawser.ErrOutcomeUnknown when they may or may not be there.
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
