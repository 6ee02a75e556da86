// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"bytes"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
)

// failures interrupts a write in every possible way, and calls check after each. The write is
// killed before each of its disk operations, and each of its syncs is made to fail. prepare opens a
// store on a new disk and returns the function that performs the write.
func failures(t *testing.T, prepare func(*simdisk.Disk) (write func() error), check func(how string, d *simdisk.Disk)) {
	t.Helper()
	seed := testutil.Seed(t)
	for _, failure := range []string{"kill", "failed sync"} {
		for at, isReached := 0, true; isReached; at++ {
			d, changes := simdisk.New(seed), 0
			write, how := prepare(d), ""
			var killed *simdisk.Disk
			d.Watch(func(change string) {
				if changes++; changes != at+1 {
					return
				}
				if how = failure + " at " + change; failure == "kill" {
					killed = d.Clone()
				} else {
					d.FailSyncs(1)
				}
			})
			if err := write(); err != nil && failure == "kill" {
				t.Fatal(err)
			}
			if killed == nil {
				killed = d.Clone()
			}
			if isReached = how != ""; isReached {
				check(how, killed)
			}
		}
	}
}

// openSimulatedLog opens a log with segments of 16 KiB.
func openSimulatedLog(t *testing.T, d *simdisk.Disk) *testLog {
	t.Helper()
	return openSimulatedSegments(t, d, 16<<10)
}

func openSimulatedSegments(t *testing.T, d *simdisk.Disk, segmentBytes int64) *testLog {
	t.Helper()
	c := logConfig(t, "/", LogWAL)
	c.FS, c.Retention.SegmentBytes = d.FS(), segmentBytes
	l := &testLog{halts: &halts{}, at: &fakeProgress{}}
	var err error
	if l.logStore, err = openLog(c, newFailStop(c.FS, c.Dir, time.Hour, c.Logger, l.halts.halt), l.at); err != nil {
		t.Fatal(err)
	}
	return l
}

// Claim: a crash at any point of a suffix deletion keeps the earlier entries, and the log accepts
// the new leader's entries afterwards. The deletion appends an index block to the newest segment.
func TestLogStore_CrashDuringSuffixDeletion(t *testing.T) {
	const kept, stored = 190, 200 // the index block spans several sectors
	want := slices.Concat(entries(1, kept, 1, 1), entries(kept+1, kept+2, 2, 1))
	resume := func(t *testing.T, how string, d *simdisk.Disk) {
		t.Helper()
		l := openSimulatedLog(t, d)
		if _, last := l.bounds(); last != kept && last != stored {
			t.Fatalf("%s: the log ends at %d, want %d or %d", how, last, kept, stored)
		}
		if err := l.DeleteRange(kept+1, stored); err != nil {
			t.Fatalf("%s: %v", how, err)
		}
		l.store(t, want[kept:])
		d.Restart(simdisk.PowerCut)
		_ = l.Close()
		l = openSimulatedLog(t, d)
		defer func() { _ = l.Close() }()
		for _, w := range want {
			var got raft.Log
			if err := l.read(w.Index, &got); err != nil {
				t.Fatalf("%s: %v", how, err)
			}
			if !bytes.Equal(got.Data, w.Data) {
				t.Fatalf("%s: entry %d is %q, want %q", how, w.Index, got.Data, w.Data)
			}
		}
	}
	test := func(t *testing.T) {
		t.Helper()
		failures(t, func(d *simdisk.Disk) func() error {
			l := openSimulatedLog(t, d)
			if err := l.StoreLogs(entries(1, stored, 1, 1)); err != nil {
				t.Fatal(err)
			}
			return func() error {
				defer func() { _ = l.Close() }()
				return l.DeleteRange(kept+1, stored)
			}
		}, func(how string, d *simdisk.Disk) {
			for _, loss := range []simdisk.Loss{simdisk.Kill, simdisk.PowerCut, simdisk.Torn, simdisk.Torn} {
				crashed := d.Clone()
				crashed.Restart(loss)
				resume(t, how+", "+loss.String(), crashed)
			}
		})
	}
	t.Run("plain", test)
	withKeys(t)
	t.Run("encrypted", test)
}

// Claim: after a power failure at any point of an append of any size, the log has every acknowledged
// entry and accepts new ones.
func TestLogStore_TornAppends(t *testing.T) {
	testutil.Medium(t)
	const maxSize, tears = 32 << 10, 32 // half of the entries fill a segment alone
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	for range 20 {
		var logs []*raft.Log
		for i := uint64(1); i <= 3; i++ {
			logs = append(logs, entries(i, i, 1, rng.IntN(maxSize))...)
		}
		acknowledged := len(logs) - 1
		failures(t, func(d *simdisk.Disk) func() error {
			l := openSimulatedLog(t, d)
			l.store(t, logs[:acknowledged])
			return func() error {
				defer func() { _ = l.Close() }()
				return l.StoreLog(logs[acknowledged])
			}
		}, func(how string, d *simdisk.Disk) {
			for range tears {
				torn := d.Clone()
				torn.Restart(simdisk.Torn)
				resumeTornAppend(t, how, torn, logs)
			}
		})
	}
}

// resumeTornAppend checks and continues a log whose append of the last of logs was interrupted.
func resumeTornAppend(t *testing.T, how string, d *simdisk.Disk, logs []*raft.Log) {
	t.Helper()
	l := openSimulatedLog(t, d)
	end := checkTornAppend(t, how, l, logs)
	l.store(t, entries(end+1, end+2, 2, 100))
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}

// checkTornAppend checks that l has all of logs, except perhaps the last. It returns the last index of l.
func checkTornAppend(t *testing.T, how string, l *testLog, logs []*raft.Log) uint64 {
	t.Helper()
	_, end := l.bounds()
	if missing := len(logs) - int(end); missing != 0 && missing != 1 {
		t.Fatalf("%s: the log ends at %d, want %d or one less", how, end, len(logs))
	}
	for _, want := range logs[:end] {
		var got raft.Log
		if err := l.GetLog(want.Index, &got); err != nil {
			t.Fatalf("%s: %v", how, err)
		}
		if !bytes.Equal(got.Data, want.Data) {
			t.Fatalf("%s: entry %d has %d other bytes, want the %d that were stored", how, want.Index, len(got.Data), len(want.Data))
		}
	}
	return end
}

// Claim: the bytes that one power failure leaves behind never affect the recovery from a later one.
func TestLogStore_RepeatedTornAppends(t *testing.T) {
	testutil.Medium(t)
	test := func(t *testing.T) {
		t.Helper()
		rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
		for range 60 {
			d := simdisk.New(rng.Uint64())
			var logs []*raft.Log
			for range 20 {
				d, logs = tearStartOrAppend(t, rng, d, logs)
			}
			resumeTornAppend(t, "after the last power failure", d, logs)
		}
	}
	t.Run("plain", test)
	withKeys(t)
	t.Run("encrypted", test)
}

// tearStartOrAppend opens and checks a log, and appends an entry. It returns the disk after a power failure
// at one of the disk's changes meanwhile, and the entries that the log may then have.
func tearStartOrAppend(t *testing.T, rng *rand.Rand, d *simdisk.Disk, logs []*raft.Log) (*simdisk.Disk, []*raft.Log) {
	t.Helper()
	var anyChange, lastSync *simdisk.Disk
	changes := 0
	d.Watch(func(change string) {
		if changes++; rng.IntN(changes) == 0 { // each change is equally likely to remain
			anyChange = d.Clone()
		}
		if strings.HasPrefix(change, "sync ") {
			lastSync = d.Clone()
		}
	})
	l := openSimulatedSegments(t, d, 1<<20)
	end := checkTornAppend(t, "after a power failure", l, logs)
	// raft-wal reads the byte values 1 to 3 as the types of its frames.
	data := bytes.Repeat([]byte{byte(1 + rng.IntN(3))}, rng.IntN(4*maxPrezeroAppend))
	logs = append(logs[:end], &raft.Log{Index: end + 1, Term: 1, Data: data})
	l.store(t, logs[end:])
	torn := lastSync // usually that of the entry
	if rng.IntN(2) == 0 {
		torn = anyChange
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	torn.Restart(simdisk.Torn)
	return torn, logs
}

// Claim: opening the log makes its existing entries durable, so that they and later appends survive
// a power failure. This is needed because a follower acknowledges existing entries without writing
// them again.
func TestLogStore_StartCountsWhatIsDurable(t *testing.T) {
	test := func(t *testing.T) {
		t.Helper()
		failures(t, func(d *simdisk.Disk) func() error {
			l := openSimulatedLog(t, d)
			l.store(t, entries(1, 1, 1, 5000))
			return func() (err error) {
				defer func() { _ = l.Close() }()
				for _, e := range entries(2, 5, 1, 5000) { // these entries fill a segment
					if err := l.StoreLog(e); err != nil {
						return err
					}
				}
				return nil
			}
		}, func(how string, d *simdisk.Disk) {
			for _, more := range []uint64{0, 1} {
				d := d.Clone()
				l := openSimulatedLog(t, d)
				_, want := l.bounds()
				if want += more; more > 0 {
					l.store(t, entries(want, want, 2, 10))
				}
				d.Restart(simdisk.PowerCut)
				_ = l.Close()
				l = openSimulatedLog(t, d)
				if _, got := l.bounds(); got != want {
					t.Errorf("%s: the log ended at %d, and after a power cut at %d", how, want, got)
				}
				_ = l.Close()
			}
		})
	}
	t.Run("plain", test)
	withKeys(t)
	t.Run("encrypted", test)
}

// Claim: the term found on start survives a power failure.
func TestStableStore_StartCountsWhatIsDurable(t *testing.T) {
	open := func(d *simdisk.Disk) *stableStore {
		s, err := openStable(filepath.Join("/", stableFile), true, newFailStop(d.FS(), "/", time.Hour, testLogger(t), func(error) {}))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close() })
		return s
	}
	failures(t, func(d *simdisk.Disk) func() error {
		s := open(d)
		return func() error { return s.SetUint64([]byte(keyTerm), 7) }
	}, func(how string, d *simdisk.Disk) {
		want := open(d).current()
		d.Restart(simdisk.PowerCut)
		if got := open(d).current(); got != want {
			t.Errorf("%s: a start found %+v, and the next after a power cut %+v", how, want, got)
		}
	})
}
