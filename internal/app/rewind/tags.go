// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package rewind

import (
	"context"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/codec"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/warning"
)

func (c Checker) featureLevel(ctx context.Context) (uint32, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	status, err := c.Client.Cluster().Status(ctx)
	return status.FeatureLevel, err
}

// checkTags reports the tags that the agent loses, or that it keeps although they do not match its state.
func (a *agentCheck) checkTags() error {
	head := a.Live.Version
	if head == nil || a.Version.Number == 0 || slices.Equal(head.Tags, a.Version.Tags) {
		return nil
	}
	level, err := a.level()
	if err != nil {
		return err
	}
	extra := codec.Without(head.Tags, a.Version.Tags)
	switch {
	case level >= thread.LostTagsLevel:
		if len(extra) > 0 {
			a.add(warning.TagsRemoved, warning.RemovedTags(extra)).Tags = extra
		}
	case a.cut != nil || !layout.HasDerivedTags(a.Name): // otherwise the command saves the version's tags itself
		text := fmt.Sprintf("it keeps the tags %q although this version had %q, because the cluster's upgrade is not finished", head.Tags, a.Version.Tags)
		a.add(warning.TagsKept, text).Tags = extra
	}
	return nil
}
