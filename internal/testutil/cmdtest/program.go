// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdtest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil"
)

// build builds the binary once for all tests. Main removes it.
var build = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "hawser-test-")
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "hawser")
	if runtime.GOOS == "windows" {
		path += ".exe"
	}
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", path, "github.com/hawserdb/hawser/cmd/hawser").CombinedOutput(); err != nil {
		return "", errors.Join(err, errors.New(string(out)), os.RemoveAll(dir))
	}
	built = dir
	return path, nil
})

var built string // directory of the binary, "" before it was built

// Main runs the tests without the HAWSER_ variables, removes the built program, and returns the
// exit code. A package that uses [Program] must call Main in its TestMain.
func Main(m *testing.M) int {
	for _, v := range os.Environ() { //nolint:forbidigo // each test passes its own environment
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "HAWSER_") {
			_ = os.Unsetenv(name)
		}
	}
	code := m.Run()
	if built != "" {
		_ = os.RemoveAll(built)
	}
	return code
}

// Program returns the built program. It marks the test as medium.
func Program(t *testing.T) string {
	t.Helper()
	testutil.Medium(t)
	path, err := build()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Result is the outcome of one command line.
type Result struct {
	Code           int
	Stdout, Stderr string
}

// Execute runs the binary once.
func Execute(t *testing.T, bin, stdin string, env []string, args ...string) Result {
	t.Helper()
	return ExecuteIn(t, "", bin, stdin, env, args...)
}

// ExecuteIn is like [Execute] with the working directory dir.
func ExecuteIn(t *testing.T, dir, bin, stdin string, env []string, args ...string) Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), CommandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, bin, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...) //nolint:forbidigo // the program inherits the test's environment
	cmd.Stdin = strings.NewReader(stdin)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); err != nil && (!ok || ctx.Err() != nil) {
		t.Fatalf("hawser %s: %v, %v\n%s", strings.Join(args, " "), err, exit, stderr.String())
	}
	return Result{Code: cmd.ProcessState.ExitCode(), Stdout: stdout.String(), Stderr: stderr.String()}
}

// GenerateSecret writes a new secret to file.
func GenerateSecret(t *testing.T, bin, file string) {
	t.Helper()
	if got := Execute(t, bin, "", nil, "secret", "generate", "-f", file); got.Code != 0 {
		t.Fatal(got.Stderr)
	}
}

// Decode parses the JSON output of a command. Empty output gives the zero value.
func Decode[T any](t *testing.T, text string) T {
	t.Helper()
	var value T
	if err := json.Unmarshal([]byte(text), &value); text != "" && err != nil {
		t.Fatalf("%v in %q", err, text)
	}
	return value
}
