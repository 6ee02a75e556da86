// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"bufio"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/gob"
	"fmt"
	"io"
	"math"
	"os"
)

// run is a sorted part of a sorter's input.
type run[T any] struct {
	// head is the value that was read last.
	head   T
	unread int
	read   func() (T, error)
}

func memoryRun[T any](values []T) *run[T] {
	return &run[T]{unread: len(values), read: func() (T, error) {
		value := values[0]
		values = values[1:]
		return value, nil
	}}
}

// runFile keeps runs in a temporary file, which the first run creates. Each run is encrypted with a key
// that stays in memory, because it may contain the names from an encrypted archive.
type runFile[T any] struct {
	runs       []*run[T]
	file       *os.File
	isUnlinked bool
}

// add writes sorted values as a new run.
func (f *runFile[T]) add(values []T) error {
	if err := f.write(values); err != nil {
		return fmt.Errorf("sort in a temporary file: %w; set TMPDIR to a writable directory with free space", err)
	}
	return nil
}

func (f *runFile[T]) write(values []T) (err error) {
	if f.file == nil {
		if f.file, err = os.CreateTemp("", "hawser-sort-"); err != nil {
			return err
		}
		f.isUnlinked = os.Remove(f.file.Name()) == nil // so that a killed process leaves no file
	}
	start, err := f.file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	key, iv := make([]byte, 32), make([]byte, aes.BlockSize)
	_, _ = rand.Read(key) // never fails
	_, _ = rand.Read(iv)
	block, err := aes.NewCipher(key)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(cipher.StreamWriter{S: cipher.NewCTR(block, iv), W: f.file})
	encoder := gob.NewEncoder(out)
	for i := range values {
		if err := encoder.Encode(&values[i]); err != nil {
			return err
		}
	}
	in := io.NewSectionReader(f.file, start, math.MaxInt64-start)
	decoder := gob.NewDecoder(cipher.StreamReader{S: cipher.NewCTR(block, iv), R: in})
	f.runs = append(f.runs, &run[T]{unread: len(values), read: func() (value T, _ error) {
		if err := decoder.Decode(&value); err != nil {
			return value, fmt.Errorf("read the temporary file of a sort: %w", err)
		}
		return value, nil
	}})
	return out.Flush()
}

func (f *runFile[T]) close() {
	if f.file == nil {
		return
	}
	_ = f.file.Close() // the contents are no longer needed
	if !f.isUnlinked {
		_ = os.Remove(f.file.Name())
	}
}
