// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// planted is the text that the tests search for on disk. It is used as an agent's name and inside
// that agent's states.
const planted = "nobody-may-read-this-on-a-disk"

// plaintextFiles returns the files below dir that hold the planted text.
func plaintextFiles(t *testing.T, dir string) (found []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil || entry.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil // a running node may remove a file during the walk
		}
		if bytes.Contains(b, []byte(planted)) {
			found = append(found, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// awaitEncrypted waits until all files of node i are encrypted with its newest key.
func awaitEncrypted(t *testing.T, c *hawsertest.Cluster, i int) {
	t.Helper()
	c.Eventually(fmt.Sprintf("the files of node %d are encrypted", i+1), func() error {
		if !cluster.IsEncrypted(c.Node(i)) {
			return errors.New("some are not")
		}
		return nil
	})
	if found := plaintextFiles(t, c.Config(i).DataDir); len(found) > 0 {
		t.Errorf("node %d has files in clear: %v", i+1, found)
	}
}

// Claim: encryption can be enabled node by node, as in a rolling restart, while clients save.
// Afterwards no file of a node holds a name or a state in plain text. The key can change while
// nodes run, and a node that lost its disk fetches the state from nodes with other keys. No save is
// lost.
func TestEncryption_SwitchedOnAndChangedInUse(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		secret := c.Client().Agent(planted)
		for range 20 {
			if _, err := secret.Save(t.Context(), bytes.Repeat([]byte(planted), 100)); err != nil {
				t.Fatal(err)
			}
		}
		large := append([]byte(planted), noise(300<<10)...) // the state is large enough to be stored in a blob file
		if _, err := c.Client().Agent("large").Save(t.Context(), large); err != nil {
			t.Fatal(err)
		}
		stop := writer(t, c.Client(), "steady")
		for i := range 3 {
			if len(plaintextFiles(t, c.Config(i).DataDir)) == 0 {
				t.Fatal("a plain node does not hold the planted text: the test shows nothing")
			}
			c.Stop(i)
			c.Configure(i, func(cfg *cluster.Config) {
				cfg.EncryptionKeyFile = cfg.DataDir + ".key"
				writeSecret(t, cfg.EncryptionKeyFile, peer.NewSecret())
			})
			c.Restart(i)
		}
		for i := range 3 {
			awaitEncrypted(t, c, i)
		}
		next := peer.NewSecret()
		writeSecret(t, c.Config(0).EncryptionKeyFile, next)
		was := cluster.EncryptionKeyID(c.Node(0))
		c.Node(0).Reload()
		c.Eventually("the node takes the next key", func() error {
			if cluster.EncryptionKeyID(c.Node(0)) == was {
				return errors.New("it has the one before")
			}
			return nil
		})
		awaitEncrypted(t, c, 0)
		c.Kill(1)
		c.Wipe(1)
		c.Restart(1)
		awaitEncrypted(t, c, 1)
		c.Kill(0)
		c.Restart(0)
		n := stop()
		for i := range 3 {
			checkVersions(t, c, i, "steady", n)
			if cp, err := dial(t, c.Endpoint(i)).Agent("large").Restore(t.Context(), client.Stale()); err != nil || !bytes.Equal(cp.State, large) {
				t.Errorf("node %d has another large state: %v", i+1, err)
			}
		}
	})
}

// Claim: a node with a missing or wrong encryption key refuses to start, and its error names the
// key that it needs. The configuration check reports the same error. The data directory is not
// modified.
func TestEncryption_NeedsItsKey(t *testing.T) {
	t.Parallel()
	right, wrong := filepath.Join(t.TempDir(), "right"), filepath.Join(t.TempDir(), "wrong")
	writeSecret(t, right, peer.NewSecret())
	writeSecret(t, wrong, peer.NewSecret())
	c := hawsertest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) { cfg.EncryptionKeyFile = right }))
	if _, err := c.Client().Agent(planted).Save(t.Context(), []byte(planted)); err != nil {
		t.Fatal(err)
	}
	id := cluster.EncryptionKeyID(c.Node(0))
	c.Stop(0)
	if found := plaintextFiles(t, c.Config(0).DataDir); len(found) > 0 {
		t.Errorf("files in clear: %v", found)
	}
	for _, key := range []string{"", wrong} {
		cfg := c.Config(0)
		cfg.EncryptionKeyFile = key
		_, err := cluster.Open(t.Context(), cfg)
		if stopped, ok := errors.AsType[*halt.Error](err); !ok || stopped.Reason != halt.Directory || !strings.Contains(err.Error(), id) {
			t.Fatalf("key %q: error %v, want one that names key %s", key, err, id)
		}
		if errs := errors.Join(cfg.Check(t.Context())...); errs == nil || !strings.Contains(errs.Error(), id) {
			t.Errorf("key %q: the check finds %v", key, errs)
		}
	}
	c.Restart(0)
	if cp, err := c.Client().Agent(planted).Restore(t.Context()); err != nil || string(cp.State) != planted {
		t.Fatalf("%v", err)
	}
}
