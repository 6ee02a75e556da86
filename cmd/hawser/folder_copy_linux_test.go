// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// newBackedUpFolder returns a new folder that writes archives and increments to the directory backups.
func newBackedUpFolder(t *testing.T, backups string) *testFolder {
	t.Helper()
	f := newTestFolder(t, "agents.hawser")
	cmdtest.NoError(t, os.Mkdir(f.path, 0o700))
	cmdtest.NoError(t, os.WriteFile(filepath.Join(f.path, "backup.yaml"), []byte("backup-to: "+backups+"\nbackup-incremental-every: 1h\n"), 0o600))
	return f
}

// stop stops the folder's node, which then writes its last backup.
func (f *testFolder) stop() {
	f.t.Helper()
	pid := f.attach().PID
	cmdtest.NoError(f.t, syscall.Kill(pid, syscall.SIGTERM))
	awaitFolderExit(f.t, pid)
}

// saveAndStop saves a state of the agent ada, and stops the node. It returns the folder's cluster ID.
func (f *testFolder) saveAndStop(state string) string {
	f.t.Helper()
	f.hawser(state, "state", "save", "ada")
	id := cmdtest.Decode[cmdtest.Status](f.t, f.hawser("", "cluster", "status", "-o", "json")).ClusterID
	f.stop()
	return id
}

// Claim: each kind of copy has its own backups. A reader of the location refuses to choose, and finds the
// last state of each folder under its cluster ID.
func TestFolder_CopyBeginsItsOwnBackups(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	for name, test := range map[string]struct {
		// before and after run around the original's last save. The copy is then at $B, or at $A if isInPlace is set.
		before, after string
		isInPlace     bool
	}{
		"copied":                {after: `cp -a "$A" "$B"`},
		"moved":                 {after: `mv "$A" "$B"`},
		"older copy put back":   {before: `cp -a "$A" "$B"`, after: `rm -r "$A"; mv "$B" "$A"`, isInPlace: true},
		"without location file": {before: `rm "$A/location"; cp -a "$A" "$B"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			backups := t.TempDir()
			original, copied := newBackedUpFolder(t, backups), newTestFolder(t, "copy.hawser")
			env := []string{"A=" + original.path, "B=" + copied.path}
			originalID := original.saveAndStop("real 1")
			shellIn(t, "", env, test.before)
			if id := original.saveAndStop("real 2"); id != originalID {
				t.Errorf("the original's cluster has changed from %s to %s", originalID, id)
			}
			shellIn(t, "", env, test.after)
			if test.isInPlace {
				copied = original
			}
			copyID := copied.saveAndStop("experiment 1")
			if id := copied.saveAndStop("experiment 2"); id != copyID {
				t.Errorf("the copy's cluster has changed from %s to %s", copyID, id)
			}

			got := cmdtest.Execute(t, original.bin, "", nil, "snapshot", "state", "get", backups, "ada")
			if got.Code == 0 || !strings.Contains(got.Stderr, "--from-cluster") {
				t.Errorf("without a cluster: got %+v, want a refusal", got)
			}
			for id, want := range map[string]string{originalID: "real 2", copyID: "experiment 2"} {
				if got := original.hawser("", "snapshot", "state", "get", backups, "ada", "--from-cluster", id); got != want {
					t.Errorf("cluster %s: got %q, want %q", id, got, want)
				}
			}
		})
	}
}

// Claim: a folder of a release without the location file keeps its history. A copy of it begins its own, even
// if the copy has all changes and starts first.
func TestFolder_CopyWithoutLocationIsYoungerThanItsBackups(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	original, copied := newBackedUpFolder(t, t.TempDir()), newTestFolder(t, "copy.hawser")
	id := original.saveAndStop("real 1")
	var stat unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, original.path, 0, unix.STATX_BTIME, &stat); err != nil || stat.Mask&unix.STATX_BTIME == 0 {
		t.Skip("the file system of TMPDIR records no creation times")
	}
	// A creation time may be one tick of the kernel's clock early.
	shellIn(t, "", []string{"A=" + original.path, "B=" + copied.path, "TICK=" + filepath.Join(t.TempDir(), "tick")},
		`rm "$A/location"; touch "$TICK" "$TICK.2"; until [ "$TICK.2" -nt "$TICK" ]; do touch "$TICK.2"; done; cp -a "$A" "$B"`)
	if got := copied.saveAndStop("experiment"); got == id {
		t.Errorf("the copy continues the backups of cluster %s", id)
	}
	if got := original.saveAndStop("real 2"); got != id {
		t.Errorf("the original's cluster has changed from %s to %s", id, got)
	}
}

// Claim: a folder keeps one history if it is opened through a symbolic link, and if a restore with
// --continues replaces it. A copy of the restored folder does not belong to that history.
func TestFolder_ContinuesKeepsTheHistory(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	backups := t.TempDir()
	first, link, restored, copied := newBackedUpFolder(t, backups), newTestFolder(t, "link"), newBackedUpFolder(t, backups), newTestFolder(t, "copy")
	first.saveAndStop("first")
	cmdtest.NoError(t, os.Symlink(first.path, link.path))
	link.saveAndStop("linked")
	restored.hawser("", "snapshot", "restore", backups, "--continues", "archive")
	if got := restored.hawser("", "state", "get", "ada"); got != "linked" {
		t.Errorf("the restored folder has %q, want linked", got)
	}
	restored.saveAndStop("restored")
	if got := first.hawser("", "snapshot", "state", "get", backups, "ada"); got != "restored" {
		t.Errorf("the newest backup has %q, want restored", got)
	}
	shellIn(t, "", nil, fmt.Sprintf("cp -a %q %q", restored.path, copied.path))
	copied.saveAndStop("experiment")
	if got := cmdtest.Execute(t, first.bin, "", nil, "snapshot", "verify", backups); !strings.Contains(got.Stderr, "backups of several clusters") {
		t.Errorf("after the copy: got %+v, want a refusal", got)
	}
}

// Claim: a program does not notice that its folder was moved. It reads its state over HTTP, and a new
// effect has the key that it would have had at the old path.
func TestFolder_MoveKeepsStatesAndKeys(t *testing.T) {
	t.Parallel()
	f, moved := newTestFolder(t, "a"), newTestFolder(t, "b")
	f.saveAndStop("open")
	shellIn(t, "", nil, fmt.Sprintf("cp -a %q %q", f.path, moved.path))
	key := func(f *testFolder) string {
		return f.hawser("", "effect", "run", "ada", "pay", "--", "bash", "-c", "echo $HAWSER_EFFECT_KEY")
	}
	if got, want := key(moved), key(f); got != want || !strings.HasPrefix(got, "hawser-") {
		t.Errorf("got the key %q, want %q", got, want)
	}
	node := moved.attach()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, node.URL+"/v1/state/ada", nil)
	cmdtest.NoError(t, err)
	request.Header.Set("Authorization", "Bearer "+node.Token)
	response, err := http.DefaultClient.Do(request)
	cmdtest.NoError(t, err)
	defer func() { _ = response.Body.Close() }()
	if got, err := io.ReadAll(response.Body); err != nil || string(got) != "open" {
		t.Errorf("got the state %q and error %v, want open", got, err)
	}
}

// Claim: the file of a node that was killed during its first archive, as after a move, delays no backup.
func TestFolder_UnfinishedArchiveDelaysNoBackup(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	backups := t.TempDir()
	f := newBackedUpFolder(t, backups)
	f.saveAndStop("first")
	shellIn(t, backups, nil, `rm -f *.increment; for name in *.hawser; do mv "$name" "$name.partial-1"; done`)
	f.saveAndStop("second")
	if got := f.hawser("", "snapshot", "state", "get", backups, "ada"); got != "second" {
		t.Errorf("the backups have the state %q, want second", got)
	}
}
