// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"bytes"
	"fmt"
	"io"
	"os"

	"github.com/mattn/go-isatty"

	"github.com/hawserdb/hawser"
)

// Input is data that a command reads from stdin or a file. Opening and reading are separate steps,
// so that invalid input is rejected early, and the command can do its initial work before the input
// ends.
type Input struct {
	what     string // name for messages, such as "state"
	maxBytes int    // size limit
	from     io.Reader
	file     *os.File // nil for stdin
	// AllowEmpty makes Read accept empty input from a pipe.
	AllowEmpty bool
}

// OpenInput opens the file at path, or stdin for "-" and "". It rejects a file larger than
// maxBytes. If path is "", it also rejects a terminal, because a user who forgot the file would
// wait indefinitely.
func (env *Env) OpenInput(path, what string, maxBytes int) (*Input, error) {
	in := &Input{what: what, maxBytes: maxBytes, from: env.Stdin}
	if path != "" && path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, fmt.Errorf("read the %s: %w", what, err)
		}
		in.from, in.file = f, f
	} else if IsTerminal(in.from) && path != "-" {
		return nil, WithHint(UsageErrorf("the %s is read from stdin, and stdin is a terminal", what),
			"pipe the %s in, specify a file with -f FILE, or use -f - to type it", what)
	}
	if remainingBytes(in.from) > int64(maxBytes) {
		in.Close()
		return nil, in.tooLarge()
	}
	return in, nil
}

// Close closes the file, if there is one.
func (in *Input) Close() {
	if in.file != nil {
		_ = in.file.Close()
	}
}

// Read returns the input unchanged, and closes it. It rejects empty input from stdin or a pipe,
// which usually means that the previous command in the pipeline failed.
func (in *Input) Read() ([]byte, error) {
	defer in.Close()
	var data bytes.Buffer
	if n := remainingBytes(in.from); n > 0 {
		data.Grow(int(min(n, int64(in.maxBytes))) + bytes.MinRead)
	}
	if _, err := data.ReadFrom(io.LimitReader(in.from, int64(in.maxBytes)+1)); err != nil {
		return nil, fmt.Errorf("read the %s: %w", in.what, err)
	}
	switch {
	case data.Len() > in.maxBytes:
		return nil, in.tooLarge()
	case data.Len() == 0 && in.piped() && !in.AllowEmpty:
		return nil, WithHint(UsageErrorf("the %s is empty: the input contains no data", in.what),
			"check whether the command that writes the input has failed; for an empty %s, use -f %s", in.what, os.DevNull)
	}
	return data.Bytes(), nil
}

func (in *Input) tooLarge() error {
	return hawser.Errorf(hawser.CodeTooLarge, "read the "+in.what, "", "the input exceeds the limit of %d bytes", in.maxBytes)
}

// piped reports whether the input is stdin or a named pipe, such as that of -f <(command).
func (in *Input) piped() bool {
	if in.file == nil {
		return true
	}
	info, err := in.file.Stat()
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}

// ReadInput opens an input and reads all of it. See [Env.OpenInput].
func (env *Env) ReadInput(path, what string, maxBytes int) ([]byte, error) {
	in, err := env.OpenInput(path, what, maxBytes)
	if err != nil {
		return nil, err
	}
	return in.Read()
}

// remainingBytes returns the number of unread bytes in a regular file, and 0 for any other reader. Files in
// /proc and similar file systems report 0 even if they have content.
func remainingBytes(r io.Reader) int64 {
	f, ok := r.(*os.File)
	if !ok {
		return 0
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return 0
	}
	at, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return 0
	}
	return max(info.Size()-at, 0)
}

// IsTerminal reports whether stream is a file that refers to a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}
