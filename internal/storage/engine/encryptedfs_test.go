// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// encrypting holds the encryption keys that the function small adds to a store's options, or nil.
var encrypting *encryption.Keys

func newKeys(t *testing.T, dir string, plain bool) *encryption.Keys {
	t.Helper()
	secrets, err := encryption.ParseSecrets([]byte("hawser-secret-1:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8"))
	if err != nil {
		t.Fatal(err)
	}
	keys, err := encryption.Create(disk.OS, dir, secrets, plain)
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

// Claim: an encrypted store gives the same guarantees as a plain one, including after power
// failures. Method: rerun those tests with keys.
func TestEncrypted_SameGuaranteesAsPlain(t *testing.T) {
	encrypting = newKeys(t, t.TempDir(), false)
	defer func() { encrypting = nil }()
	for name, test := range map[string]func(*testing.T){
		"reads":       TestDB_ReadsWhatWasCommitted,
		"durable":     TestDB_DurableAfterFlushOnly,
		"power cut":   TestDB_PowerCutKeepsPrefix,
		"fails":       TestDB_FailsPermanently,
		"no retry":    TestDB_DoesNotRetryFlush,
		"checkpoint":  TestDB_Checkpoint,
		"long values": TestBlob_KeepsWhatWasCommitted,
		"blob damage": TestBlob_DamageFailsTheEngine,
		"refuses":     TestOpen_Refuses,
		"home":        TestHome_Open,
		"create":      TestHome_CreateIsAtomic,
		"system":      TestOpenHome_SystemErrorsAreNotDamage,
	} {
		t.Run(name, test)
	}
}

const planted = "the-name-of-an-agent-that-nobody-may-know"

// plant commits and flushes n keys whose values contain the marker text in the constant planted.
func plant(t *testing.T, d *DB, from, n int) {
	t.Helper()
	b := d.NewBatch()
	for i := from; i < from+n; i++ {
		b.Set(fmt.Appendf(nil, "%s/%06d", planted, i), bytes.Repeat([]byte(planted), 20))
	}
	if err := errors.Join(b.Commit(), d.Flush()); err != nil {
		t.Fatal(err)
	}
}

func countPlanted(t *testing.T, d *DB) (n int) {
	t.Helper()
	it, err := d.Iter([]byte(planted), []byte(planted+"0"))
	if err != nil {
		t.Fatal(err)
	}
	for it.Next() {
		n++
	}
	if err := it.Close(); err != nil {
		t.Fatal(err)
	}
	return n
}

// filesWith returns the files below dir that hold the planted text.
func filesWith(t *testing.T, dir, text string) (found []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		if bytes.Contains(b, []byte(text)) {
			found = append(found, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// Claim: a plain store can be encrypted while in use, and no plaintext remains.
func TestEncrypted_EncryptsAPlainStoreInUse(t *testing.T) {
	dir := t.TempDir()
	state := filepath.Join(dir, "state")
	_, d, err := OpenStoreDir(state, Options{})
	if err != nil {
		t.Fatal(err)
	}
	plant(t, d, 0, 1000)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if len(filesWith(t, dir, planted)) == 0 {
		t.Fatal("a plain store does not hold the planted text: the test shows nothing")
	}
	keys := newKeys(t, dir, true)
	_, d, err = OpenStoreDir(state, Options{Keys: keys, CacheBytes: 1, MemTableBytes: 64 << 10})
	if err != nil {
		t.Fatal(err)
	}
	var stop atomic.Bool
	written := make(chan int)
	go func() {
		n := 1000
		for ; !stop.Load() && !t.Failed(); n += 10 {
			plant(t, d, n, 10)
			if got := countPlanted(t, d); got != n+10 {
				t.Errorf("there are %d keys, want %d", got, n+10)
			}
		}
		written <- n
	}()
	renewal := encryption.Renewal{Files: []string{"state"}, Rate: flowcontrol.NewThrottle(1<<40, nil)}
	for range 5 {
		if err := keys.Next(); err != nil {
			t.Fatal(err)
		}
		for rest := int64(1); rest > 0 && !t.Failed(); { // repeat, because Renew skips tables that are still being written
			share, err := keys.Renew(t.Context(), renewal)
			if err != nil {
				t.Fatal(err)
			}
			rest = share.Remaining()
		}
	}
	stop.Store(true)
	want := <-written
	if found := filesWith(t, dir, planted[:12]); len(found) > 0 {
		t.Errorf("files with text in clear: %v", found)
	}
	if err := d.Discard(); err != nil {
		t.Fatal(err)
	}
	if _, d, err = OpenStoreDir(state, Options{Keys: keys}); err != nil {
		t.Fatal(err)
	}
	if got := countPlanted(t, d); got != want {
		t.Errorf("there are %d keys after a restart, want %d", got, want)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
}

// Claim: a table with a flipped bit and a table swapped for another are both reported as damage.
func TestEncrypted_DetectsDamage(t *testing.T) {
	for name, harm := range map[string]func(t *testing.T, tables []string){
		"a flipped bit": func(t *testing.T, tables []string) {
			t.Helper()
			b, err := os.ReadFile(tables[0])
			if err != nil {
				t.Fatal(err)
			}
			b[len(b)/3] ^= 4
			if err := os.WriteFile(tables[0], b, 0o600); err != nil {
				t.Fatal(err)
			}
		},
		"another table": func(t *testing.T, tables []string) {
			t.Helper()
			if err := os.Rename(tables[1], tables[0]); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			opts := Options{Keys: newKeys(t, dir, false)}
			d := mustOpen(t, filepath.Join(dir, "db"), opts)
			plant(t, d, 0, 3000)
			plant(t, d, 3000, 3000)
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
			tables, err := filepath.Glob(filepath.Join(dir, "db", "*.sst"))
			if err != nil || len(tables) < 2 {
				t.Fatalf("%v, %v", tables, err)
			}
			harm(t, tables)
			d, err = Open(filepath.Join(dir, "db"), opts)
			if err == nil {
				it, iterErr := d.Iter([]byte(planted), []byte(planted+"0"))
				if err = iterErr; err == nil {
					for it.Next() {
						if !strings.HasPrefix(string(it.Key()), planted) {
							t.Fatal("a key that nobody wrote")
						}
					}
					err = it.Close()
				}
			}
			if stopped, ok := errors.AsType[*halt.Error](err); !ok || stopped.Reason != halt.Damaged {
				t.Fatalf("error %v, want damage", err)
			}
		})
	}
}
