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

// reread is how many bytes of an archive a node verifies again per interval, on average: a small
// archive in every interval, a large one in every n-th.
const reread = 256 << 20

// isCurrent reports whether an archive can stand for a new one: it has the cluster's data, the
// node's newest key, and no damage.
func (s *Schedule) isCurrent(ctx context.Context, f backupstore.File) (_ bool, err error) {
	secrets, err := s.cfg.Secrets(ctx)
	if err != nil {
		return false, err
	}
	content, err := s.cfg.To.Open(ctx, f.Name)
	if err != nil {
		return false, ctx.Err() // a new archive is the remedy, and its write tells what is wrong with the place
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
		s.cfg.Logger.Warn("the newest archive is not good, so another one is due", "to", s.cfg.To.String(), "name", f.Name, "error", damage)
	}
	return damage == nil, ctx.Err()
}

// check returns why a file is no good archive of everything. It reads all of it only if thorough is set.
func (s *Schedule) check(ctx context.Context, f backupstore.File, secrets encryption.Secrets, thorough bool) error {
	a, done, err := backupstore.Open(ctx, s.cfg.To, f.Name, secrets)
	switch {
	case err != nil:
		return err
	case !a.Header().Whole():
		err = fmt.Errorf("%s: does not hold all namespaces", f.Name)
	case thorough:
		err = s.verify(ctx, f, a)
	}
	return errors.Join(err, done())
}

// verify verifies an archive, unless the node has done that of late.
func (s *Schedule) verify(ctx context.Context, f backupstore.File, a *snapshot.Archive) error {
	if at, ok := s.verified[f.Name]; ok && time.Since(at)/time.Duration(1+f.Size/reread) < s.cfg.Every {
		return nil
	}
	if err := backupstore.Verify(ctx, a, s.cfg.Rest); err != nil {
		return fmt.Errorf("%s: %w", f.Name, err)
	}
	s.verified[f.Name] = time.Now()
	return nil
}
