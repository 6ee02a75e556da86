// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

// Purge removes deleted agents from existing archives.
type Purge struct {
	// Gone reports whether an agent must be removed from the archive with the given header.
	Gone func(snapshot.Header, hawser.AgentID) (bool, error)
	// Secrets decrypts the old file. The new file has the same key, so that a purge changes neither the
	// key of a location nor that of a chain. The first secret, if any, encrypts the copy of an
	// unencrypted file, unless KeepPlain is set.
	Secrets   encryption.Secrets
	KeepPlain bool
	// Pause is called with the number of bytes written or verified since its last call. It may sleep
	// to throttle the work, and returns an error if ctx is done. Nil disables throttling.
	Pause func(context.Context, int64) error
	// Reserve limits the memory with which the new archive is verified. It may be nil.
	Reserve snapshot.ReserveFunc
}

func (p Purge) pause(ctx context.Context, n int64) error {
	if p.Pause == nil {
		return ctx.Err()
	}
	return p.Pause(ctx, n)
}

// A scan of an archive's agent table calls Pause after every pauseEvery agents, and reports
// entryBytes bytes of work for each agent.
const entryBytes, pauseEvery = 20, 1024

// hasPurged reports whether an archive contains a purged agent.
func (p Purge) hasPurged(ctx context.Context, a *snapshot.Archive) (bool, error) {
	n := 0
	for e, err := range a.Agents("", "") {
		if err != nil {
			return false, err
		}
		if gone, err := p.Gone(a.Header(), e.ID); err != nil || gone {
			return gone, err
		}
		if n++; n%pauseEvery == 0 {
			if err := p.pause(ctx, pauseEvery*entryBytes); err != nil {
				return false, err
			}
		}
	}
	return false, nil
}

// In removes purged agents from the archive or increment f and returns the resulting file. It returns f itself
// if f contains no purged agent. In writes and verifies a new archive before it removes the old
// one, so a complete archive exists even after a crash, and a second call finishes the work. The
// new file must contain everything except the purged agents, even if an earlier call wrote it. The
// time in the new archive's name is one second earlier or later, which preserves the order of
// archives.
func (p Purge) In(ctx context.Context, place Place, f File) (_ File, err error) {
	if f.IsIncrement() {
		return p.inIncrement(ctx, place, f)
	}
	a, done, err := Open(ctx, place, f.Name, p.Secrets)
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, done()) }()
	if holds, err := p.hasPurged(ctx, a); err != nil {
		return f, inFile(f, err)
	} else if !holds {
		return f, nil
	}
	next, exists, err := p.next(ctx, place, f, a.Header())
	if err != nil {
		return f, err
	}
	var want snapshot.Summary
	write := func(out io.Writer) (err error) {
		want, err = p.write(ctx, a, out)
		return err
	}
	if exists {
		err = errors.Join(write(io.Discard), checkEncryption(ctx, place, f, next))
	} else {
		err = p.writeCopy(ctx, place, f, next, write)
	}
	if err != nil {
		return f, inFile(f, err)
	}
	if next.Size, err = p.verify(ctx, place, next, a, want); err != nil {
		return f, rejectCopy(ctx, place, f, next, err)
	}
	// Another node doing the same work may have removed f and reused its name for a different
	// archive.
	was, closeIt, err := Open(ctx, place, f.Name, p.Secrets)
	if errors.Is(err, fs.ErrNotExist) {
		return next, nil
	}
	if err != nil {
		return f, err
	}
	isSame := was.SHA256() == a.SHA256()
	if err := closeIt(); err != nil || !isSame {
		return next, err
	}
	return next, place.Remove(ctx, f)
}

// CopySecrets returns the secrets with which to write the copy of f.
func (p Purge) CopySecrets(ctx context.Context, place Place, f File) (encryption.Secrets, error) {
	key, err := KeyOf(ctx, place, f)
	if key == "" && p.KeepPlain {
		return nil, err
	}
	return p.Secrets.Prefer(key), err
}

// writeCopy writes next, the copy of f, with the contents that fill writes.
func (p Purge) writeCopy(ctx context.Context, place Place, f, next File, fill func(io.Writer) error) error {
	secrets, err := p.CopySecrets(ctx, place, f)
	if err != nil {
		return err
	}
	return Write(ctx, place, next.Name, secrets, fill)
}

// rejectCopy returns the error for a copy of f that has failed its check with err. It removes the
// copy only if the copy is damaged.
func rejectCopy(ctx context.Context, place Place, f, next File, err error) error {
	if errors.Is(err, hawser.ErrCorrupt) {
		err = errors.Join(err, place.Remove(ctx, next))
	}
	return fmt.Errorf("cannot rewrite %s without the purged agents: %w", f.Name, err)
}

// unfitCopy returns the error for an intact file that cannot replace its original. A purge removes
// neither file, because the difference may be the work of another purge.
func unfitCopy(next File, format string, args ...any) error {
	return fmt.Errorf("its copy %s %s; if both files still exist, remove the copy and purge again", next.Name, fmt.Sprintf(format, args...))
}

// checkEncryption returns an error if f is encrypted and its copy next is not.
func checkEncryption(ctx context.Context, place Place, f, next File) error {
	was, err := KeyOf(ctx, place, f)
	if err != nil || was == "" {
		return err
	}
	is, err := KeyOf(ctx, place, next)
	if err == nil && is == "" {
		err = unfitCopy(next, "is not encrypted")
	}
	return err
}

// next returns the file that will replace f, with a name that keeps f's position in the order of
// archives. The result made is true if that file already exists, because another node wrote it or
// this node wrote it before a crash.
func (p Purge) next(ctx context.Context, place Place, f File, of snapshot.Header) (next File, made bool, err error) {
	complete, _, err := List(ctx, place, f.Cluster)
	if err != nil {
		return f, false, err
	}
	taken := map[time.Time]File{}
	for _, other := range complete {
		taken[other.At] = other
	}
	free := File{}
	for _, step := range []time.Duration{-time.Second, time.Second} {
		at := f.At.Add(step)
		if other, ok := taken[at]; !ok {
			free, _ = NewFile(Name(f.Cluster, at), 0)
		} else if made, err := p.isPurgedCopy(ctx, place, other.Name, of); made || err != nil {
			return other, made, err
		}
	}
	if free.Name == "" {
		err = fmt.Errorf("%s still contains purged agents: no name is free for the rewritten archive, because archives exist for the seconds before and after it", f.Name)
	}
	return free, false, err
}

// write copies a to out without the purged agents, and returns the totals of the copy.
func (p Purge) write(ctx context.Context, a *snapshot.Archive, out io.Writer) (snapshot.Summary, error) {
	var unknown error
	gone := func(id hawser.AgentID) bool {
		gone, err := p.Gone(a.Header(), id)
		if err != nil {
			unknown = err
		}
		return gone
	}
	kept, err := a.Without(ctx, p.paced(ctx, out), gone)
	return kept, errors.Join(err, unknown)
}

// paced returns a writer that calls Pause before each write to out.
func (p Purge) paced(ctx context.Context, out io.Writer) io.Writer {
	return writerFunc(func(b []byte) (int, error) {
		if err := p.pause(ctx, int64(len(b))); err != nil {
			return 0, err
		}
		return out.Write(b)
	})
}

type writerFunc func([]byte) (int, error)

// Write implements io.Writer.
func (w writerFunc) Write(b []byte) (int, error) { return w(b) }

// isPurgedCopy reports whether the file with the given name is a copy of an archive from which the
// purged agents have been removed. The argument of is the header of the original archive.
func (p Purge) isPurgedCopy(ctx context.Context, place Place, name string, of snapshot.Header) (bool, error) {
	a, done, err := Open(ctx, place, name, p.Secrets)
	if isUnreadable(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if a.Header() != of {
		return false, done()
	}
	holds, err := p.hasPurged(ctx, a)
	return !holds, errors.Join(err, done())
}

// verify verifies the copy next of original, compares its totals with want, and returns its stored size.
func (p Purge) verify(ctx context.Context, place Place, next File, original *snapshot.Archive, want snapshot.Summary) (size int64, err error) {
	f, err := place.Open(ctx, next.Name)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	a, err := Read(f, f.Size(), p.Secrets)
	if err != nil {
		return 0, err
	}
	got := a.Summary()
	// The stored sizes depend on the compressor, and the file has less precise times.
	want.StoredBytes, want.WorkBytes, want.Oldest, want.Newest = got.StoredBytes, got.WorkBytes, got.Oldest, got.Newest
	if got != want {
		return 0, unfitCopy(next, "differs in more than the purged agents: it has %d of %d agents, %d of %d versions, %d of %d messages and %d of %d effects",
			got.Agents+got.Deleted, want.Agents+want.Deleted, got.Versions, want.Versions, got.Messages, want.Messages, got.Effects, want.Effects)
	}
	a.LimitMemory(p.Reserve)
	report, err := a.VerifyCopy(ctx, original, pausing(ctx, p.pause))
	if err != nil {
		return 0, err
	}
	return f.Size(), report.Err()
}
