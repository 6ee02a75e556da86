// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/flowcontrol/stall"
	"github.com/hawserdb/hawser/snapshot"
)

// isBootstrapToken reports whether t was created with its cluster. The ID of such a token is the beginning
// of its hash, while all other tokens have random IDs.
func isBootstrapToken(t snapshot.Token) bool { return bytes.HasPrefix(t.SHA256[:], t.ID[:]) }

// compareAccess returns an error if the cluster lacks a token or a rule of the archive.
func (o Options) compareAccess(ctx context.Context, conn Exporter, want snapshot.Access) error {
	if len(want.Tokens)+len(want.Rules) == 0 {
		return nil
	}
	got, now, err := o.readAccess(ctx, conn)
	if err != nil {
		return fmt.Errorf("read the restored tokens back: %w; the restore has not enabled access control; repeat the same command", err)
	}
	if tokens, rules := missingAccess(want, got, now); tokens+rules > 0 {
		return fmt.Errorf("the restored cluster lacks %d tokens and %d rules of the archive, and access control is not enabled", tokens, rules)
	}
	return nil
}

// readAccess returns the cluster's tokens and rules, and its time. It reads the beginning of an export,
// because no other call returns the hashes of tokens.
func (o Options) readAccess(ctx context.Context, conn Exporter) (access snapshot.Access, now time.Time, err error) {
	ctx, timer := o.withStall(ctx)
	defer timer.Stop()
	err = conn.ExportAll(ctx, "", "", func(s client.ExportStart) error {
		now = s.Time
		return nil
	}, func(items [][]byte) error {
		for _, encoded := range items {
			item, err := snapshot.ParseItem(encoded)
			if err != nil {
				return err
			}
			if isAccess, err := access.Add(item); err != nil || !isAccess {
				return cmp.Or(err, errStop)
			}
		}
		return nil
	}, client.WithAccess())
	if err != nil && !errors.Is(err, errStop) {
		return access, now, stall.Wrap(ctx, err)
	}
	return access, now, nil
}

// missingAccess counts the tokens and rules in want that got lacks. A restore skips expired tokens, and
// keeps the cluster's own token with the same secret and its own rule for the same identity and agents.
func missingAccess(want, got snapshot.Access, now time.Time) (tokens, rules int) {
	for _, t := range want.Tokens {
		isExpired := t.Expires != 0 && t.Expires <= now.UnixNano()
		if !isExpired && !slices.ContainsFunc(got.Tokens, func(g snapshot.Token) bool { return g.ID == t.ID || g.SHA256 == t.SHA256 }) {
			tokens++
		}
	}
	for _, r := range want.Rules {
		if !slices.ContainsFunc(got.Rules, func(g snapshot.Rule) bool {
			return g.Identity == r.Identity && g.Namespace == r.Namespace && g.Prefix == r.Prefix
		}) {
			rules++
		}
	}
	return tokens, rules
}
