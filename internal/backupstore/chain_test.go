// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/snapshot"
)

// observedPlace calls onRead before each read, and fails the read with its error. It adds padding to the
// listed size of each increment.
type observedPlace struct {
	backupstore.Place
	onRead  func(name string, offset int64, length int) error
	padding int64
}

func (p *observedPlace) List(ctx context.Context) ([]backupstore.File, error) {
	files, err := p.Place.List(ctx)
	for i := range files {
		if files[i].IsIncrement() {
			files[i].Size += p.padding
		}
	}
	return files, err
}

func (p *observedPlace) Open(ctx context.Context, name string) (backupstore.Content, error) {
	c, err := p.Place.Open(ctx, name)
	return observedContent{c, p, name}, err
}

type observedContent struct {
	backupstore.Content
	place *observedPlace
	name  string
}

func (c observedContent) ReadAt(b []byte, offset int64) (int, error) {
	if c.place.onRead != nil {
		if err := c.place.onRead(c.name, offset, len(b)); err != nil {
			return 0, err
		}
	}
	return c.Content.ReadAt(b, offset)
}

// newChainPlace returns an empty location, and the directory that it has made the temporary directory.
func newChainPlace(t *testing.T) (p *observedPlace, temp string) {
	t.Helper()
	p, temp = &observedPlace{Place: backupstore.Directory(t.TempDir())}, t.TempDir()
	t.Setenv("TMPDIR", temp)
	return p, temp
}

// bytesIn returns the total size of the files below dir.
func bytesIn(dir string) (size int64) {
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return nil //nolint:nilerr // a file that was removed during the walk has no size
		}
		if info, err := e.Info(); err == nil {
			size += info.Size()
		}
		return nil
	})
	return size
}

func wantEmpty(t *testing.T, dir string) {
	t.Helper()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the temporary directory contains %v: %v", left, err)
	}
}

// Claim: a chain has exactly the bytes of a full archive of its state, and its temporary space depends only
// on the increment. Opening it reads the full archive about once. An open chain has no name in the
// temporary directory, and its temporary file is encrypted.
func TestOpenChain_NeedsSpaceForIncrementsOnly(t *testing.T) {
	testutil.Long(t)
	for name, s := range map[string]chainSample{
		"one change":           {agents: 4, versions: 100, size: 30_000, changed: 4},
		"every agent changes":  {agents: 6, versions: 80, size: 30_000, changed: 1, isText: true},
		"many small agents":    {agents: 10_000, versions: 1, size: 100, changed: 2000},
		"forks take over":      {agents: 6, versions: 80, size: 30_000, changed: 2, hasForks: true},
		"messages and effects": {agents: 20, versions: 1, size: 5000, work: 50, changed: 1, isText: true},
		"encrypted":            {agents: 6, versions: 50, size: 30_000, work: 5, changed: 1, secrets: sampleSecrets(t, 1)},
		"larger than caches":   {agents: 1, versions: 800, size: 50_000, changed: 1},
	} {
		t.Run(name, func(t *testing.T) {
			p, temp := newChainPlace(t)
			base, last, want := s.write(t, p)
			var peak, read, reads int64
			p.onRead = func(_ string, _ int64, length int) error {
				if read, reads = read+int64(length), reads+1; reads < 100 || reads%100 == 0 {
					peak = max(peak, bytesIn(temp))
				}
				return nil
			}
			chain, err := backupstore.OpenChain(t.Context(), p, last, s.secrets, increment.Selection{})
			if err != nil {
				t.Fatal(err)
			}
			p.onRead = nil
			wantEmpty(t, temp)
			patch, err := io.ReadAll(io.NewSectionReader(chain.Patch(), 0, 1<<40))
			if err != nil {
				t.Fatal(err)
			}
			if used := peak + int64(len(patch)); used > 3*last.Size+16<<10 {
				t.Errorf("an archive of %d bytes and an increment of %d bytes have used %d bytes", base.Size, last.Size, used)
			}
			if read > base.Size*5/2 {
				t.Errorf("read %d bytes for an archive of %d bytes", read, base.Size)
			}
			if _, _, key, err := encryption.OpenArchive(bytes.NewReader(patch), int64(len(patch)), s.secrets); err != nil || (key != "") != (s.secrets != nil) {
				t.Errorf("the temporary file has the key %q: %v", key, err)
			}
			report, err := chain.VerifyAtOnce(t.Context(), 4, nil)
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(report.Err(), chain.Close()); err != nil || chain.SHA256() != want {
				t.Errorf("the chain has SHA-256 %s, want %s: %v", chain.SHA256(), want, err)
			}
		})
	}
}

var smallChain = chainSample{agents: 3, versions: 2, size: 100, work: 1, changed: 2}

// longChain is long enough that opening it does not cache its last agent.
var longChain = chainSample{agents: 8, versions: 3, size: 30_000, changed: 2}

// Claim: if the increments do not fit in the temporary directory, OpenChain reads only headers, and its
// error has the directory, the need, the free space and the remedy. A selection that fits is not refused.
func TestOpenChain_ChecksSpaceFirst(t *testing.T) {
	p, temp := newChainPlace(t)
	_, last, _ := smallChain.write(t, p)
	p.padding = 1e18
	p.onRead = func(name string, offset int64, _ int) error {
		if name == last.Name && offset > 0 {
			t.Error("the records were read before the check")
		}
		return nil
	}
	_, err := backupstore.OpenChain(t.Context(), p, last, nil, increment.Selection{})
	for _, want := range []string{"about 3000000000001.", temp + " has only ", " MB free", "TMPDIR"} {
		if err == nil || errors.Is(err, hawser.ErrCorrupt) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	wantEmpty(t, temp)
	p.onRead = nil
	chain, err := backupstore.OpenChain(t.Context(), p, last, nil, increment.Selection{Namespace: "default", Prefix: sampleID("agent", 2).Name})
	if err != nil {
		t.Fatal(err)
	}
	if s := chain.Summary(); chain.Close() != nil || s.Agents != 1 || s.Versions != 3 {
		t.Errorf("the selection has %+v", s)
	}
}

// Claim: a disk that fills is reported as that, and neither as damage nor as the failure of a node.
func TestExplainFull(t *testing.T) {
	store := &halt.Error{Reason: halt.Engine, Err: &fs.PathError{Op: "write", Err: syscall.ENOSPC}}
	err := backupstore.ExplainFull(&backupstore.BrokenChainError{Err: errors.Join(hawser.ErrCorrupt, store)})
	if !errors.Is(err, syscall.ENOSPC) || errors.Is(err, hawser.ErrCorrupt) || errors.Is(err, store) || !strings.Contains(err.Error(), "TMPDIR") {
		t.Error(err)
	}
}

// Claim: whichever read of the location fails, opening and verifying a chain returns that error. It does not
// report damage, and does not use the older archive or return a part of the state.
func TestOpenChain_PassesOnReadErrors(t *testing.T) {
	testutil.Medium(t)
	for _, secrets := range []encryption.Secrets{nil, sampleSecrets(t, 1)} {
		p, temp := newChainPlace(t)
		s := smallChain
		s.secrets = secrets
		base, last, want := s.write(t, p)
		older := backupstore.Name(base.Cluster, base.At.Add(-time.Hour))
		if err := os.Link(filepath.Join(p.String(), base.Name), filepath.Join(p.String(), older)); err != nil {
			t.Fatal(err)
		}
		for _, cause := range []error{io.EOF, io.ErrUnexpectedEOF, os.NewSyscallError("connect", syscall.EPERM)} {
			fault := &net.OpError{Op: "read", Err: cause}
			for n, hasFailed := int64(1), true; hasFailed; n++ {
				var reads atomic.Int64
				p.onRead = func(string, int64, int) error {
					if reads.Add(1) == n {
						return fault
					}
					return nil
				}
				chain, err := backupstore.OpenChain(t.Context(), p, last, secrets, increment.Selection{})
				if err == nil {
					var report *snapshot.Report
					if report, err = chain.Verify(t.Context(), nil); err == nil && (!report.OK() || chain.SHA256() != want || chain.Files[0] != base) {
						t.Errorf("%v in read %d: got %v: %v", fault, n, chain.Files, report.Err())
					}
					err = errors.Join(err, chain.Close())
				}
				_, isBroken := errors.AsType[*backupstore.BrokenChainError](err)
				if hasFailed = reads.Load() >= n; err != nil && !errors.Is(err, fault) || isBroken || errors.Is(err, hawser.ErrCorrupt) {
					t.Fatalf("%v in read %d: %v", fault, n, err)
				}
			}
		}
		wantEmpty(t, temp)
	}
}

// Claim: a full archive that needs another key is reported as that, and not as damage.
func TestOpenChain_MissingKey(t *testing.T) {
	p, _ := newChainPlace(t)
	s := smallChain
	s.secrets = sampleSecrets(t, 1)
	base, last, _ := s.write(t, p)
	if err := errors.Join(p.Remove(t.Context(), base), backupstore.Write(t.Context(), p, base.Name, sampleSecrets(t, 2), func(out io.Writer) error {
		_, err := s.archive(out, false)
		return err
	})); err != nil {
		t.Fatal(err)
	}
	for _, secrets := range []encryption.Secrets{nil, s.secrets} {
		if _, err := backupstore.OpenChain(t.Context(), p, last, secrets, increment.Selection{}); !errors.Is(err, encryption.ErrLocked) || errors.Is(err, hawser.ErrCorrupt) {
			t.Error(err)
		}
	}
}

// Claim: if the full archive disappears from a bucket while the chain is open, the error names the file and
// the likely cause, and is not damage.
func TestOpenChain_ArchiveIsRemoved(t *testing.T) {
	p, _ := newChainPlace(t)
	base, last, _ := longChain.write(t, p)
	chain, err := backupstore.OpenChain(t.Context(), p, last, nil, increment.Selection{})
	if err != nil {
		t.Fatal(err)
	}
	defer chain.Close()
	p.onRead = func(string, int64, int) error { return fs.ErrNotExist }
	_, err = chain.Verify(t.Context(), nil)
	if errors.Is(err, hawser.ErrCorrupt) || !strings.Contains(fmt.Sprint(err), base.Name+" was removed") {
		t.Error(err)
	}
}

// Claim: a change to the temporary file or to the full archive of an open chain fails the read. It never
// gives other bytes.
func TestOpenChain_FilesChangeWhileOpen(t *testing.T) {
	for _, changesPatch := range []bool{false, true} {
		p, _ := newChainPlace(t)
		base, last, _ := longChain.write(t, p)
		chain, err := backupstore.OpenChain(t.Context(), p, last, nil, increment.Selection{})
		if err != nil {
			t.Fatal(err)
		}
		defer chain.Close()
		file := chain.Patch()
		offset, err := file.Seek(-4, io.SeekEnd)
		if err != nil {
			t.Fatal(err)
		}
		if !changesPatch {
			full, done, openErr := backupstore.Open(t.Context(), p, base.Name, nil)
			if openErr != nil {
				t.Fatal(openErr)
			}
			e, agentErr := full.Agent(sampleID("agent", 7))
			file, err = os.OpenFile(filepath.Join(p.String(), base.Name), os.O_RDWR, 0)
			if err := errors.Join(agentErr, done(), err); err != nil {
				t.Fatal(err)
			}
			defer file.Close()
			offset = e.Offset() + 50
		}
		if _, err := file.WriteAt([]byte("changed"), offset); err != nil {
			t.Fatal(err)
		}
		if _, err := chain.Verify(t.Context(), nil); !strings.Contains(fmt.Sprint(err), "has changed since") {
			t.Errorf("changesPatch is %v: %v", changesPatch, err)
		}
	}
}
