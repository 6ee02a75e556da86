// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/versiontime"
)

// VersionAt returns the last version that was saved at or before a time of the cluster's clock. The
// error matches hawser.ErrNotFound if the agent does not exist or was created later. It matches
// hawser.ErrVersionGone, and names the nearest versions, if that version may have been removed.
func (a *Agent) VersionAt(ctx context.Context, at time.Time, opts ...ReadOption) (hawser.Version, error) {
	return a.versionAt(ctx, versiontime.Moment{Time: at}, opts)
}

// VersionAsOf is like [Agent.VersionAt] for the moment at which a version of another agent was
// saved. It also orders versions that have the same time.
func (a *Agent) VersionAsOf(ctx context.Context, other hawser.Version, opts ...ReadOption) (hawser.Version, error) {
	return a.versionAt(ctx, versiontime.Moment{Time: other.CreatedAt, Revision: other.Revision}, opts)
}

func (a *Agent) versionAt(ctx context.Context, at versiontime.Moment, opts []ReadOption) (hawser.Version, error) {
	info, err := a.Show(ctx, opts...)
	if err != nil {
		return hawser.Version{}, err
	}
	if info.Version == nil {
		return hawser.Version{}, hawser.Errorf(hawser.CodeNotFound, "agent", a.id.String(), "the agent was deleted")
	}
	upTo := func(number uint64) (hawser.Version, error) {
		options := []ListOption{Before(number + 1), Limit(1)}
		for _, opt := range opts {
			options = append(options, opt)
		}
		for v, err := range a.Versions(ctx, options...) {
			return v, err
		}
		return hawser.Version{}, nil
	}
	return versiontime.History{Agent: a.id, Created: info.CreatedAt, Newest: *info.Version, UpTo: upTo}.Find(at)
}
