// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/snapshot"
)

// compareAccess returns an error if the cluster lacks a token or a rule of the archive.
func (o Options) compareAccess(ctx context.Context, conn *client.Client, want snapshot.Access, now time.Time) error {
	if len(want.Tokens)+len(want.Rules) == 0 {
		return nil
	}
	ctx, timer := o.withStall(ctx)
	defer timer.Stop()
	got, err := conn.Access().Show(ctx, "")
	if err != nil {
		return fmt.Errorf("read the restored tokens back: %w; the restore has not enabled access control; repeat the same command", err)
	}
	if tokens, rules := missingAccess(want, got, now); tokens+rules > 0 {
		return fmt.Errorf("the restored cluster lacks %d tokens and %d rules of the archive, and access control is not enabled", tokens, rules)
	}
	return nil
}

// missingAccess counts the tokens and rules in want that got lacks. A restore skips expired tokens, and
// keeps the cluster's own rule for the same identity and agents.
func missingAccess(want snapshot.Access, got client.AccessState, now time.Time) (tokens, rules int) {
	for _, t := range want.Tokens {
		isExpiring := t.Expires != 0 && t.Expires <= now.Add(time.Minute).UnixNano()
		if !isExpiring && !slices.ContainsFunc(got.Tokens, func(g client.AccessToken) bool { return g.ID == hex.EncodeToString(t.ID[:]) }) {
			tokens++
		}
	}
	for _, r := range want.Rules {
		if !slices.ContainsFunc(got.Rules, func(g client.AccessRule) bool {
			return g.Identity == r.Identity && g.Namespace == r.Namespace && g.Prefix == r.Prefix
		}) {
			rules++
		}
	}
	return tokens, rules
}
