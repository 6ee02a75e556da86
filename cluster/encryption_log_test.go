// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: after a change of the key, the log advises keeping the previous key for the backups.
func TestEncryption_LogsThatBackupsNeedThePreviousKey(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		var log written
		path := filepath.Join(t.TempDir(), "key")
		newKey(t, path)
		c := simtest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) {
			cfg.EncryptionKeyFile, cfg.Logger = path, slog.New(slog.NewTextHandler(&log, nil))
		}))
		newKey(t, path)
		c.Node(0).Reload()
		c.Eventually("the node logs the change", func() error {
			if !strings.Contains(log.String(), "the encryption key has changed") {
				return errors.New(log.String())
			}
			return nil
		})
		if !strings.Contains(log.String(), "keep the previous key as long as you keep backups") {
			t.Error(log.String())
		}
	})
}
