// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/internal/app/folder"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/atomicfile"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Names of the files and directories inside a Hawser folder. The package comment describes them.
const (
	markerFile   = folder.MarkerFile
	lockFile     = "node.lock"
	ownerFile    = "owner"
	addressFile  = "address"
	tokenFile    = "token"
	locationFile = "location"
	logFile      = "node.log"
	dataDir      = "data"
)

// format is the content of the marker file.
const format = "format 1\n"

// minFreeBytes is the free space below which the node rejects writes, and no folder is created.
const minFreeBytes = 64 << 20

// harmless lists the files that a new folder may contain: its backup settings, and files that tools leave.
var harmless = []string{
	".DS_Store", ".directory", ".dropbox", ".gitignore", ".gitkeep", ".localized", ".stfolder", ".stignore", "@eaDir", "Icon\r",
	"Thumbs.db", "desktop.ini", "lost+found", folder.BackupFile,
}

// isHarmless reports whether a new folder may contain name. macOS stores attributes in "._" files.
func isHarmless(name string) bool {
	return slices.Contains(harmless, name) || strings.HasPrefix(name, "._")
}

// openMarker opens the marker file of the folder at path, and restricts the folder to its owner. If
// the folder is missing or empty, openMarker creates the marker, unless existing is true. A folder
// with other files is left unchanged.
func openMarker(path string, existing bool) (disk.File, error) {
	marker := filepath.Join(path, markerFile)
	if _, err := os.Lstat(marker); existing && errors.Is(err, fs.ErrNotExist) {
		return nil, folder.Invalidf("the folder %s was moved or deleted while this client was using it", path)
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, explainMkdir(path, err)
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	// The marker file is the first file that is created in a Hawser folder. Check for it only after
	// listing the directory, because another process may be creating the folder right now.
	other := slices.IndexFunc(entries, func(e fs.DirEntry) bool { return !isHarmless(e.Name()) })
	if _, err := os.Lstat(marker); other >= 0 && errors.Is(err, fs.ErrNotExist) {
		return nil, folder.Invalidf("the folder %s contains other files, such as %q; use a new or empty folder", path, entries[other].Name())
	}
	if err := restrictToOwner(path); err != nil {
		return nil, err
	}
	f, err := disk.OS.OpenFile(marker, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if staysPublic(marker, 0o006, os.Chmod) { // the node would reject its secret
		_ = f.Close()
		return nil, ignoresModes(path)
	}
	return f, nil
}

// staysPublic reports whether a file has any of the mode bits in public, although chmod has removed
// them without an error.
func staysPublic(path string, public fs.FileMode, chmod func(string, fs.FileMode) error) bool {
	info, err := os.Stat(path)
	if err != nil || info.Mode()&public == 0 || runtime.GOOS == "windows" {
		return false
	}
	if chmod(path, info.Mode()&^0o077) != nil {
		return false
	}
	info, err = os.Stat(path)
	return err == nil && info.Mode()&public != 0
}

func ignoresModes(path string) error {
	return folder.Invalidf("the file system of the folder %s ignores file modes, as a Windows drive in WSL does, so other users could read "+
		"the folder's token; use a folder in your home directory", path)
}

// explainMkdir names the file or broken link that prevents the creation of path. It returns err if
// there is none.
func explainMkdir(path string, err error) error {
	failed, ok := errors.AsType[*fs.PathError](err)
	if !ok {
		return err
	}
	info, statErr := os.Stat(failed.Path)
	target, linkErr := os.Readlink(failed.Path)
	switch {
	case statErr != nil && linkErr == nil && !errors.Is(statErr, fs.ErrPermission):
		return folder.Invalidf("cannot create the folder %s: %s is a broken symbolic link to %q; create its target, or remove the link",
			path, failed.Path, target)
	case statErr != nil || info.IsDir():
		return err
	case failed.Path == path:
		return folder.Invalidf("%s is a file, but a file: URL must name a folder", path)
	}
	return folder.Invalidf("cannot create the folder %s: %s is a file", path, failed.Path)
}

// checkFormat returns an error if a newer version of Hawser has created the folder. It reports
// whether the folder's initialization has finished.
func checkFormat(path string, marker disk.File) (complete bool, err error) {
	text, err := io.ReadAll(io.NewSectionReader(marker, 0, 64))
	found := strings.TrimSpace(string(text))
	if err == nil && found != "" && found != strings.TrimSpace(format) {
		return false, newerVersion(path)
	}
	return found != "", err
}

// initialize creates the files of a new folder. The caller must hold the lock on the folder's
// marker file. initialize writes the folder's format into the marker last, so an interrupted
// initialization is repeated on the next start.
func initialize(path string, marker disk.File) error {
	if free, _, err := disk.Space(disk.OS, path); err == nil && free < minFreeBytes {
		return diskFull(path)
	}
	for name, content := range map[string]string{".gitignore": "*\n", tokenFile: auth.NewToken() + "\n"} {
		if _, err := os.Lstat(filepath.Join(path, name)); err == nil {
			continue
		}
		if err := atomicfile.WriteFile(filepath.Join(path, name), []byte(content)); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(filepath.Join(path, dataDir), 0o700); err != nil {
		return err
	}
	if _, err := marker.WriteAt([]byte(format), 0); err != nil {
		return err
	}
	return errors.Join(marker.Sync(), atomicfile.SyncDir(path), syncParents(path))
}

// syncParents syncs all parent directories of path, so that newly created directories survive a
// crash. The node cannot do this itself, because it knows only a relative path.
func syncParents(path string) error {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if err := atomicfile.SyncDir(filepath.Dir(path)); errors.Is(err, syscall.EIO) {
			return err // other errors come from directories that are read-only or belong to others
		}
	}
	return nil
}

// lockNode takes the node's lock in dir. It returns disk.ErrLocked if a node is running.
func lockNode(dir string) (disk.File, error) {
	f, err := disk.OS.OpenFile(filepath.Join(dir, lockFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := f.Lock(); err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}

// readToken returns the token of the folder at path, which the caller reaches as dir.
func readToken(dir, path string) (string, error) {
	text, err := os.ReadFile(filepath.Join(dir, tokenFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	token := strings.TrimSpace(string(text))
	if _, ok := auth.HashToken(token); !ok {
		return "", badToken(path)
	}
	return token, nil
}

func badToken(path string) error {
	file := filepath.Join(path, tokenFile)
	return folder.Invalidf("the token in %s is missing or invalid; restore the file, or delete it and run %s", file,
		hawser.Suggest("hawser recover token", nil, "--data-dir", filepath.Join(path, dataDir), "--save-token", file).InText())
}

func newerVersion(path string) error {
	return folder.Invalidf("the folder %s was written by a newer version of Hawser; upgrade the hawser program", path)
}

func diskFull(path string) error {
	return hawser.Errorf(hawser.CodeStorageFull, "", "", "the disk of the folder %s is full; free at least %d MiB", path, minFreeBytes>>20)
}

// explain converts an error of the operating system or the node to one sentence about the folder.
func explain(path string, err error) error {
	if _, isExplained := err.(*hawser.Error); isExplained || err == nil { //nolint:errorlint // only an unwrapped hawser.Error is already a complete explanation
		return err
	}
	halted, _ := errors.AsType[*halt.Error](err)
	switch {
	case halt.Full(err):
		return diskFull(path)
	case errors.Is(err, syscall.EROFS):
		return folder.Invalidf("the folder %s is on a read-only file system; use a writable folder", path)
	case errors.Is(err, fs.ErrPermission):
		return folder.Invalidf("the folder %s is read-only or belongs to another user (%v)", path, rootCause(err))
	case halted != nil && halted.Reason == halt.Directory && staysPublic(path, 0o002, os.Chmod):
		return ignoresModes(path)
	case errors.Is(err, datadir.ErrNewer), halted != nil && halted.Reason == halt.Level:
		return newerVersion(path)
	case halted != nil && halted.Reason == halt.Damaged:
		return folder.Invalidf("the data in the folder %s is damaged (%s: %v); restore a backup into a new folder", path, halted.Where, halted.Err)
	}
	return folder.Invalidf("cannot open the folder %s: %v", path, err)
}

// rootCause returns the file system error within err, if there is one. This drops the node's
// advice, which is meant for operators of clusters.
func rootCause(err error) error {
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		return cause
	}
	return err
}
