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

// input is what a command reads from stdin or a file. Opening and reading it are two
// steps: what can be refused is refused at once, and what belongs to the start of the
// command is done before the input ends.
type input struct {
	what string // what is read, such as "state"
	most int    // bytes
	from io.Reader
	file *os.File // to be closed, nil for stdin
	// mayBeEmpty accepts a pipe that ends without a byte.
	mayBeEmpty bool
}

// openInput opens the file, or stdin for "-" and "". It refuses a terminal, for a person
// who forgot the file would wait for ever, and a file that is too large.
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

// read returns the bytes as they are, and closes the input. Nothing from stdin or a pipe
// mostly means that the command before it has failed, so that is refused.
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

// readInput opens and reads at once.
func (p *program) readInput(path, what string, most int) ([]byte, error) {
	in, err := p.openInput(path, what, most)
	if err != nil {
		return nil, err
	}
	return in.read()
}

// left returns how many bytes a regular file still has, 0 for everything else. Files of
// the kernel say 0 and have some.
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
