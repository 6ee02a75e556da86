// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package encryption

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

const (
	firstKey  = "hawser-secret-1:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8"
	secondKey = "202122232425262728292a2b2c2d2e2f303132333435363738393a3b3c3d3e3f"
)

func secrets(t *testing.T, lines string) Secrets {
	t.Helper()
	s, err := ParseSecrets([]byte(lines))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func newTestKeys(t *testing.T, plain bool) *Keys {
	t.Helper()
	k, err := Create(disk.OS, t.TempDir(), secrets(t, firstKey), plain)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// noise returns n pseudo-random bytes for seed.
func noise(seed uint64, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)}).Read(b)
	return b
}

func writeFile(t *testing.T, k *Keys, path string, parts ...[]byte) {
	t.Helper()
	w, err := k.Create(disk.OS, path)
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range parts {
		if _, err := w.Write(part); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(w.Sync(), w.Close()); err != nil {
		t.Fatal(err)
	}
}

func readFileAt(k *Keys, path string) ([]byte, error) {
	f, err := k.Open(disk.OS, path)
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	b := make([]byte, size)
	_, err = f.ReadAt(b, 0)
	return b, errors.Join(err, f.Close())
}

// Claim: reads at any offset and length return the written data, and the plaintext is not on disk.
// Method: write files with sizes near block boundaries in chunks, with syncs in between.
func TestFile_ReadsWhatWasWritten(t *testing.T) {
	k := newTestKeys(t, false)
	rng := rand.New(rand.NewPCG(1, 2))
	for _, name := range []string{"000001.sst", "MANIFEST-000001"} {
		for _, size := range []int{0, 1, blockSize - 1, blockSize, blockSize + 1, 3 * blockSize, 20*blockSize + 77} {
			path := filepath.Join(t.TempDir(), name)
			want := noise(uint64(size), size)
			w, err := k.Create(disk.OS, path)
			if err != nil {
				t.Fatal(err)
			}
			for rest := want; len(rest) > 0; {
				n := min(len(rest), 1+rng.IntN(2*blockSize))
				if _, err := w.Write(bytes.Clone(rest[:n])); err != nil {
					t.Fatal(err)
				}
				if rest = rest[n:]; rng.IntN(3) == 0 {
					if err := w.Sync(); err != nil {
						t.Fatal(err)
					}
				}
			}
			if err := w.Close(); err != nil {
				t.Fatal(err)
			}
			got, err := readFileAt(k, path)
			if err != nil || !bytes.Equal(got, want) {
				t.Fatalf("%s of %d bytes: read %d bytes, error %v", name, size, len(got), err)
			}
			f, err := k.Open(disk.OS, path)
			if err != nil {
				t.Fatal(err)
			}
			for range 50 {
				off, n := rng.IntN(size+2), rng.IntN(3*blockSize)
				p := make([]byte, n)
				read, err := f.ReadAt(p, int64(off))
				rest := want[min(off, size):]
				if read != min(n, len(rest)) || !bytes.Equal(p[:read], rest[:read]) || (err != nil) != (read < n) || err != nil && !errors.Is(err, io.EOF) {
					t.Fatalf("%s of %d bytes: read %d of %d at %d: %v", name, size, read, n, off, err)
				}
			}
			if err := f.Close(); err != nil {
				t.Fatal(err)
			}
			if raw, err := os.ReadFile(path); err != nil || size > 64 && bytes.Contains(raw, want[:32]) {
				t.Fatalf("%s holds what was written: %v", name, err)
			}
		}
	}
}

// Claim: a modified, truncated or moved table is rejected. Method: flip each byte of a small table,
// swap records within it and with another table, and rename it.
func TestFile_RejectsModifiedOrMovedData(t *testing.T) {
	k, dir := newTestKeys(t, false), t.TempDir()
	one, two := filepath.Join(dir, "000001.sst"), filepath.Join(dir, "000002.sst")
	content := noise(1, 2*blockSize+100)
	writeFile(t, k, one, content)
	writeFile(t, k, two, content)
	a, err := os.ReadFile(one)
	if err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(two)
	if err != nil {
		t.Fatal(err)
	}
	refused := func(what string, raw []byte) {
		t.Helper()
		if err := os.WriteFile(one, raw, 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := readFileAt(k, one); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: read %d bytes, error %v", what, len(got), err)
		}
	}
	for i := 0; i < len(a); i += 1 + i/headerSize*97 {
		changed := bytes.Clone(a)
		changed[i] ^= 1
		refused("a flipped bit", changed)
	}
	record := func(raw []byte, block int64) []byte { return raw[blockOffset(block):][:recordSize] }
	swapped := bytes.Clone(a)
	copy(record(swapped, 0), record(a, 1))
	copy(record(swapped, 1), record(a, 0))
	refused("records in another order", swapped)
	mixed := bytes.Clone(a)
	copy(record(mixed, 1), record(b, 1))
	refused("a record of another file", mixed)
	refused("a file cut after a block", a[:blockOffset(2)])
	refused("a file cut within a block", a[:blockOffset(1)+1000])
	refused("another file", b)
	refused("a file that is not encrypted", content)
	if err := os.WriteFile(one, a, 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := readFileAt(k, one); err != nil || !bytes.Equal(got, content) {
		t.Fatalf("the file itself is refused: %v", err)
	}
}

// Claim: a stream truncated at any offset yields all complete writes before that offset.
func TestStream_EndsWithAWholeWrite(t *testing.T) {
	k := newTestKeys(t, false)
	path := filepath.Join(t.TempDir(), "1.wal")
	var writes [][]byte
	for i := range 9 {
		writes = append(writes, noise(uint64(i), 1+i*i))
	}
	writeFile(t, k, path, writes...)
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	whole, ends := 0, headerSize
	var want []byte
	for cut := headerSize; cut <= len(raw); cut++ {
		if whole < len(writes) && cut == ends+overhead+len(writes[whole]) {
			ends, want = cut, append(want, writes[whole]...)
			whole++
		}
		torn := bytes.Clone(raw[:cut])
		if cut < len(raw) { // append garbage after the truncation point
			torn = append(append(torn, raw[cut]^1), make([]byte, 100)...)
		}
		if err := os.WriteFile(path, torn, 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := readFileAt(k, path); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("cut at %d: read %d bytes, want %d, error %v", cut, len(got), len(want), err)
		}
	}
	if whole != len(writes) {
		t.Fatalf("saw %d writes", whole)
	}
}

// recorder records every write to a file.
type recorder struct {
	*os.File
	records [][]byte
}

func (r *recorder) WriteAt(p []byte, off int64) (int, error) {
	r.records = append(r.records, bytes.Clone(p))
	return r.File.WriteAt(p, off)
}

// Claim: no two writes to a file use the same nonce, even when a table's last block is rewritten.
func TestWriter_NeverRepeatsANonce(t *testing.T) {
	k := newTestKeys(t, false)
	for _, name := range []string{"000001.sst", "MANIFEST-000001"} {
		var disk *recorder
		w, err := k.CreateWith(filepath.Join(t.TempDir(), name), func(path string) (Raw, error) {
			f, err := os.Create(path)
			disk = &recorder{File: f}
			return disk, err
		})
		if err != nil {
			t.Fatal(err)
		}
		for i := range 300 {
			if _, err := w.Write(noise(uint64(i), 500)); err != nil {
				t.Fatal(err)
			}
			if err := w.Sync(); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		seen := map[string]bool{}
		for _, record := range disk.records[1:] { // skip the first write, which is the file's header
			nonce := string(record[:headSize])
			if seen[nonce] {
				t.Fatalf("%s: a nonce was used twice", name)
			}
			seen[nonce] = true
		}
		if len(seen) < 300 {
			t.Fatalf("%s: saw %d records", name, len(seen))
		}
	}
}

// Claim: an interrupted table write resumes after the last complete block.
func TestResume_ContinuesAfterLastBlock(t *testing.T) {
	k, dir := newTestKeys(t, false), t.TempDir()
	path, aside := filepath.Join(dir, "000001.sst"), filepath.Join(dir, "aside")
	content := noise(1, 5*blockSize)
	for _, cut := range []int{0, headerSize, headerSize + recordSize + 5, headerSize + 3*recordSize} {
		writeFile(t, k, path, content)
		if err := os.Truncate(path, int64(cut)); err != nil {
			t.Fatal(err)
		}
		var have bytes.Buffer
		w, err := k.Resume(disk.OS, path, aside, &have)
		if err != nil {
			t.Fatal(err)
		}
		if n := max(0, cut-headerSize) / recordSize * blockSize; !bytes.Equal(have.Bytes(), content[:n]) {
			t.Fatalf("cut at %d: has %d bytes, want %d", cut, have.Len(), n)
		}
		if _, err := w.Write(content[have.Len():]); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if got, err := readFileAt(k, path); err != nil || !bytes.Equal(got, content) {
			t.Fatalf("cut at %d: %v", cut, err)
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
}
