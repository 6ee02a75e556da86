// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/proc/freeport"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: Check finds no problem with a running node or with a stopped node, and changes no file.
func TestCheck_OfANodeThatWorks(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	cfg := c.Config(0)
	cfg.MinFreeDisk = -1 // the disk of the test machine may be full
	if errs := cfg.Check(t.Context()); errs != nil {
		t.Errorf("while it runs: %v", errs)
	}
	c.Stop(0)
	before := tree(t, cfg.DataDir)
	if errs := cfg.Check(t.Context()); errs != nil {
		t.Errorf("when it has stopped: %v", errs)
	}
	if after := tree(t, cfg.DataDir); !maps.Equal(before, after) {
		t.Errorf("the check has changed %v to %v", before, after)
	}
	c.Restart(0)
}

// tree returns the size, mode and time of each file.
func tree(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			files[path] = fmt.Sprint(info.Size(), info.Mode(), info.ModTime())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// Claim: the check finds each mistake before a start, and names its location. Method: introduce one
// mistake at a time into a valid configuration. The check must create no files.
func TestCheck_FindsEachMistake(t *testing.T) {
	ports, err := freeport.Take(4)
	if err != nil {
		t.Fatal(err)
	}
	at := func(i int) string { return fmt.Sprintf("127.0.0.1:%d", ports[i]) }
	dir := t.TempDir()
	write := func(name, text string, mode fs.FileMode) string {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600), os.Chmod(path, mode)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	cert, key, _ := selfSigned(t, dir)
	right := cluster.Config{
		DataDir: filepath.Join(dir, "new", "data"), Name: "n1", BootstrapExpect: 1, MinFreeDisk: -1, TLSCert: cert, TLSKey: key,
		ClientAddr: at(0), PeerAddr: at(1), GossipAddr: at(2), HTTPAddr: at(3),
	}
	if errs := right.Check(t.Context()); errs != nil {
		t.Fatal(errs)
	}
	for _, test := range []struct {
		says    string
		mistake func(*cluster.Config)
	}{
		{"node name", func(c *cluster.Config) { c.Name = "N 1" }},
		{"file is not a directory", func(c *cluster.Config) { c.DataDir = write("file", "", 0o600) }},
		{"not a directory;", func(c *cluster.Config) { c.DataDir = filepath.Join(write("file", "", 0o600), "data") }},
		{"is missing, but the directory contains data of an unknown node: wal", func(c *cluster.Config) { c.DataDir = filepath.Dir(write("lost/wal", "", 0o600)) }},
		{"checksum", func(c *cluster.Config) { c.DataDir = filepath.Dir(write("damaged/node.json", "{}", 0o600)) }},
		{"lower --min-free-disk", func(c *cluster.Config) { c.MinFreeDisk = 1 << 62 }},
		{"no-secret", func(c *cluster.Config) { c.SecretFile = filepath.Join(dir, "no-secret") }},
		{"secret file", func(c *cluster.Config) { c.SecretFile = write("short", "abc", 0o600) }},
		{"no-cert", func(c *cluster.Config) { c.TLSCert = filepath.Join(dir, "no-cert") }},
		{"choose another with --http-addr", func(c *cluster.Config) { c.HTTPAddr = c.PeerAddr }},
		{"choose another with --client-addr", func(c *cluster.Config) { c.ClientAddr = "192.0.2.1:7420" }}, // reserved for documentation, so never a local address
		{"bootstrap-expect: is 2, but there are 1", func(c *cluster.Config) {
			c.BootstrapExpect, c.Join, c.SecretFile = 2, []string{c.PeerAddr}, write("secret", peer.NewSecret()+"\n", 0o600)
		}},
	} {
		c := right
		test.mistake(&c)
		if errs := c.Check(t.Context()); len(errs) != 1 || !strings.Contains(errs[0].Error(), test.says) {
			t.Errorf("want %q, got %d faults: %v", test.says, len(errs), errs)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "new")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the check has made a directory: %v", err)
	}
}

// Claim: the check detects a port that another program uses, and an expired certificate.
func TestCheck_PortsAndTime(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	other := c.Config(0)
	other.DataDir, other.MinFreeDisk = filepath.Join(t.TempDir(), "data"), -1
	told := errors.Join(other.Check(t.Context())...)
	for _, flag := range []string{"--client-addr", "--peer-addr", "--gossip-addr"} {
		if told == nil || !strings.Contains(told.Error(), "stop the process that uses the port, or choose another port with "+flag) {
			t.Errorf("%s: %v", flag, told)
		}
	}
	cert, key, _ := selfSigned(t, t.TempDir())
	secure := cluster.Config{TLSCert: cert, TLSKey: key}
	for after, want := range map[time.Duration]string{-24 * time.Hour: "not valid before", 0: "", 2 * time.Hour: "expired at"} {
		err := secure.CheckCertificate(time.Now().Add(after))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("after %v: %v, want %q", after, err, want)
		}
	}
}

// Claim: the check reports files that the node's user may not access.
func TestCheck_Rights(t *testing.T) {
	if runtime.GOOS == "windows" || os.Geteuid() == 0 {
		t.Skip("root may use every file, and windows has no such modes")
	}
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o500); err != nil { //nolint:gosec // a directory needs the x bit
		t.Fatal(err)
	}
	cfg := cluster.Config{DataDir: filepath.Join(dir, "data"), Name: "n1", BootstrapExpect: 1, MinFreeDisk: -1}
	if told := errors.Join(cfg.Check(t.Context())...); told == nil || !strings.Contains(told.Error(), "permission denied") {
		t.Errorf("a directory that cannot be made: %v", told)
	}
}

// Claim: a certificate that lacks the advertised host causes a warning.
func TestWarnings_CertificateLacksTheHost(t *testing.T) {
	cert, key, _ := selfSigned(t, t.TempDir())
	for host, want := range map[string]bool{"127.0.0.1": false, "192.0.2.1": true} {
		warnings := cluster.Config{TLSCert: cert, TLSKey: key, AdvertiseHost: host}.Warnings(t.Context())
		if got := strings.Contains(strings.Join(warnings, "\n"), "is not valid for --advertise-host"); got != want {
			t.Errorf("%s: the warnings are %q, want one about the certificate: %t", host, warnings, want)
		}
	}
}
