// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// replacedKeyDelay is the number of turns by which a node with a replaced key lets other nodes write
// first. It still writes if they fail, because a backup with an old key is better than none.
const replacedKeyDelay = 3

// maxKeyDoubts is the number of polls in a row that fail because the key of an archive cannot be read.
// Later polls rely on the other archives, because one unreadable file must not stop all backups.
const maxKeyDoubts = 2

// KeyChanged makes the schedule compare the node's key with the location's key without waiting for the
// next archive. It does nothing for a nil Schedule.
func (s *Schedule) KeyChanged() {
	if s != nil {
		s.isKeyStale.Store(true)
		signal(s.wake)
	}
}

// refreshKey compares the node's key with the location's key if either may have changed. It avoids
// reading the node's key otherwise, because that may run a command.
func (s *Schedule) refreshKey(ctx context.Context, l listing) error {
	if !s.isKeyStale.Swap(false) && s.key.Err() == nil && s.key.Doubt == nil && s.key.Archive.Name == l.newest().Name {
		return nil
	}
	secrets, err := s.cfg.Secrets(ctx)
	if err == nil {
		err = s.checkKey(ctx, l, secrets)
	}
	if err != nil {
		s.isKeyStale.Store(true)
	}
	return err
}

// checkKey compares the node's key with the location's key, and records the result. A new key makes an
// archive due. A replaced key does not, or nodes with different keys would replace each other's
// archives without end.
func (s *Schedule) checkKey(ctx context.Context, l listing, secrets encryption.Secrets) error {
	c := backupstore.CheckKey(ctx, s.cfg.To, l.all, s.cfg.Cluster(), l.now, secrets)
	if c.Doubt == nil {
		s.keyDoubts = 0
	} else if s.keyDoubts++; s.keyDoubts <= maxKeyDoubts || ctx.Err() != nil {
		return c.Doubt
	}
	s.key = c
	text := ""
	if c.Match == backupstore.KeyMissing || c.Match == backupstore.KeyReplaced {
		text = fmt.Sprintf("this node lacks the key of the backups in %s: %v", s.cfg.To, c.Err())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if text != "" && s.status.WrongKey == "" {
		s.cfg.Logger.Warn("the backups use another key than this node; give all nodes the same key for backups", "to", s.cfg.To.String(), "key", c.Own, "backup_key", c.Key)
	}
	s.status.WrongKey = text
	return nil
}

// noticeKey is called by the writer of increments if the chain that ends at tip has another key than
// the node. It returns an error if the node cannot continue that chain and will not replace it.
func (s *Schedule) noticeKey(tip backupstore.Tip, secrets encryption.Secrets) error {
	if noticed := tip.Base.Name + " " + secrets.IDs(); noticed != s.increments.noticedKey {
		s.increments.noticedKey = noticed
		s.KeyChanged()
		return nil
	}
	if text := s.Status().WrongKey; text != "" && tip.Unreadable != nil {
		return errors.New(text)
	}
	return nil
}
