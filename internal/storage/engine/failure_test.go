// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Claim: a failed store's background work stops at its next error, even after Discard. Pebble would
// otherwise use a full core to reread the statistics of a damaged table.
func TestDB_DoesNotRetryAfterDiscard(t *testing.T) {
	d := mustOpen(t, "db", small(vfs.NewMem()))
	defer pebbleDB(d).Close()
	damage := errors.New("damage")
	_ = d.fail(damage)
	if err := d.Discard(); !errors.Is(err, damage) {
		t.Fatalf("Discard: %v", err)
	}
	var work sync.WaitGroup
	work.Go(func() {
		d.backgroundError(damage)
		t.Error("the work would go on")
	})
	work.Wait()
}

// errorInjector returns errno from the n-th disk call that match selects, and from all later ones.
type errorInjector struct {
	match func(errorfs.OpKind) bool
	errno syscall.Errno
	left  atomic.Int64
	met   atomic.Bool
}

func (r *errorInjector) wrap(fs vfs.FS) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if r.match(op.Kind) && r.left.Add(-1) < 0 {
			r.met.Store(true)
			return r.errno
		}
		return nil
	}))
}

// Claim: no operating system error while opening a new or existing store is reported as damage, and
// the store opens intact once the cause is gone.
func TestOpenHome_SystemErrorsAreNotDamage(t *testing.T) {
	writes := func(k errorfs.OpKind) bool { return k.ReadOrWrite() == errorfs.OpIsWrite }
	for name, tt := range map[string]struct {
		match func(errorfs.OpKind) bool
		errno syscall.Errno
		old   bool
	}{
		"a new store on a full disk":      {writes, syscall.ENOSPC, false},
		"an old store on a full disk":     {writes, syscall.ENOSPC, true},
		"too many files for an old store": {func(k errorfs.OpKind) bool { return k == errorfs.OpOpen }, syscall.EMFILE, true},
		"files cannot be read":            {func(k errorfs.OpKind) bool { return k == errorfs.OpFileRead || k == errorfs.OpFileReadAt }, syscall.EIO, true},
		"files of another user":           {func(k errorfs.OpKind) bool { return k == errorfs.OpOpen }, syscall.EACCES, true},
	} {
		t.Run(name, func(t *testing.T) {
			for n := int64(0); ; n++ {
				if n == 200 {
					t.Fatal("it never opened")
				}
				if !openFailingAt(t, n, tt.match, tt.errno, tt.old) {
					return
				}
			}
		})
	}
}

// openFailingAt opens a store on a disk that fails its n-th call, and then on a healthy disk. It
// reports whether the n-th call happened.
func openFailingAt(t *testing.T, n int64, match func(errorfs.OpKind) bool, errno syscall.Errno, old bool) bool {
	t.Helper()
	mem := vfs.NewCrashableMem()
	open := func(fs vfs.FS) (*DB, error) {
		_, d, err := OpenStoreDir("db", small(fs))
		return d, err
	}
	if old {
		d, err := open(mem)
		if err != nil {
			t.Fatal(err)
		}
		set(t, d, "a", "1")
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
	r := &errorInjector{match: match, errno: errno}
	r.left.Store(n)
	d, err := open(r.wrap(mem))
	if he, ok := errors.AsType[*halt.Error](err); err != nil && (!ok || he.Reason == halt.Damaged) {
		t.Fatalf("call %d refused: %v", n, err)
	}
	if !r.met.Load() {
		_ = d.Discard()
		return false
	}
	d, err = open(mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, uint64(n)))}))
	if err != nil {
		t.Fatalf("after call %d was refused: %v", n, err)
	}
	if _, ok, err := d.Get([]byte("a")); err != nil || ok != old {
		t.Fatalf("after call %d was refused the key is there: %t, %v", n, ok, err)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	return true
}

// Claim: a slow operation fails the engine only if no other operation completes.
func TestDB_SlowDiskIsNotHung(t *testing.T) {
	for _, progress := range []bool{true, false} {
		d := &DB{opts: Options{}.withDefaults(), disk: &disk.Progress{}, failed: make(chan struct{})}
		for _, after := range []time.Duration{6 * time.Second, 20 * time.Second, 22 * time.Second} {
			if progress {
				d.disk.RecordCompletion()
			}
			d.diskSlow(vfs.DiskSlowInfo{Path: "000004.sst", OpType: vfs.OpTypeSync, Duration: after})
		}
		he, _ := errors.AsType[*halt.Error](d.check())
		if hung := he != nil && he.Reason == halt.Hung; hung == progress {
			t.Errorf("others return: %t; the engine: %v", progress, d.check())
		}
	}
}
