// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: a file that is a mount point can be written. Method: the test reruns itself in a new mount
// namespace, in which the file is mounted.
func TestWriteFile_IntoMount(t *testing.T) {
	t.Parallel()
	// The variable's name avoids the prefix HAWSER_, because TestMain removes such variables.
	if mounted := os.Getenv("TEST_MOUNTED_FILE"); mounted != "" {
		if err := WriteFile(mounted, []byte("new")); err != nil {
			t.Fatal(err)
		}
		return
	}
	dir := t.TempDir()
	outside, inside := filepath.Join(dir, "outside"), filepath.Join(dir, "inside")
	for _, path := range []string{outside, inside} {
		if err := os.WriteFile(path, []byte("longer than the new one"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	namespace := []string{"--mount", "--map-root-user", "--propagation", "private"}
	if out, err := exec.Command("unshare", append(namespace, "mount", "--bind", outside, inside)...).CombinedOutput(); err != nil {
		t.Skipf("no mounts here: %v: %s", err, out)
	}
	test := exec.Command("unshare", append(namespace, "sh", "-c", `mount --bind "$1" "$2" && exec "$3" -test.run='^TestWriteFile_IntoMount$'`,
		"sh", outside, inside, os.Args[0])...)
	test.Env = append(os.Environ(), "TEST_MOUNTED_FILE="+inside)
	if out, err := test.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	cmdtest.WantFile(t, outside, "new", 0o600)
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 2 {
		t.Errorf("left behind: %v, %v", entries, err)
	}
}
