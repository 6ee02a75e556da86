// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/hawserdb/hawser"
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
//
// A failure to read f is no reason for a new archive, so isCurrent returns the error and the next poll
// tries again. If the failure lasts until backups would soon be overdue, isCurrent returns false,
// because one unreadable file must not stop all backups.
func (s *Schedule) isCurrent(ctx context.Context, f backupstore.File) (bool, error) {
	secrets, err := s.cfg.Secrets(ctx)
	if err != nil {
		return false, err
	}
	isCurrent, err := s.readCurrent(ctx, f, secrets)
	switch {
	case err == nil || ctx.Err() != nil:
		return isCurrent, ctx.Err()
	case errors.Is(err, hawser.ErrCorrupt):
		s.cfg.Logger.Warn("the newest archive failed verification; a new backup is due", "to", s.cfg.To.String(), "name", f.Name, "error", err)
		return false, nil
	case errors.Is(err, hawser.ErrUnimplemented), errors.Is(err, fs.ErrPermission), s.sinceCurrent() >= s.cfg.Every*5/4:
		s.cfg.Logger.Warn("the newest archive cannot be checked; a new backup is due", "to", s.cfg.To.String(), "name", f.Name, "error", err)
		return false, nil
	}
	return false, fmt.Errorf("check whether the newest archive is up to date: %w", err)
}

// sinceCurrent returns the time since the newest archive was last known to contain all data.
func (s *Schedule) sinceCurrent() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.current)
}

// readCurrent is like isCurrent, but returns every error, including damage.
func (s *Schedule) readCurrent(ctx context.Context, f backupstore.File, secrets encryption.Secrets) (_ bool, err error) {
	content, err := s.cfg.To.Open(ctx, f.Name)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, content.Close()) }()
	if has, err := backupstore.HasKey(content, secrets); err != nil || !has {
		return false, err
	}
	a, err := backupstore.Read(content, content.Size(), secrets)
	if err != nil {
		return false, err
	}
	if same, err := s.cfg.Unchanged(ctx, a); err != nil || !same {
		return false, err
	}
	err = s.verify(ctx, f, a)
	return err == nil, err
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
	a.LimitMemory(s.cfg.Reserve)
	if err := backupstore.Verify(ctx, a, s.cfg.Rest); err != nil {
		return fmt.Errorf("%s: %w", f.Name, err)
	}
	s.verified[f.Name] = time.Now()
	return nil
}
