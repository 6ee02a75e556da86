// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

// reverifyBytes is the average number of archive bytes that a node verifies again per backup
// interval. The node verifies a small archive in every interval, and a larger archive
// proportionally less often.
const reverifyBytes = 256 << 20

// isCurrent reports whether f makes a new archive unnecessary: f contains the cluster's current
// data, uses the node's newest key, and is undamaged.
func (s *Schedule) isCurrent(ctx context.Context, f backupstore.File) (_ bool, err error) {
	secrets, err := s.cfg.Secrets(ctx)
	if err != nil {
		return false, err
	}
	content, err := s.cfg.To.Open(ctx, f.Name)
	if err != nil {
		return false, ctx.Err() // write a new archive; that write reports any problem with the location
	}
	defer func() { err = errors.Join(err, content.Close()) }()
	if !backupstore.HasKey(content, secrets) {
		return false, nil
	}
	a, damage := backupstore.Read(content, content.Size(), secrets)
	if damage == nil {
		if same, err := s.cfg.Unchanged(ctx, a); err != nil || !same {
			return false, err
		}
		damage = s.verify(ctx, f, a)
	}
	if damage != nil && ctx.Err() == nil {
		s.cfg.Logger.Warn("the newest archive failed verification; a new backup is due", "to", s.cfg.To.String(), "name", f.Name, "error", damage)
	}
	return damage == nil, ctx.Err()
}

// check returns an error unless f is a valid archive of all namespaces. It reads the whole file
// only if thorough is set.
func (s *Schedule) check(ctx context.Context, f backupstore.File, secrets encryption.Secrets, thorough bool) error {
	a, done, err := backupstore.Open(ctx, s.cfg.To, f.Name, secrets)
	switch {
	case err != nil:
		return err
	case !a.Header().Whole():
		err = fmt.Errorf("%s: does not contain all namespaces", f.Name)
	case thorough:
		err = s.verify(ctx, f, a)
	}
	return errors.Join(err, done())
}

// verify verifies an archive, unless this node has verified it recently.
func (s *Schedule) verify(ctx context.Context, f backupstore.File, a *snapshot.Archive) error {
	if at, ok := s.verified[f.Name]; ok && time.Since(at)/time.Duration(1+f.Size/reverifyBytes) < s.cfg.Every {
		return nil
	}
	if err := backupstore.Verify(ctx, a, s.cfg.Rest); err != nil {
		return fmt.Errorf("%s: %w", f.Name, err)
	}
	s.verified[f.Name] = time.Now()
	return nil
}
