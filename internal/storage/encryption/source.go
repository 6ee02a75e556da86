// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package encryption

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"time"

	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

const (
	// commandTimeout limits the run time of the key command.
	commandTimeout = 30 * time.Second
	maxSecretText  = 4 << 10
	maxStderr      = 300
)

// Source specifies where to get the operator's keys. At most one field may be set.
type Source struct {
	// File is the path of a key file.
	File string
	// Command is a shell command that prints the keys.
	Command string
}

// IsSet reports whether a file or command is configured.
func (s Source) IsSet() bool { return s != Source{} }

// Read returns the keys, or nil if s is not set. Errors never contain key material.
func (s Source) Read(ctx context.Context) (Secrets, error) {
	var text []byte
	var err error
	what := "encryption key file " + s.File
	switch {
	case s.File != "" && s.Command != "":
		return nil, errors.New("encryption key: name a file or a command, not both")
	case s.File != "":
		if err := config.CheckPath(s.File); err != nil {
			return nil, fmt.Errorf("encryption key file: %w", err)
		}
		text, err = readFile(s.File)
	case s.Command != "":
		what = "encryption key command"
		text, err = run(ctx, s.Command)
	default:
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	secrets, err := ParseSecrets(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	return secrets, nil
}

func readFile(path string) ([]byte, error) {
	f, err := disk.Open(disk.OS, path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if mode := info.Mode().Perm(); runtime.GOOS != "windows" && mode&0o006 != 0 {
		return nil, fmt.Errorf("everybody may access it (mode %04o): run chmod 600 on it", mode)
	}
	return readAll(f)
}

func readAll(r io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxSecretText+1))
	if err == nil && len(text) > maxSecretText {
		err = fmt.Errorf("there are more than %d bytes: these are no keys", maxSecretText)
	}
	return text, err
}

// run runs a shell command and returns its standard output.
func run(ctx context.Context, command string) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, commandTimeout, fmt.Errorf("it has printed no key for %v", commandTimeout))
	defer cancel()
	shell, flag := "/bin/sh", "-c"
	if runtime.GOOS == "windows" {
		shell, flag = "cmd.exe", "/C"
	}
	cmd := exec.CommandContext(ctx, shell, flag, command)
	var out, stderr limitedBuffer
	out.max, stderr.max = maxSecretText+1, maxStderr
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &stderr, time.Second
	err := cmd.Run()
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil && stderr.Len() > 0:
		return nil, fmt.Errorf("%w: %s", err, redactKeys(stderr.String()))
	case err != nil:
		return nil, err
	}
	return readAll(&out)
}

// limitedBuffer keeps the first max bytes written to it and discards the rest.
type limitedBuffer struct {
	bytes.Buffer
	max int
}

// Write implements io.Writer.
func (h *limitedBuffer) Write(b []byte) (int, error) {
	_, _ = h.Buffer.Write(b[:min(len(b), max(0, h.max-h.Len()))])
	return len(b), nil
}

// keyLike matches text in a command's error output that could be a key.
var keyLike = regexp.MustCompile(`[A-Za-z0-9+/_=-]{24,}`)

func redactKeys(stderr string) string {
	return keyLike.ReplaceAllString(strings.Join(strings.Fields(stderr), " "), "...")
}
