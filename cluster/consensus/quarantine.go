// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// QuarantineFile is the name of the file that marks a data directory as quarantined. It contains
// the reason.
const QuarantineFile = "quarantined"

// quarantineHint is the operator's advice for a quarantined directory.
const quarantineHint = "this node must not vote again with these files: move the data directory away and start empty with --join"

// Quarantine permanently marks the data directory dir as unusable, so that Open rejects it. Only
// the first reason is kept. A replica calls Quarantine itself when it detects corruption.
func Quarantine(files disk.FS, dir string, reason error) error {
	path := filepath.Join(dir, QuarantineFile)
	f, err := files.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("quarantine %s: %w", dir, err)
	}
	_, err = io.WriteString(f, reason.Error()+"\n")
	return errors.Join(err, f.Sync(), f.Close(), disk.SyncDir(files, dir))
}

// CheckQuarantine returns a *halt.Error if [Quarantine] was called on the data directory dir. The
// error has the original reason if that was RolledBack, Contradicted or Superseded, and Damaged
// otherwise.
func CheckQuarantine(files disk.FS, dir string) error {
	path := filepath.Join(dir, QuarantineFile)
	text, err := disk.ReadFile(files, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return &halt.Error{Reason: halt.Directory, Where: path, Err: err}
	}
	why := strings.TrimSpace(string(text))
	for _, reason := range []halt.Reason{halt.RolledBack, halt.Contradicted, halt.Superseded} {
		if rest, ok := strings.CutPrefix(why, reason.String()+": "); ok { // the text already includes a hint
			return &halt.Error{Reason: reason, Where: path, Err: fmt.Errorf("quarantined earlier: %s", rest)}
		}
	}
	return &halt.Error{Reason: halt.Damaged, Where: path, Hint: quarantineHint, Err: fmt.Errorf("quarantined earlier: %s", why)}
}

// damaged returns a halt.Damaged error for the file at where. If the cause is an operating system
// error, it returns a plain error instead: the data may be intact, and the caller chooses the
// reason.
func damaged(where, format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	if halt.FromSystem(err) {
		return fmt.Errorf("%s: %w", where, err)
	}
	return &halt.Error{Reason: halt.Damaged, Where: where, Hint: quarantineHint, Err: err}
}
