// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package repotest

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Claim: code that reads backups does not take an error that wraps io.EOF for the end of the data. A
// dropped connection gives such an error.
func TestBackups_DoNotUnwrapEOF(t *testing.T) {
	t.Chdir(root)
	comparison := regexp.MustCompile(`errors\.Is\([^()]*, io\.(EOF|ErrUnexpectedEOF)\)`)
	for _, dir := range []string{
		"snapshot", "internal/backupstore", "internal/backupstore/s3", "internal/increment", "internal/storage/encryption",
		"cluster/backup", "cmd/hawser/internal/snapshotcmd",
	} {
		files, err := filepath.Glob(dir + "/*.go")
		if err != nil || len(files) == 0 {
			t.Fatalf("%s has no Go files: %v", dir, err)
		}
		for _, file := range files {
			if found := comparison.FindString(read(t, file)); found != "" && !strings.HasSuffix(file, "_test.go") {
				t.Errorf("%s contains %s; use the format's own end marker, or iofault.IsEnd", file, found)
			}
		}
	}
}
