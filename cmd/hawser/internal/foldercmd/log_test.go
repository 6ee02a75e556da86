// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import (
	"bytes"
	"os"
	"testing"
)

// Claim: the log keeps at most two parts of bounded size, also over restarts, and keeps the newest
// line.
func TestRotatingLog_IsBounded(t *testing.T) {
	dir, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	var line []byte
	for restart := range 20 {
		log := &rotatingLog{dir: dir}
		for range restart%3 + 1 {
			line = bytes.Repeat([]byte{byte('a' + restart)}, maxLogBytes/4)
			if _, err := log.Write(line); err != nil {
				t.Fatal(err)
			}
		}
		log.close()
		if text, _ := dir.ReadFile(logFile); len(text) > maxLogBytes || !bytes.HasSuffix(text, line) {
			t.Fatalf("after %d restarts the log has %d bytes, or lacks the newest line", restart, len(text))
		}
	}
	if text, _ := dir.ReadFile(logFile + ".1"); len(text) != maxLogBytes {
		t.Errorf("the previous part has %d bytes", len(text))
	}
}
