// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/exclusive"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// strayForms are the names that macOS, sync programs and editors derive from a file's stem and extension.
var strayForms = []string{
	"._STEM.EXT", "STEM (conflicted copy 2026-12-01).EXT", "STEM 2.EXT", "STEM (1).EXT", "STEM-LAPTOP.EXT", "STEM.EXT~", "STEM.EXT.bak",
	"STEM.sync-conflict-20261201-101500-ABCDEFG.EXT", ".STEM.EXT.icloud", ".syncthing.STEM.EXT.tmp", "STEM.EXT:Zone.Identifier", ".DS_Store",
}

// addStrays adds files beside each file and directory of a node, and records them in strays.
func addStrays(files disk.FS, dir string, rng *rand.Rand, strays map[string][]byte) error {
	return disk.Walk(files, dir, func(path string, entry fs.DirEntry) error {
		if _, isStray := strays[path]; isStray || path == dir {
			return nil
		}
		content, _ := disk.ReadFile(files, path) // empty for a directory
		ext := filepath.Ext(path)
		names := strings.NewReplacer("STEM", strings.TrimSuffix(entry.Name(), ext), ".EXT", ext)
		for range 3 {
			stray := filepath.Join(filepath.Dir(path), names.Replace(strayForms[rng.IntN(len(strayForms))]))
			strays[stray] = [][]byte{nil, []byte("Mac OS X"), content}[rng.IntN(3)]
			if err := disk.WriteFile(files, stray, strays[stray]); err != nil {
				return err
			}
		}
		return nil
	})
}

// Claim: a node ignores the files of other programs and leaves them unchanged, also when it encrypts
// its directory. Neither these files nor the node's own writes count as replaced files.
func TestOpen_IgnoresStrayFiles(t *testing.T) {
	testutil.Medium(t)
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	key := filepath.Join(t.TempDir(), "key")
	writeSecret(t, key, peer.NewSecret())
	simtest.Run(t, func(t *testing.T) {
		var files disk.FS
		c := simtest.StartCluster(t, 1, simtest.InMemory, func(cfg *cluster.Config) {
			files, cfg.Tuning.BallastBytes = cfg.Tuning.FS, -1
			cfg.Tuning.FS = exclusive.New(files, func() error { return nil }, func(err error) { t.Error(err) })
		})
		states, strays := map[string][]byte{}, map[string][]byte{}
		for round := range 4 {
			name := fmt.Sprint("agent-", round)
			states[name] = noise(1 + rng.IntN(900<<10))
			if _, err := c.Client().Agent(name).Save(t.Context(), states[name]); err != nil {
				t.Fatal(err)
			}
			c.Stop(0)
			if err := addStrays(files, c.Config(0).DataDir, rng, strays); err != nil {
				t.Fatal(err)
			}
			if round == 2 {
				c.Configure(0, func(cfg *cluster.Config) { cfg.EncryptionKeyFile = key })
			}
			c.Restart(0)
		}
		awaitEncrypted(t, c, 0)
		for name, want := range states {
			if got, err := c.Client().Agent(name).Restore(t.Context()); err != nil || !bytes.Equal(got.State, want) {
				t.Errorf("%s has another state: %v", name, err)
			}
		}
		for path, want := range strays {
			if got, err := disk.ReadFile(files, path); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s was changed: %v", path, err)
			}
		}
	})
}
