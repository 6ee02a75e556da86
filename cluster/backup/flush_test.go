// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/cluster/backup"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// failingWhile makes every backup fail while isDown is set, as it does during an election.
func failingWhile(isDown *atomic.Bool) func(*backup.Config) {
	return func(cfg *backup.Config) {
		now := cfg.Now
		cfg.Now = func(ctx context.Context) (time.Time, error) {
			if isDown.Load() {
				return time.Time{}, errors.New("the cluster has no leader")
			}
			return now(ctx)
		}
	}
}

// flushFor calls flush for at most a second, and reports whether a backup is still pending.
func flushFor(flush func() bool) (isPending bool) {
	for range 100 {
		if !flush() {
			return false
		}
		time.Sleep(10 * time.Millisecond)
	}
	return true
}

// Claim: a failure before the flush does not cost a stopping node its last archive.
func TestFlush_RetriesFailedArchive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isDown atomic.Bool
		isDown.Store(true)
		s, _ := filled(0, 0)
		n := start(s, 0, 0, failingWhile(&isDown))
		defer n.Close()
		time.Sleep(time.Second)
		isDown.Store(false)
		if flushFor(n.Flush) || n.Status().Written != 1 {
			t.Errorf("%+v", n.Status())
		}
	})
}

// stop is the situation of a single node that stops, with increments enabled.
type stop struct {
	// wasDown makes all backups fail before the stop, and staysDown also during it.
	wasDown, staysDown bool
	// hasStayed is set if the node has flushed before, and has then kept running for a client.
	hasStayed bool
	// isArchiveStuck is set if an archive is due, and fails whenever it is tried.
	isArchiveStuck bool
	// isArchiveEarly is like isArchiveStuck, for an archive that the writer of increments requests.
	isArchiveEarly bool
	hasChange      bool
}

// allStops returns every combination.
func allStops() (stops []stop) {
	for bits := range 1 << 6 {
		isSet := func(bit int) bool { return bits&(1<<bit) != 0 }
		stops = append(stops, stop{
			wasDown:        isSet(0),
			staysDown:      isSet(1),
			hasStayed:      isSet(2),
			isArchiveStuck: isSet(3),
			isArchiveEarly: isSet(4),
			hasChange:      isSet(5),
		})
	}
	return stops
}

// Claim: the flush of a stopping node ends, and writes the last change whenever that is possible. It
// starts no archive that the change does not need.
func TestFlushIncrement_SavesWhatItCan(t *testing.T) {
	for _, each := range allStops() {
		t.Run(fmt.Sprintf("%+v", each), func(t *testing.T) { synctest.Test(t, each.check) })
	}
}

func (each stop) check(t *testing.T) {
	var isDown, isChanged atomic.Bool
	var archives atomic.Int64
	s, names := filled(1, time.Hour)
	s.files[names[0]].Buffer = *bytes.NewBuffer(continuable)
	s.quota = 0
	if each.isArchiveStuck {
		s.every = 30 * time.Minute
	}
	n := start(s, 0, 0, withOneChange, failingWhile(&isDown), func(cfg *backup.Config) {
		unsaved := cfg.Unsaved
		cfg.Unsaved = func(since snapshot.Position) (backup.Unsaved, error) {
			if isChanged.Load() {
				return unsaved(since)
			}
			return backup.Unsaved{Position: archived}, nil
		}
		if each.isArchiveEarly {
			cfg.Continues = func() [16]byte { return [16]byte{1} }
		}
		cfg.Write = func(context.Context, io.Writer, time.Time) error {
			archives.Add(1)
			return errFull
		}
	})
	defer n.Close()
	time.Sleep(time.Second)

	isDown.Store(each.wasDown)
	isChanged.Store(each.hasChange)
	if each.wasDown {
		time.Sleep(10 * time.Minute)
	}
	if each.hasStayed {
		flushFor(n.Flush)
		n.AbandonFlush()
	}
	synctest.Wait()

	isDown.Store(each.staysDown)
	before := archives.Load()
	if flushFor(n.FlushIncrement) {
		t.Errorf("the flush has not ended: %+v", n.Status())
	}
	synctest.Wait()
	if each.hasChange && !each.staysDown && n.Status().Increments != 1 {
		t.Errorf("the change was not saved: %+v", n.Status())
	}
	if started := archives.Load() - before; started > 0 {
		t.Errorf("the flush has started %d archives", started)
	}
}

// Claim: if no increment can follow the last backup, the flush retries the failed archive, which is the
// only way to save the last change.
func TestFlushIncrement_RetriesArchiveAfterEndedChain(t *testing.T) {
	for name, each := range map[string]struct {
		increments  uint64
		isForgotten bool
	}{
		"the chain has its max length":       {increments: backupstore.MaxChain},
		"the node has forgotten the changes": {isForgotten: true},
	} {
		latest := snapshot.Position{Offset: archived.Offset + each.increments + 1, Time: archived.Time}
		complete := archiveOf(snapshot.Header{Generation: 1, Revision: 22, CreatedAt: time.Unix(1, 0), Position: latest})
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, names := filled(1, time.Hour)
				s.files[names[0]].Buffer = *bytes.NewBuffer(continuable)
				s.quota = 0
				addIncrements(t, s, each.increments)
				var hasSpace atomic.Bool
				n := start(s, 0, 0, withOneChange, func(cfg *backup.Config) {
					cfg.Unsaved = func(snapshot.Position) (backup.Unsaved, error) { return backup.Unsaved{Position: latest}, nil }
					if each.isForgotten {
						cfg.WriteIncrement = func(context.Context, snapshot.Position, time.Time, bool, backup.CreateIncrement) error { return nil }
					}
					cfg.Write = func(_ context.Context, out io.Writer, _ time.Time) error {
						if !hasSpace.Load() {
							return errFull
						}
						time.Sleep(200 * time.Millisecond) // the flush must wait for this write
						_, err := out.Write(complete)
						return err
					}
				})
				defer n.Close()
				time.Sleep(10 * time.Second)
				if status := n.Status(); !errors.Is(status.Err, errFull) {
					t.Fatalf("no archive has failed: %+v", status)
				}
				hasSpace.Store(true)
				if flushFor(n.FlushIncrement) || n.Status().Written != 1 {
					t.Errorf("%+v", n.Status())
				}
			})
		})
	}
}

// addIncrements continues the archive continuable with empty increments.
func addIncrements(t *testing.T, s *memLocation, count uint64) {
	t.Helper()
	h := increment.Header{Generation: 1, Revision: 21, To: archived, CreatedAt: time.Now().Add(-time.Minute)}
	_, _ = hex.Decode(h.ClusterID[:], []byte(cluster))
	for range count {
		h.From = h.To
		h.To.Offset++
		err := backupstore.Write(t.Context(), s, backupstore.IncrementOf(h).Name, nil, func(out io.Writer) error {
			w, err := increment.NewWriter(out, h)
			if err != nil {
				return err
			}
			return w.Close()
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
