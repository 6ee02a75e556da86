// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// dataFile is the name of the file that holds a copy of a release's data directory.
const dataFile = "data.tar.zst"

// WriteData stores a copy of a stopped node's data directory as compatibility data of the release
// that the tests are recording.
func WriteData(t testing.TB, dir string) {
	t.Helper()
	Write(t, dataFile, Pack(t, dir))
}

// Pack returns a directory as a compressed tar file.
func Pack(t testing.TB, dir string) []byte {
	t.Helper()
	var packed bytes.Buffer
	compressed, err := zstd.NewWriter(&packed, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		t.Fatal(err)
	}
	files := tar.NewWriter(compressed)
	if err := errors.Join(files.AddFS(os.DirFS(dir)), files.Close(), compressed.Close()); err != nil {
		t.Fatal(err)
	}
	return packed.Bytes()
}

// Data returns a temporary copy of the data directory recorded for a released commit.
func Data(t testing.TB, commit string) string {
	t.Helper()
	return Unpack(t, filepath.Join(Dir(t), commit, dataFile))
}

// Unpack extracts a file with the result of [Pack], and returns the temporary directory.
func Unpack(t testing.TB, file string) string {
	t.Helper()
	unpacked, err := zstd.NewReader(bytes.NewReader(Read(t, file)))
	if err != nil {
		t.Fatal(err)
	}
	defer unpacked.Close()
	dir := t.TempDir()
	for files := tar.NewReader(unpacked); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		if h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o700)
		} else {
			var data []byte
			if data, err = io.ReadAll(files); err == nil {
				err = os.WriteFile(path, data, 0o600)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
