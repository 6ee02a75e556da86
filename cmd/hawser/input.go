// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"fmt"
	"io"
	"os"

	"github.com/mattn/go-isatty"

	"github.com/hawserdb/hawser"
)

// input is data that a command reads from stdin or a file. Opening and reading are separate steps,
// so that invalid input is rejected early, and the command can do its initial work before the input
// ends.
type input struct {
	what string // name for messages, such as "state"
	most int    // size limit
	from io.Reader
	file *os.File // nil for stdin
	// mayBeEmpty makes Read accept empty input from a pipe.
	mayBeEmpty bool
}

// openInput opens the file at path, or stdin for "-" and "". It rejects a file larger than
// maxBytes. If path is "", it also rejects a terminal, because a user who forgot the file would
// wait indefinitely.
func (p *program) openInput(path, what string, most int) (*input, error) {
	in := &input{what: what, most: most, from: p.stdin}
	if path != "" && path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, fmt.Errorf("read the %s: %w", what, err)
		}
		in.from, in.file = f, f
	} else if isTerminal(in.from) && path != "-" {
		return nil, hint(usageErrorf("the %s is read from stdin, and stdin is a terminal", what),
			"pipe the %s in, name a file with -f FILE, or type it after -f -", what)
	}
	if left(in.from) > int64(most) {
		in.close()
		return nil, in.tooLarge()
	}
	return in, nil
}

// close closes the file, if there is one.
func (in *input) close() {
	if in.file != nil {
		_ = in.file.Close()
	}
}

// read returns the input unchanged, and closes it. It rejects empty input from stdin or a pipe,
// which usually means that the previous command in the pipeline failed.
func (in *input) read() ([]byte, error) {
	defer in.close()
	var data bytes.Buffer
	if n := left(in.from); n > 0 {
		data.Grow(int(min(n, int64(in.most))) + bytes.MinRead)
	}
	if _, err := data.ReadFrom(io.LimitReader(in.from, int64(in.most)+1)); err != nil {
		return nil, fmt.Errorf("read the %s: %w", in.what, err)
	}
	switch {
	case data.Len() > in.most:
		return nil, in.tooLarge()
	case data.Len() == 0 && in.piped() && !in.mayBeEmpty:
		return nil, hint(usageErrorf("the %s is empty: the input ended without a byte", in.what),
			"check whether the command that writes the input has failed; for an empty %s, use -f %s", in.what, os.DevNull)
	}
	return data.Bytes(), nil
}

func (in *input) tooLarge() error {
	return &hawser.Error{
		Code: hawser.CodeTooLarge, Op: "read the " + in.what, Msg: fmt.Sprintf("it has more than %d bytes, which is the limit", in.most),
	}
}

// piped reports whether the input is stdin or a named pipe, such as that of -f <(command).
func (in *input) piped() bool {
	if in.file == nil {
		return true
	}
	info, err := in.file.Stat()
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}

// readInput opens an input and reads all of it. See [Env.OpenInput].
func (p *program) readInput(path, what string, most int) ([]byte, error) {
	in, err := p.openInput(path, what, most)
	if err != nil {
		return nil, err
	}
	return in.read()
}

// left returns the number of unread bytes in a regular file, and 0 for any other reader. Files in
// /proc and similar file systems report 0 even if they have content.
func left(r io.Reader) int64 {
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

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}
