// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// The error for a wrong path names the data directories directly above and below the path.
func TestOpenStopped_WrongPath(t *testing.T) {
	root := t.TempDir()
	data := filepath.Join(root, "data")
	n1, n2 := filepath.Join(data, "n1"), filepath.Join(data, "n2")
	for _, dir := range []string{n1, n2} {
		d, err := Open(dir, filepath.Base(dir), Options{})
		must(t, err)
		must(t, writeData(disk.OS, dir, "x"))
		must(t, d.Close())
	}
	for path, want := range map[string]string{
		root:                            "was started with",
		data:                            "such as " + n1 + " or " + n2,
		filepath.Join(n1, "state"):      "such as " + n1,
		filepath.Join(n1, nodeFileName): "such as " + n1,
		filepath.Join(data, "n3"):       "the path does not exist; specify the directory that the node was started with",
	} {
		if _, err := OpenStopped(disk.OS, path); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("OpenStopped(%s) = %v, want an error that ends with %q", path, err, want)
		}
	}
}

// If the node is still running, an offline command advises stopping the node and running the
// command again. It does not suggest using another data directory.
func TestOpenStopped_RunningNode(t *testing.T) {
	dir := t.TempDir()
	d, err := Open(dir, "n1", Options{})
	must(t, err)
	defer d.Close()
	_, openErr := OpenStopped(disk.OS, dir)
	_, resumeErr := ResumeReplace(disk.OS, dir)
	for _, err := range []error{openErr, resumeErr} {
		if err == nil || !strings.HasSuffix(err.Error(), "and run the command again") {
			t.Errorf("got %v, want the advice to stop the node and retry", err)
		}
	}
}
