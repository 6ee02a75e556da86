// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package catchup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/testutil"
)

var errCut = errors.New("cut here")

// If the connection breaks after every chunk, the fetch still receives each byte only once, and
// ends with the same files as the source.
func TestFetch_ResumesAtEveryChunk(t *testing.T) {
	state := tables(7, 4, 3*chunkSize+100, 1)
	n := newNet(t, map[string]content{"a": state})
	f := n.fetcher(filepath.Join(t.TempDir(), "fetch"))
	broken := true
	n.chunk = func(_, _ string, _ int64, b []byte) ([]byte, error) {
		if broken = !broken; broken {
			return nil, errCut
		}
		return b, nil
	}
	for cuts := 0; ; cuts++ {
		m, dir, err := f.fetch(t.Context(), "a", 1)
		if err == nil {
			if m.Meta.Index != 7 || cuts < 4 {
				t.Fatalf("index %d after %d cuts", m.Meta.Index, cuts)
			}
			state.same(t, dir)
			break
		}
		if !errors.Is(err, errCut) || cuts > 100 {
			t.Fatal(err)
		}
	}
	if got := f.received.Load(); got != state.bytes() {
		t.Errorf("%d bytes came of %d", got, state.bytes())
	}
}

// A process that is killed after any durable step or chunk resumes at its next start, even if the
// source has restarted and lost the checkpoint. It ends with the source's files, and fetches each
// byte once.
func TestFetch_SurvivesAKillAtEveryStep(t *testing.T) {
	for _, sourceDies := range []bool{false, true} {
		t.Run(fmt.Sprintf("source dies: %v", sourceDies), func(t *testing.T) {
			state := tables(7, 3, chunkSize+10, 1)
			n := newNet(t, map[string]content{"a": state})
			steps := map[string]bool{}
			for kill := 0; ; kill++ {
				dir := filepath.Join(t.TempDir(), "fetch")
				first, step := n.fetcher(dir), 0
				var mu sync.Mutex
				first.afterStep = func(name string) error {
					mu.Lock()
					defer mu.Unlock()
					step++
					if step == kill+1 {
						steps[name] = true
					}
					if step > kill {
						return errCut
					}
					return nil
				}
				_, _, err := first.fetch(t.Context(), "a", 1)
				if err != nil && !errors.Is(err, errCut) {
					t.Fatal(err)
				}
				killed := err != nil
				if sourceDies {
					n.down("a")
					n.up("a")
				}
				second := n.fetcher(dir)
				_, files, err := second.fetch(t.Context(), "a", 1)
				if err != nil {
					t.Fatalf("kill after step %d: %v", kill, err)
				}
				state.same(t, files)
				if got := first.received.Load() + second.received.Load(); got != state.bytes() {
					t.Errorf("kill after step %d: %d bytes came of %d", kill, got, state.bytes())
				}
				if !killed {
					break
				}
			}
			if want := map[string]bool{"clear": true, "manifest": true, "chunk": true, "file": true, "complete": true}; !maps.Equal(steps, want) {
				t.Errorf("killed after %v, not %v", steps, want)
			}
		})
	}
}

// Invalid data from a broken or hostile source is rejected, nothing is written outside the
// directory, and a later fetch from a good source succeeds.
func TestFetch_RefusesWhatIsNotDeclared(t *testing.T) {
	for name, c := range map[string]struct {
		chunk    func(string, string, int64, []byte) ([]byte, error)
		manifest func(*Manifest)
		want     string
	}{
		"flipped bit": {chunk: func(_, _ string, _ int64, b []byte) ([]byte, error) {
			b = bytes.Clone(b)
			b[0] ^= 1
			return b, nil
		}, want: "checksum does not match"},
		"more bytes": {chunk: func(_, _ string, _ int64, b []byte) ([]byte, error) {
			return append(bytes.Clone(b), 1), nil
		}, want: errTooMuch.Error()},
		"fewer bytes": {chunk: func(_, _ string, _ int64, b []byte) ([]byte, error) {
			return b[:len(b)-1], nil
		}, want: "bytes: unexpected EOF"},
		"name":                {manifest: func(m *Manifest) { m.Files[0].Name = "../000001.sst" }, want: "invalid file list"},
		"absurd size":         {manifest: func(m *Manifest) { m.Files[0].Size = math.MaxInt64 / 2 }, want: "needs"},
		"wrong sum":           {manifest: func(m *Manifest) { m.Files[0].Sum[0] ^= 1 }, want: "checksum does not match"},
		"wrong index":         {manifest: func(m *Manifest) { m.Meta.Index++ }, want: "the storage engine is at index 7"},
		"wrong configuration": {manifest: func(m *Manifest) { m.Meta.Configuration = []byte("others") }, want: "the storage engine is at"},
		"too old":             {manifest: func(m *Manifest) { m.Meta.Index = 3 }, want: "expected at least 5"},
	} {
		t.Run(name, func(t *testing.T) {
			state := tables(7, 2, 1000, 1)
			n := newNet(t, map[string]content{"a": state})
			n.chunk, n.manifest = c.chunk, c.manifest
			base := t.TempDir()
			f := n.fetcher(filepath.Join(base, "fetch"))
			if _, _, err := f.fetch(t.Context(), "a", 5); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("got %v", err)
			}
			if entries, err := os.ReadDir(base); err != nil || len(entries) > 1 {
				t.Fatalf("wrote %v, %v", entries, err)
			}
			n.chunk, n.manifest = nil, nil
			_, dir, err := f.fetch(t.Context(), "a", 5)
			if err != nil {
				t.Fatal(err)
			}
			state.same(t, dir)
		})
	}
}

// Bytes that are corrupt after a restart, as after a power failure, are detected and fetched again.
// Other files are not fetched again, and a stray file is removed.
func TestFetch_DamagedPrefixIsFetchedAgain(t *testing.T) {
	state := tables(7, 3, 2*chunkSize, 1)
	n := newNet(t, map[string]content{"a": state})
	dir := filepath.Join(t.TempDir(), "fetch")
	f := n.fetcher(dir)
	n.chunk = func(_, file string, offset int64, b []byte) ([]byte, error) {
		if file == "000003.sst" && offset > 0 {
			return nil, errCut
		}
		return b, nil
	}
	if _, _, err := f.fetch(t.Context(), "a", 1); !errors.Is(err, errCut) {
		t.Fatal(err)
	}
	damaged := filepath.Join(dir, "files", "000001.sst")
	if err := os.WriteFile(damaged, make([]byte, 2*chunkSize), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "files", "000009.sst"), []byte("stray"), 0o600); err != nil {
		t.Fatal(err)
	}
	missing := state.bytes() - f.received.Load()
	n.chunk = nil
	f = n.fetcher(dir)
	_, files, err := f.fetch(t.Context(), "a", 1)
	if err != nil {
		t.Fatal(err)
	}
	state.same(t, files)
	// The node fetches only the damaged table and the missing bytes.
	if got, want := f.received.Load(), 2*chunkSize+missing; got != want {
		t.Errorf("%d bytes came, not %d", got, want)
	}
}

// A new checkpoint from the same source transfers only the changed tables. Another source has
// different tables, and all of them are fetched.
func TestFetch_KeepsWhatTwoCheckpointsShare(t *testing.T) {
	first, second := tables(7, 3, 1000, 1), tables(9, 4, 1000, 1)
	n := newNet(t, map[string]content{"a": first, "b": tables(9, 4, 1000, 2)})
	f := n.fetcher(filepath.Join(t.TempDir(), "fetch"))
	if _, _, err := f.fetch(t.Context(), "a", 1); err != nil {
		t.Fatal(err)
	}
	n.mu.Lock()
	n.states["a"] = second
	n.mu.Unlock()
	_, dir, err := f.fetch(t.Context(), "a", 8) // the checkpoint at index 7 is too old
	if err != nil {
		t.Fatal(err)
	}
	second.same(t, dir)
	if got, want := f.received.Load(), first.bytes()+1000+int64(len(second["CURRENT"])); got != want {
		t.Errorf("%d bytes came, not %d", got, want)
	}
	if _, dir, err = f.fetch(t.Context(), "b", 1); err != nil {
		t.Fatal(err)
	}
	n.states["b"].same(t, dir)
}

// A full disk ends an attempt to fetch a checkpoint, before the transfer if possible. The files
// that were already fetched are kept.
func TestFetch_FullDisk(t *testing.T) {
	state := tables(7, 3, chunkSize, 1)
	n := newNet(t, map[string]content{"a": state})
	f := n.fetcher(filepath.Join(t.TempDir(), "fetch"))
	f.free = func() (uint64, error) { return 2 * chunkSize, nil }
	if _, _, err := f.fetch(t.Context(), "a", 1); err == nil || !strings.Contains(err.Error(), "free up space") {
		t.Fatal(err)
	}
	if f.received.Load() != 0 {
		t.Error("it began all the same")
	}
	f.free = func() (uint64, error) { return 1 << 40, nil }
	var chunks atomic.Int64
	f.afterStep = func(step string) error {
		if step == "chunk" && chunks.Add(1) == 2 {
			return syscall.ENOSPC
		}
		return nil
	}
	if _, _, err := f.fetch(t.Context(), "a", 1); !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	f.afterStep = nil
	_, dir, err := f.fetch(t.Context(), "a", 1)
	if err != nil {
		t.Fatal(err)
	}
	state.same(t, dir)
	if got := f.received.Load(); got != state.bytes() {
		t.Errorf("%d bytes came of %d", got, state.bytes())
	}
}

// silent is a source that never responds.
type silent struct{ m *Manifest }

func (s silent) Manifest(ctx context.Context, _, _ string, _ uint64, _ func(int64, int64)) (*Manifest, error) {
	if s.m != nil {
		return s.m, nil
	}
	<-ctx.Done()
	return nil, context.Cause(ctx)
}

func (s silent) Read(ctx context.Context, _, _, _ string, _ int64, _ func([]byte) error) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

// Every call to a source fails after the stall timeout if the source sends nothing.
func TestFetch_GivesUpASilentSource(t *testing.T) {
	for name, m := range map[string]*Manifest{"manifest": nil, "file": goodManifest()} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				f := &fetcher{
					fs: disk.OS, dir: filepath.Join(dir, "fetch"), remote: silent{m},
					free: func() (uint64, error) { return 1 << 40, nil }, readMeta: func(string) (fsm.Meta, error) { return fsm.Meta{}, nil },
				}
				begin := time.Now()
				_, _, err := f.fetch(t.Context(), "n1-00000000", 1)
				if err == nil || !strings.Contains(err.Error(), "no data received for 30s") || time.Since(begin) != 30*time.Second {
					t.Errorf("after %v: %v", time.Since(begin), err)
				}
			})
		})
	}
}

// distant is a source behind a link that all transfers share equally.
type distant struct {
	Remote
	roundTrip time.Duration
	// perChunk is the time for which a chunk occupies the link.
	perChunk time.Duration
	reading  atomic.Int64
}

func (d *distant) Read(ctx context.Context, node, id, file string, offset int64, take func([]byte) error) error {
	d.reading.Add(1)
	defer d.reading.Add(-1)
	time.Sleep(d.roundTrip)
	return d.Remote.Read(ctx, node, id, file, offset, func(b []byte) error {
		if !async.Sleep(ctx, time.Duration(d.reading.Load())*d.perChunk) {
			return context.Cause(ctx)
		}
		return take(b)
	})
}

// Many files share a round trip, but not so many that they stall on a thin link.
func TestFetch_AdaptsToTheLink(t *testing.T) {
	const files, roundTrip = 120, 150 * time.Millisecond
	for name, c := range map[string]struct{ perChunk, limit time.Duration }{
		"distant": {0, 10 * roundTrip},
		"thin":    {2 * time.Second, files * 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				state := tables(7, files, 100, 1)
				n := newNet(t, map[string]content{"a": state})
				f := n.fetcher(filepath.Join(t.TempDir(), "fetch"))
				f.remote = &distant{Remote: n, roundTrip: roundTrip, perChunk: c.perChunk}
				begin := time.Now()
				_, dir, err := f.fetch(t.Context(), "a", 1)
				if err != nil {
					t.Fatal(err)
				}
				if took := time.Since(begin); took > c.limit {
					t.Errorf("the fetch took %v of virtual time, want at most %v", took, c.limit)
				}
				if p := f.currentProgress(); p.Done != state.bytes() {
					t.Errorf("the progress is %d bytes, want %d", p.Done, state.bytes())
				}
				state.same(t, dir)
			})
		})
	}
}

// thin is a source behind a link of 1 Mbit/s, which carries one chunk at a time.
type thin struct {
	Remote
	busy chan struct{}
}

func (l thin) Read(ctx context.Context, node, id, file string, offset int64, take func([]byte) error) error {
	return l.Remote.Read(ctx, node, id, file, offset, func(b []byte) error {
		l.busy <- struct{}{}
		isSent := async.Sleep(ctx, time.Duration(len(b))*8*time.Microsecond)
		<-l.busy
		if !isSent {
			return context.Cause(ctx)
		}
		return take(b)
	})
}

// Small files open the window. The large files after them wait for each other for longer than stallTimeout.
func TestFetch_LargeFilesAfterSmallOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := tables(7, maxWindow+20, chunkSize, 1)
		maps.Copy(state, tables(7, maxWindow, 100, 1))
		n := newNet(t, map[string]content{"a": state})
		f := n.fetcher(filepath.Join(t.TempDir(), "fetch"))
		f.remote = thin{Remote: n, busy: make(chan struct{}, 1)}
		_, dir, err := f.fetch(t.Context(), "a", 1)
		if err != nil {
			t.Fatal(err)
		}
		state.same(t, dir)
	})
}

// encrypting holds the keys of the fetching nodes. Nil disables encryption.
var encrypting *encryption.Keys

// Claim: a node with encrypted files fetches each byte once from a node without encryption. Method:
// rerun the fetch tests with keys.
func TestFetch_Encrypted(t *testing.T) {
	testutil.Medium(t)
	secrets, err := encryption.ParseSecrets([]byte("hawser-secret-1:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8"))
	if err != nil {
		t.Fatal(err)
	}
	if encrypting, err = encryption.Create(disk.OS, t.TempDir(), secrets, false); err != nil {
		t.Fatal(err)
	}
	defer func() { encrypting = nil }()
	t.Run("every chunk", TestFetch_ResumesAtEveryChunk)
	t.Run("every step", TestFetch_SurvivesAKillAtEveryStep)
	t.Run("refuses", TestFetch_RefusesWhatIsNotDeclared)
}
