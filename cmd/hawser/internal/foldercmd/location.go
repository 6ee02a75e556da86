// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/internal/storage/atomicfile"
)

const (
	// maxPaths limits the paths in the location file.
	maxPaths = 8
	// backupCheckTimeout limits the delay of a node's start by an unreachable backup location.
	backupCheckTimeout = 5 * time.Second
)

// location is the content of the location file. It records where the folder's node has run.
type location struct {
	// Paths lists the paths of these very files, without symbolic links. A folder has several paths if
	// containers mount it at different places. The elements are bytes, because a path need not be UTF-8.
	Paths [][]byte `json:"paths"`
	// Created is the birth time of the marker file in Unix nanoseconds, or 0 if the file system does not
	// record it. It distinguishes a copy that has the path of its original.
	Created int64 `json:"created"`
}

// visit returns the location after a start at path, with a marker file of the given birth time. It reports
// whether the folder was moved or copied.
func (l location) visit(path string, created int64) (next location, isElsewhere bool) {
	isKnown := l.Created != 0 && created != 0
	if isKnown && l.Created != created {
		return location{Paths: [][]byte{[]byte(path)}, Created: created}, true
	}
	if slices.ContainsFunc(l.Paths, func(known []byte) bool { return isSamePath(string(known), path) }) {
		return l, false
	}
	next = location{Paths: [][]byte{[]byte(path)}, Created: created}
	if isKnown {
		next.Paths = append(next.Paths, l.Paths[:min(len(l.Paths), maxPaths-1)]...)
	}
	return next, true
}

// isSamePath also accepts two spellings of one directory, as on a file system that ignores case.
func isSamePath(a, b string) bool {
	infoA, errA := os.Lstat(a)
	infoB, errB := os.Lstat(b)
	return a == b || (errA == nil && errB == nil && os.SameFile(infoA, infoB))
}

// separateIfCopied gives the cluster a new ID if the folder was moved or copied, and then allows backups.
// The node must be ready, and have no clients yet.
func (s *server) separateIfCopied(ctx context.Context, node *cluster.Node) error {
	path, err := filepath.EvalSymlinks(s.path)
	if err != nil {
		return err
	}
	text, err := s.dir.ReadFile(locationFile)
	isFirst := errors.Is(err, fs.ErrNotExist)
	if err != nil && !isFirst {
		return err
	}
	var last location
	if json.Unmarshal(text, &last) != nil {
		last = location{} // a damaged file matches no path
	}
	next, isElsewhere := last.visit(path, birthTime(filepath.Join(parent, markerFile)))
	var created time.Time
	if isFirst && next.Created != 0 { // later starts rely on the location file, which needs no correct clock
		created = time.Unix(0, next.Created)
	}
	if (isElsewhere && !isFirst) || s.hasForeignBackup(ctx, node, created) {
		if err := node.Separate(ctx); err != nil {
			return fmt.Errorf("give the moved or copied folder its own cluster id: %w", err)
		}
	}
	// Record the location after the new ID, so that a crash between the two cannot hide a copy.
	if isElsewhere {
		if err := next.write(); err != nil { // the folder must open on a full disk, and its next start repeats the check
			s.log.Warn("cannot record the folder's location", "error", err)
		}
	}
	node.AllowBackups()
	return nil
}

// hasForeignBackup detects the copies that the location file cannot show: those of a folder without that
// file, and snapshots of a disk.
func (s *server) hasForeignBackup(ctx context.Context, node *cluster.Node, created time.Time) bool {
	ctx, cancel := context.WithTimeout(ctx, backupCheckTimeout)
	defer cancel()
	isForeign, err := node.HasForeignBackup(ctx, created)
	if err != nil {
		s.log.Warn("cannot compare the folder with its newest backup", "error", err)
	}
	return isForeign
}

func (l location) write() error {
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return atomicfile.WriteFile(filepath.Join(parent, locationFile), append(text, '\n'))
}
