// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/snapshot"
)

// Verify verifies an archive, and checks that a cluster would accept it. The report describes damage.
// The error comes from ctx or from reading the archive.
func Verify(ctx context.Context, a *snapshot.Archive, o Options) (*snapshot.Report, error) {
	return verifyAt(ctx, a, o, time.Now())
}

// VerifyCopy is like [Verify] for a purged copy of original. See [snapshot.Archive.VerifyCopy].
func VerifyCopy(ctx context.Context, a, original *snapshot.Archive, o Options) (*snapshot.Report, error) {
	return verifyWith(ctx, a, o, time.Now(), func(progress func(done, total int64)) (*snapshot.Report, error) {
		return a.VerifyCopy(ctx, original, progress)
	})
}

// verifyAt is like [Verify], for a cluster whose time is now.
func verifyAt(ctx context.Context, a *snapshot.Archive, o Options, now time.Time) (*snapshot.Report, error) {
	return verifyWith(ctx, a, o, now, func(progress func(done, total int64)) (*snapshot.Report, error) {
		return a.VerifyAtOnce(ctx, min(runtime.GOMAXPROCS(0), maxVerifiers), progress)
	})
}

// verifyFunc verifies an archive, and reports its progress.
type verifyFunc func(progress func(done, total int64)) (*snapshot.Report, error)

// verifyWith calls verify, and meanwhile checks that a cluster would accept the archive.
func verifyWith(ctx context.Context, a *snapshot.Archive, o Options, now time.Time, verify verifyFunc) (*snapshot.Report, error) {
	progress := o.begin("verifying")
	defer progress.Clear()
	importCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	var importing sync.WaitGroup
	var refusal, failure error
	importing.Go(func() { refusal, failure = dryRunImport(importCtx, a, now) })
	report, err := verify(func(done, total int64) { progress.Show(done, total, 0) })
	if err != nil || !report.OK() {
		cancel()
	}
	importing.Wait()
	if err != nil || !report.OK() {
		return report, err
	}
	if refusal != nil {
		report.Faults++
		report.First = &snapshot.Damage{Err: refusal}
	}
	return report, failure
}

// maxVerifiers is the max number of goroutines that verify an archive. It limits memory use on
// machines with many cores.
const maxVerifiers = 8

// dryRunImport checks whether a cluster of this version would accept the archive. The result
// refusal is the error with which the cluster would reject the archive, or nil if the cluster would
// accept it.
func dryRunImport(ctx context.Context, a *snapshot.Archive, now time.Time) (refusal, err error) {
	h, s := a.Header(), a.Summary()
	start := &history.ImportStart{Archive: a.SHA256(), Generation: uint64(h.Generation), Revision: uint64(h.Revision)}
	r, refusal := history.NewDryRunImporter(start, fsm.MaxLevel, now.UnixNano())
	for item, err := range a.Encoded() {
		if err := errors.Join(err, ctx.Err()); err != nil {
			return nil, err
		}
		if refusal != nil {
			return refusal, nil
		}
		refusal = r.Take(item)
	}
	if refusal == nil {
		refusal = r.End(s.Agents, s.Versions)
	}
	return refusal, nil
}
