// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/long"
)

// Claim: the program of the README compiles where the README says.
func TestReadme_ProgramCompiles(t *testing.T) {
	long.Medium(t)
	_, program, found := strings.Cut(read(t, "README.md"), "```go\n")
	program, _, _ = strings.Cut(program, "```")
	if !found || !strings.Contains(program, "agent.Run") {
		t.Fatal("the README has no program")
	}
	dir := t.TempDir()
	file, overlay := filepath.Join(dir, "main.go"), filepath.Join(dir, "overlay.json")
	place, err := filepath.Abs("mine/main.go")
	if err != nil {
		t.Fatal(err)
	}
	files, err := json.Marshal(map[string]map[string]string{"Replace": {place: file}})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.WriteFile(file, []byte(program), 0o600), os.WriteFile(overlay, files, 0o600)); err != nil {
		t.Fatal(err)
	}
	goCommand(t, "build", "-o", dir, "-overlay", overlay, "./mine")
}
