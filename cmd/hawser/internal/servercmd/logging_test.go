// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

// Claim: the node reads its log level from a file in any encoding that an editor or a Windows shell
// writes.
func TestLogLevel_OfAFile(t *testing.T) {
	for _, text := range []string{"debug", "DEBUG\r\n", "\ufeffdebug\r\n", "\xff\xfed\x00e\x00b\x00u\x00g\x00\r\x00\n\x00"} {
		file := filepath.Join(t.TempDir(), "level")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		level := logLevel{value: file}
		if err := level.read(); err != nil || level.Level() != slog.LevelDebug {
			t.Errorf("%q: %v, %v", text, level.Level(), err)
		}
	}
}
