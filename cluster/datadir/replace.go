// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// An in-place recovery replaces the contents of a data directory, which may be a mount point. The
// names of these entries record its progress, so that it can resume after a crash at any point.
const (
	// ScratchPrefix starts the names of the temporary copies that a recovery makes.
	ScratchPrefix = ".hawser-recover-"
	// BuildDir is the folder in which a recovery builds the node's new files. It is renamed to
	// readyDir when all old files have been moved away.
	BuildDir = "recovery.build"
	readyDir = "recovery.ready"
	// replacingFile is the file whose creation commits an in-place recovery to replacing the
	// directory's data. It contains the name of the folder for the old files. While it exists, no
	// node starts. When the recovery ends, the file is renamed to replacedFile, which the node
	// removes when it starts.
	replacingFile = "recovery.running"
	replacedFile  = "recovery.done"
	// oldPrefix starts the names of the folders that hold replaced data.
	oldPrefix = "before-recovery-"
)

// OldDataPath returns the folder to which [Stopped.Replace] moves the directory's files.
func (s *Stopped) OldDataPath() string {
	id, _ := s.State.Identity()
	return filepath.Join(s.Path, oldPrefix+id.String())
}

// Replace moves the directory's files to the existing folder OldDataPath. It then moves the new
// files into their place. The new files must be in the folder BuildDir, as a finished [Successor].
// After an error or a crash, [ResumeReplace] completes the replacement if it has begun.
func (s *Stopped) Replace(files disk.FS) error {
	if err := disk.SyncDir(files, s.Path); err != nil {
		return err
	}
	if err := disk.WriteFile(files, filepath.Join(s.Path, replacingFile), []byte(filepath.Base(s.OldDataPath()))); err != nil {
		return err
	}
	return finishReplace(files, s.Path, s.OldDataPath())
}

// ResumeReplace completes an interrupted [Stopped.Replace], and removes the temporary files of
// interrupted recoveries. If the directory has been replaced and no node has started from it since,
// ResumeReplace returns the folder with the old files. Otherwise it returns "".
func ResumeReplace(files disk.FS, path string) (old string, err error) {
	entries, err := files.ReadDir(path)
	if err != nil || !hasEntry(entries, nodeFileName) && !hasEntry(entries, replacingFile) {
		return "", nil // OpenStopped explains that this is not a data directory
	}
	lock, err := lockDirectory(files, path, adviceRepeat)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := disk.SyncDir(files, path); err != nil { // the previous process may have died before its sync
		return "", err
	}
	if entries, err = files.ReadDir(path); err != nil {
		return "", err
	}
	isRunning := hasEntry(entries, replacingFile)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ScratchPrefix) || e.Name() == BuildDir && !isRunning {
			if err := files.RemoveAll(filepath.Join(path, e.Name())); err != nil {
				return "", err
			}
		}
	}
	marker := replacedFile
	if isRunning {
		marker = replacingFile
	} else if !hasEntry(entries, replacedFile) {
		return "", nil
	}
	name, err := disk.ReadFile(files, filepath.Join(path, marker))
	if err != nil {
		return "", err
	}
	if old = filepath.Join(path, filepath.Base(string(name))); !isRunning {
		return old, nil
	}
	return old, finishReplace(files, path, old)
}

func hasEntry(entries []fs.DirEntry, name string) bool {
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name })
}

// finishReplace runs the remaining steps of an in-place recovery that has committed to replacing
// the files in dir.
func finishReplace(files disk.FS, dir, old string) error {
	entries, err := files.ReadDir(dir)
	if err != nil {
		return err
	}
	rename := func(from, to string) error {
		if err := files.Rename(filepath.Join(dir, from), filepath.Join(dir, to)); err != nil {
			return err
		}
		return disk.SyncDir(files, dir)
	}
	if hasEntry(entries, BuildDir) {
		if err := moveData(files, dir, old); err != nil {
			return err
		}
		if err := rename(BuildDir, readyDir); err != nil {
			return err
		}
	}
	if hasEntry(entries, BuildDir) || hasEntry(entries, readyDir) {
		if err := moveData(files, filepath.Join(dir, readyDir), dir); err != nil {
			return err
		}
		if err := errors.Join(files.RemoveAll(filepath.Join(dir, readyDir)), disk.SyncDir(files, dir)); err != nil {
			return err
		}
	}
	return rename(replacingFile, replacedFile)
}

// moveData durably moves a node's files between directories. It skips the lock file, which the
// caller holds, and the entries that belong to recoveries.
func moveData(files disk.FS, from, to string) error {
	entries, err := files.ReadDir(from)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := e.Name()
		if slices.Contains([]string{lockFileName, lostAndFound, BuildDir, replacingFile}, name) || strings.HasPrefix(name, oldPrefix) || strings.HasPrefix(name, ScratchPrefix) {
			continue
		}
		if err := files.Rename(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return errors.Join(disk.SyncDir(files, to), disk.SyncDir(files, from))
}

// checkNotReplacing returns an error if an in-place recovery of dir has begun and not finished.
func checkNotReplacing(files disk.FS, dir string) error {
	if _, err := files.Lstat(filepath.Join(dir, replacingFile)); err != nil {
		return nil //nolint:nilerr // the caller's next access reports any other error
	}
	return &halt.Error{
		Reason: halt.Directory, Where: dir, Err: errors.New("the recovery of this directory has not finished"),
		Hint: fmt.Sprintf("run %s to finish it", hawser.Suggest("hawser cluster recover", []string{dir}, "--in-place", "--yes").InText()),
	}
}

// forgetReplace durably records that a node has started from dir, so that a later recovery does not
// count as a repetition of the previous one.
func forgetReplace(files disk.FS, dir string) error {
	path := filepath.Join(dir, replacedFile)
	if _, err := files.Lstat(path); err != nil {
		return nil //nolint:nilerr // the directory was not replaced
	}
	if err := errors.Join(files.Remove(path), disk.SyncDir(files, dir)); err != nil {
		return &halt.Error{Reason: halt.Directory, Where: path, Err: err}
	}
	return nil
}
