// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
)

// replaceWithSuccessor replaces the files in dir as an in-place recovery does. If an earlier call
// has committed the replacement, replaceWithSuccessor only finishes it. It returns the folder with
// the old files.
func replaceWithSuccessor(files disk.FS, dir string) (string, error) {
	if old, err := ResumeReplace(files, dir); err != nil || old != "" {
		return old, err
	}
	stopped, err := OpenStopped(files, dir)
	if err != nil {
		return "", err
	}
	defer stopped.Close()
	next, err := CreateSuccessor(files, filepath.Join(dir, BuildDir), "n1", stopped.State, 1)
	if err != nil {
		return "", err
	}
	old := stopped.OldDataPath()
	return old, errors.Join(writeData(files, next.Path, "new"), next.Finish(), files.MkdirAll(old, 0o700), stopped.Replace(files))
}

func writeData(files disk.FS, dir, text string) error {
	return errors.Join(
		files.MkdirAll(filepath.Join(dir, "state"), 0o700),
		disk.WriteFile(files, filepath.Join(dir, "state", "file"), []byte(text)), disk.WriteFile(files, filepath.Join(dir, "log.db"), []byte(text)))
}

func readData(files disk.FS, dir string) string {
	state, _ := disk.ReadFile(files, filepath.Join(dir, "state", "file"))
	log, _ := disk.ReadFile(files, filepath.Join(dir, "log.db"))
	return string(state) + " " + string(log)
}

// After a crash at any point of a replacement, a node starts with all old files, starts with all new
// files, or refuses to start. A second run completes the replacement and keeps the old files.
func TestReplace_CrashAtEveryChange(t *testing.T) {
	const dir = "/data"
	for _, loss := range []simdisk.Loss{simdisk.Kill, simdisk.PowerCut, simdisk.Torn} {
		for changes, finished := 0, false; !finished; changes++ {
			d := simdisk.New(uint64(changes))
			before, err := Open(dir, "n1", Options{FS: d.FS()})
			if err != nil {
				t.Fatal(err)
			}
			oldID := before.Node().State().Node
			if err := errors.Join(writeData(d.FS(), dir, "old"), before.Close()); err != nil {
				t.Fatal(err)
			}
			d.CrashAfter(changes)
			files, done := d.FS(), make(chan struct{})
			go func() {
				defer close(done)
				_, _ = replaceWithSuccessor(files, dir)
			}()
			select {
			case <-done:
				finished = true
			case <-d.Crashed():
			}
			d.Restart(loss)
			<-done

			files = d.Clone().FS()
			if node, err := Open(dir, "n1", Options{FS: files}); err == nil {
				want := map[bool]string{true: "old old", false: "new new"}[node.Node().State().Node == oldID]
				if got := readData(files, dir); got != want {
					t.Fatalf("%v after %d changes: a node starts with %q, want %q", loss, changes, got, want)
				}
				if old, err := ResumeReplace(files, dir); err == nil {
					t.Fatalf("%v after %d changes: resumed in the directory of a running node: %q", loss, changes, old)
				}
				_ = node.Close()
				if old, err := ResumeReplace(files, dir); old != "" || err != nil {
					t.Fatalf("%v after %d changes: a used directory counts as just recovered: %q, %v", loss, changes, old, err)
				}
			} else if !strings.Contains(err.Error(), "--in-place") {
				t.Fatalf("%v after %d changes: %v", loss, changes, err)
			}

			old, err := replaceWithSuccessor(d.FS(), dir)
			if got := readData(d.FS(), dir) + " " + readData(d.FS(), old); err != nil || got != "new new old old" {
				t.Fatalf("%v after %d changes: the second run left %q, %v", loss, changes, got, err)
			}
			if state, err := readState(d.FS(), filepath.Join(old, nodeFileName)); err != nil || state.Node != oldID {
				t.Fatalf("%v after %d changes: the old folder belongs to %q, %v", loss, changes, state.Node, err)
			}
		}
	}
}
