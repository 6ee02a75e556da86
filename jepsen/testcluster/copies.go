// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Copy copies the files of a stopped node, and returns the directory of the copy, which the caller
// must remove. The error matches fs.ErrNotExist if the node has no files.
func (r *Rig) Copy(i int) (string, error) {
	node := r.Nodes()[i]
	from := r.Below(i, node.Dir)
	if _, err := os.Stat(from); err != nil {
		return "", err
	}
	into, err := os.MkdirTemp(r.dir, node.Name+"-copy-")
	if err != nil {
		return "", err
	}
	return into, copyFiles(from, filepath.Join(into, "files"))
}

// PutBack kills a node and replaces its files with an older copy, like restoring a virtual machine.
func (r *Rig) PutBack(i int, from string) error {
	if err := r.clear(i); err != nil {
		return err
	}
	return copyFiles(filepath.Join(from, "files"), r.Below(i, r.Nodes()[i].Dir))
}

func copyFiles(from, to string) error {
	if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w: %s", from, err, out)
	}
	return nil
}
