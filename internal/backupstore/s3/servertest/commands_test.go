// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servertest

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/backupstore"
)

// Claim: behind a proxy that drops, cuts and stalls connections, a restore, a drill and a purge give the
// complete result. During an outage they fail, report no damage, and keep the archive.
func TestCommands_BrokenConnections(t *testing.T) { checkCommands(t, serve(t)) }

func TestCommands_BrokenConnectionsMinIO(t *testing.T) { checkCommands(t, serveMinIO(t)) }

func checkCommands(t *testing.T, endpoint string) {
	t.Helper()
	program := filepath.Join(t.TempDir(), "hawser")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-C", "../../../..", "-ldflags=-s -w", "-o", program, "./cmd/hawser").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	// Each stall takes 20 s, so the two locations share them.
	for form, once := range map[string]struct{ drill, restore, purge fault }{"plain": {pass, stall, stallHead}, "encrypted": {stall, stallHead, pass}} {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			l := newLocation(t, program, endpoint, form)
			for _, args := range [][]string{l.restore(), l.drill(), l.verify()} {
				l.checkOutage(args)
			}
			if out := l.runUnreliably(l.drill(), once.drill); !strings.Contains(out, fmt.Sprint(len(l.states), " agents")) {
				t.Errorf("the drill printed %q", out)
			}
			l.checkRestore(once.restore)
			l.checkOutage(l.purge())
			l.runUnreliably(l.purge(), once.purge)
			delete(l.states, purged)
			if files := l.files(); len(files) != 2 {
				t.Errorf("after the purge, the files are %q", files)
			}
			l.checkRestore(pass)
		})
	}
}

const (
	agents, stateSize = 13, 300_000
	purged            = "a03"
)

// location is an archive and an increment behind a proxy.
type location struct {
	t       *testing.T
	program string
	env     []string
	address string
	proxy   *proxy
	// direct reaches the files without the proxy.
	direct backupstore.Place
	// states maps each agent to the state that a restore must return.
	states map[string][]byte
}

func newLocation(t *testing.T, program, endpoint, form string) *location {
	t.Helper()
	l := &location{t: t, program: program, proxy: startProxy(t, endpoint), direct: open(t, "backups/"+form, endpoint), states: map[string][]byte{}}
	l.address = "s3://backups/" + form + "?endpoint=" + l.proxy.url
	home := t.TempDir()
	l.env = []string{"HOME=" + home, "TMPDIR=" + os.TempDir(), "AWS_ACCESS_KEY_ID=" + keyID, "AWS_SECRET_ACCESS_KEY=" + secret}
	if form == "encrypted" {
		key := filepath.Join(home, "key")
		l.run([]string{"secret", "generate", "-f", key})
		l.env = append(l.env, "HAWSER_ENCRYPTION_KEY_FILE="+key)
	}
	source := l.startCluster()
	random := rand.NewChaCha8([32]byte{})
	save := func(name string) {
		l.states[name] = make([]byte, stateSize)
		_, _ = random.Read(l.states[name])
		if _, err := source.Client().Agent(name).Save(t.Context(), l.states[name], client.Overwrite()); err != nil {
			t.Fatal(err)
		}
	}
	backup := []string{"backup", "now", "--incremental", "--backup-to", l.address}
	for i := range agents - 1 {
		save(fmt.Sprintf("a%02d", i))
	}
	l.runUnreliably(backup, pass)
	save("last")
	save(purged)
	l.runUnreliably(backup, pass)
	if key, err := backupstore.KeyOf(t.Context(), l.direct, backupstore.File{Name: l.archive()}); err != nil || (key != "") != (form == "encrypted") {
		t.Fatalf("the archive has the key %q: %v", key, err)
	}
	source.Stop(0)
	l.startCluster()
	return l
}

// startCluster starts an empty cluster, which later commands use.
func (l *location) startCluster() *hawsertest.Cluster {
	c := hawsertest.StartCluster(l.t, 1)
	l.env = append(l.env, "HAWSER_ENDPOINTS="+c.Endpoint(0))
	return c
}

func (l *location) restore() []string { return []string{"snapshot", "restore", l.address} }
func (l *location) drill() []string   { return []string{"backup", "drill", "--backup-to", l.address} }
func (l *location) verify() []string  { return []string{"snapshot", "verify", l.address} }
func (l *location) purge() []string   { return []string{"snapshot", "purge", l.address, purged} }

func (l *location) try(args []string) (string, error) {
	command := exec.CommandContext(l.t.Context(), l.program, args...)
	command.Env = l.env
	out, err := command.CombinedOutput()
	return string(out), err
}

func (l *location) run(args []string) string {
	l.t.Helper()
	out, err := l.try(args)
	if err != nil {
		l.t.Fatalf("%q: %v\n%s", args, err, out)
	}
	return out
}

// files returns the sorted names of the complete files.
func (l *location) files() (names []string) {
	l.t.Helper()
	files, err := l.direct.List(l.t.Context())
	if err != nil {
		l.t.Fatal(err)
	}
	for _, f := range files {
		if f.Unfinished == "" {
			names = append(names, f.Name)
		}
	}
	slices.Sort(names)
	return names
}

func (l *location) archive() string {
	files := l.files()
	return files[slices.IndexFunc(files, func(name string) bool { return strings.HasSuffix(name, ".hawser") })]
}

// isMidArchive reports whether r reads agents in the middle of the archive.
func isMidArchive(r *http.Request) bool {
	var first int
	_, _ = fmt.Sscanf(r.Header.Get("Range"), "bytes=%d", &first)
	return strings.HasSuffix(r.URL.Path, ".hawser") && first > 2*stateSize && first < (agents-3)*stateSize
}

// runUnreliably runs a command that must succeed although three of seven requests break. The first
// request in the middle of the archive gets the fault once.
func (l *location) runUnreliably(args []string, once fault) string {
	l.t.Helper()
	requests, next := 0, once
	l.proxy.follow(func(r *http.Request) (f fault) {
		if next != pass && isMidArchive(r) {
			f, next = next, pass
			return f
		}
		requests++
		if r.Method == http.MethodPost && r.URL.Query().Has("uploadId") { // every commit loses its response
			return lose
		}
		return []fault{pass, drop, pass, cut, pass, lose, pass}[requests%7]
	})
	out := l.run(args)
	counts := l.proxy.follow(nil)
	l.t.Logf("%s %s: requests %v", args[0], args[1], counts)
	if counts[drop] == 0 || counts[cut] == 0 || counts[lose] == 0 || counts[once] == 0 {
		l.t.Errorf("%q did not meet every fault: %v", args, counts)
	}
	return out
}

// checkOutage runs a command while every request in the middle of the archive is dropped.
func (l *location) checkOutage(args []string) {
	l.t.Helper()
	before := l.archive()
	l.proxy.follow(func(r *http.Request) fault {
		if isMidArchive(r) {
			return drop
		}
		return pass
	})
	out, err := l.try(args)
	l.proxy.follow(nil)
	if err == nil || !strings.Contains(out, "the download failed") || regexp.MustCompile(`corrupt|damage|modified`).MatchString(out) {
		l.t.Errorf("%q during an outage: %v\n%s", args, err, out)
	}
	if files := l.files(); len(files) != 2 || l.archive() != before {
		l.t.Fatalf("after %q, the files are %q", args, files)
	}
}

// checkRestore restores the location into a new cluster, and compares every state.
func (l *location) checkRestore(once fault) {
	l.t.Helper()
	c := l.startCluster()
	l.runUnreliably(l.restore(), once)
	for name, want := range l.states {
		if got, err := c.Client().Agent(name).Restore(l.t.Context()); err != nil || !bytes.Equal(got.State, want) {
			l.t.Errorf("agent %s differs: %v", name, err)
		}
	}
	if _, err := c.Client().Agent(purged).Restore(l.t.Context()); l.states[purged] == nil && !errors.Is(err, hawser.ErrNotFound) {
		l.t.Errorf("the purged agent: %v", err)
	}
}
