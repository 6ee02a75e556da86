// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/storage/iofault"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/snapshot"
)

// eachKind runs test for plain and encrypted archives and increments. The test's function put writes a
// file with the given agents. If isCopy is set, the file has the name that a purge gives to its copy.
func eachKind(t *testing.T, test func(t *testing.T, secrets encryption.Secrets, put putFunc)) {
	t.Helper()
	key, err := encryption.ParseSecrets([]byte("000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"))
	if err != nil {
		t.Fatal(err)
	}
	for kind, put := range map[string]putFunc{"archive": putArchive, "increment": putIncrement} {
		for form, secrets := range map[string]encryption.Secrets{"plain": nil, "encrypted": key} {
			t.Run(form+" "+kind, func(t *testing.T) { test(t, secrets, put) })
		}
	}
}

type putFunc func(t *testing.T, dir backupstore.Directory, secrets encryption.Secrets, isCopy bool, names ...string) backupstore.File

func putArchive(t *testing.T, dir backupstore.Directory, secrets encryption.Secrets, isCopy bool, names ...string) backupstore.File {
	t.Helper()
	if !isCopy {
		return withAgents(t, dir, noon, secrets, names...)
	}
	other := backupstore.Directory(t.TempDir())
	f, err := purge(secrets, "a").In(t.Context(), other, withAgents(t, other, noon, secrets, append([]string{"a"}, names...)...))
	if err := errors.Join(err, os.Rename(filepath.Join(string(other), f.Name), filepath.Join(string(dir), f.Name))); err != nil {
		t.Fatal(err)
	}
	return f
}

func putIncrement(t *testing.T, dir backupstore.Directory, secrets encryption.Secrets, isCopy bool, names ...string) backupstore.File {
	t.Helper()
	if isCopy {
		other := backupstore.Directory(t.TempDir())
		f, err := purge(secrets, "a").In(t.Context(), other, putIncrement(t, other, secrets, false, append([]string{"a"}, names...)...))
		if err := errors.Join(err, os.Rename(filepath.Join(string(other), f.Name), filepath.Join(string(dir), f.Name))); err != nil {
			t.Fatal(err)
		}
		return f
	}
	h := increment.Header{
		ClusterID: [16]byte{0x3f, 0x2a, 0x9c, 0x1d}, Generation: 1, CreatedAt: noon,
		From: snapshot.Position{Offset: 1, Time: 1}, To: snapshot.Position{Offset: 2, Time: 2},
	}
	f := backupstore.IncrementOf(h)
	if err := backupstore.Write(t.Context(), dir, f.Name, secrets, func(out io.Writer) error {
		w, err := increment.NewWriter(out, h)
		for _, name := range names {
			id := hawser.AgentID{Namespace: "default", Name: name}
			err = errors.Join(err, w.Put(increment.AgentKey(id), []hawser.AgentID{id}, &snapshot.Agent{ID: id, Head: 1, Floor: 1}))
		}
		return errors.Join(err, w.Close())
	}); err != nil {
		t.Fatal(err)
	}
	return f
}

func verifyFile(ctx context.Context, p backupstore.Place, f backupstore.File, secrets encryption.Secrets) error {
	if f.IsIncrement() {
		return backupstore.VerifyIncrement(ctx, p, f, secrets)
	}
	a, done, err := backupstore.Open(ctx, p, f.Name, secrets)
	if err != nil {
		return err
	}
	return errors.Join(backupstore.Verify(ctx, a, func(context.Context, int64) error { return nil }), done())
}

// contents verifies the files in dir, and returns the sorted lists of their agents.
func contents(t *testing.T, dir backupstore.Directory, secrets encryption.Secrets) (found []string) {
	t.Helper()
	files, err := dir.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		var agents []string
		list := backupstore.Purge{Secrets: secrets, Gone: func(_ snapshot.Header, id hawser.AgentID) (bool, error) {
			agents = append(agents, id.Name)
			return false, nil
		}}
		_, err := list.In(t.Context(), dir, f)
		if err := errors.Join(err, verifyFile(t.Context(), dir, f, secrets)); err != nil {
			t.Fatal(err)
		}
		found = append(found, strings.Join(agents, " "))
	}
	slices.Sort(found)
	return found
}

// flaky is a directory whose reads fail.
type flaky struct {
	backupstore.Directory
	// fault returns the number of bytes that a read returns, and its error.
	fault func(off int64, n int) (int, error)
	// removed lists the removed files.
	removed []string
}

func (p *flaky) Open(ctx context.Context, name string) (backupstore.Content, error) {
	if _, err := p.fault(0, 0); err != nil {
		return nil, iofault.Wrap(err)
	}
	in, err := p.Directory.Open(ctx, name)
	return flakyContent{in, p}, err
}

func (p *flaky) Remove(ctx context.Context, f backupstore.File) error {
	p.removed = append(p.removed, f.Name)
	return p.Directory.Remove(ctx, f)
}

type flakyContent struct {
	backupstore.Content
	place *flaky
}

func (c flakyContent) ReadAt(p []byte, off int64) (int, error) {
	allowed, fault := c.place.fault(off, len(p))
	n, err := c.Content.ReadAt(p[:allowed], off)
	if fault != nil {
		err = fault
	}
	return n, err
}

var readFaults = []error{io.EOF, io.ErrUnexpectedEOF, fmt.Errorf("get: %w", io.EOF)}

// isPlainFailure reports whether err is a failure that no caller can take for a fact about the file.
func isPlainFailure(err error) bool {
	misleading := []error{io.EOF, io.ErrUnexpectedEOF, hawser.ErrCorrupt, encryption.ErrDamaged, fs.ErrNotExist}
	return iofault.Is(err) && !slices.ContainsFunc(misleading, func(target error) bool { return errors.Is(err, target) })
}

// Claim: an unreadable byte fails a verification and a purge without being called damage, while a
// modified byte matches ErrCorrupt. Neither changes a file. Method: try every offset.
func TestFault_AtEveryOffset(t *testing.T) {
	testutil.Medium(t)
	eachKind(t, func(t *testing.T, secrets encryption.Secrets, put putFunc) {
		dir := backupstore.Directory(t.TempDir())
		f := put(t, dir, secrets, false, "a", "b", "c")
		file, err := os.ReadFile(filepath.Join(string(dir), f.Name))
		if err != nil {
			t.Fatal(err)
		}
		for at := range int64(len(file)) {
			p := &flaky{Directory: dir, fault: func(off int64, n int) (int, error) {
				if off <= at && at < off+int64(n) {
					return int(at - off), readFaults[at%int64(len(readFaults))]
				}
				return n, nil
			}}
			_, purgeErr := purge(secrets, "a").In(t.Context(), p, f)
			if err := verifyFile(t.Context(), p, f, secrets); !isPlainFailure(err) || !isPlainFailure(purgeErr) || len(p.removed) > 0 {
				t.Fatalf("byte %d is unreadable: verify: %v; purge: %v; removed %q", at, err, purgeErr, p.removed)
			}
		}
		if got := contents(t, dir, secrets); !slices.Equal(got, []string{"a b c"}) {
			t.Errorf("the files contain %q", got)
		}
		for at := range file {
			file[at] ^= 1
			if err := os.WriteFile(filepath.Join(string(dir), f.Name), file, 0o600); err != nil {
				t.Fatal(err)
			}
			err := verifyFile(t.Context(), dir, f, secrets)
			isOtherHeader := errors.Is(err, encryption.ErrLocked) || errors.Is(err, hawser.ErrUnimplemented)
			if !errors.Is(err, hawser.ErrCorrupt) && !isOtherHeader || iofault.Is(err) {
				t.Fatalf("byte %d is modified: %v", at, err)
			}
			file[at] ^= 1
		}
	})
}

// Claim: a purge whose read fails removes nothing, writes no incomplete copy and no second copy, and
// succeeds when it is repeated. Method: fail each request, with and without a copy from an earlier purge.
func TestPurge_FaultAtEveryRequest(t *testing.T) {
	testutil.Medium(t)
	eachKind(t, func(t *testing.T, secrets encryption.Secrets, put putFunc) {
		for _, hasCopy := range []bool{false, true} {
			for failing, requests := 1, 1; failing <= requests; failing++ {
				dir := backupstore.Directory(t.TempDir())
				f := put(t, dir, secrets, false, "a", "b", "c")
				if hasCopy {
					put(t, dir, secrets, true, "b", "c")
				}
				requests = 0
				var mu sync.Mutex // the verification of an archive reads in parallel
				p := &flaky{Directory: dir, fault: func(_ int64, n int) (int, error) {
					mu.Lock()
					defer mu.Unlock()
					if requests++; requests == failing {
						return n / 2, readFaults[failing%len(readFaults)]
					}
					return n, nil
				}}
				_, err := purge(secrets, "a").In(t.Context(), p, f)
				got := strings.Join(contents(t, dir, secrets), ", ")
				if isHit := requests >= failing; isHit {
					requests = failing + 1
					// The last requests for an increment follow the removal of the original.
					isIntact := got == "a b c" || got == "a b c, b c" || got == "b c" && f.IsIncrement() && hasCopy
					if !isPlainFailure(err) || !isIntact || len(p.removed) > 0 && got != "b c" {
						t.Fatalf("request %d fails: %v; the files contain %q; removed %q", failing, err, got, p.removed)
					}
					_, err = purge(secrets, "a").All(t.Context(), dir, "")
					got = strings.Join(contents(t, dir, secrets), ", ")
				}
				if err != nil || got != "b c" {
					t.Fatalf("after a fault in request %d: %v; the files contain %q", failing, err, got)
				}
			}
		}
	})
}

// Claim: a purge does not replace a file with an existing copy that lacks other agents, as release 0.3.0
// could write, or that is not encrypted. It names the copy, and removes neither file.
func TestPurge_UnfitCopy(t *testing.T) {
	eachKind(t, func(t *testing.T, secrets encryption.Secrets, put putFunc) {
		check := func(copySecrets encryption.Secrets, problem string, agents ...string) {
			dir := backupstore.Directory(t.TempDir())
			put(t, dir, secrets, false, "a", "b", "c")
			unfit := put(t, dir, copySecrets, true, agents...)
			r, err := purge(secrets, "a").All(t.Context(), dir, "")
			if err != nil || r.Failed == nil || !strings.Contains(r.Failed.Error(), unfit.Name+" "+problem) || len(contents(t, dir, secrets)) != 2 {
				t.Fatalf("%+v, %v; the files contain %q", r, err, contents(t, dir, secrets))
			}
			if err := dir.Remove(t.Context(), unfit); err != nil {
				t.Fatal(err)
			}
			if r, err = purge(secrets, "a").All(t.Context(), dir, ""); err != nil || r.Failed != nil || !slices.Equal(contents(t, dir, secrets), []string{"b c"}) {
				t.Errorf("without the copy: %+v, %v", r, err)
			}
		}
		check(secrets, "differs", "b")
		if secrets != nil {
			check(nil, "is not encrypted", "b", "c")
		}
	})
}

// lagging is a directory whose first listings return old.
type lagging struct {
	backupstore.Directory
	old   []backupstore.File
	stale int
}

func (l *lagging) List(ctx context.Context) ([]backupstore.File, error) {
	if l.stale--; l.stale >= 0 {
		return slices.Clone(l.old), nil
	}
	return l.Directory.List(ctx)
}

// Claim: if a listing shows a file that another purge has renamed, a purge finds the new name or fails.
func TestPurge_StaleListing(t *testing.T) {
	eachKind(t, func(t *testing.T, secrets encryption.Secrets, put putFunc) {
		for stale, want := range map[int]string{2: "c", 1000: "b c"} {
			dir := backupstore.Directory(t.TempDir())
			f := put(t, dir, secrets, false, "a", "b", "c")
			if _, err := purge(secrets, "a").In(t.Context(), dir, f); err != nil {
				t.Fatal(err)
			}
			var err error
			synctest.Test(t, func(t *testing.T) {
				_, err = purge(secrets, "b").All(t.Context(), &lagging{dir, []backupstore.File{f}, stale}, "")
			})
			// Empty the pools: a compressor that the bubble created has channels that only the bubble may use.
			runtime.GC()
			runtime.GC()
			if got := contents(t, dir, secrets); !slices.Equal(got, []string{want}) || (err == nil) != (want == "c") {
				t.Errorf("%d stale listings: %v; the files contain %q", stale, err, got)
			}
		}
	})
}

// Claim: Prune removes nothing while it cannot read an archive that it would keep.
func TestPrune_ReadFails(t *testing.T) {
	dir := backupstore.Directory(t.TempDir())
	for hour := range 6 {
		write(t, dir, ours, noon.Add(time.Duration(hour)*time.Hour))
	}
	files, _, err := backupstore.List(t.Context(), dir, ours)
	if err != nil {
		t.Fatal(err)
	}
	removed, _, err := backupstore.Prune{Before: noon.Add(24 * time.Hour), Span: 24 * time.Hour, Check: func(f backupstore.File, _ bool) error {
		if f == files[1] {
			return iofault.Wrap(io.EOF)
		}
		return nil
	}}.In(t.Context(), dir, files)
	if removed > 0 || !isPlainFailure(err) {
		t.Errorf("removed %d archives: %v", removed, err)
	}
}
