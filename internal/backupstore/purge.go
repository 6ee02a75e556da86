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

// Purge says which agents must not be in archives.
type Purge struct {
	// Gone reports whether an agent must not be in the archive with a header.
	Gone func(snapshot.Header, hawser.AgentID) (bool, error)
	// Secrets open the archive. The first one encrypts the new one, if there is one.
	Secrets encryption.Secrets
	// Rest is called with the bytes that were written or verified since the last call. It may
	// wait, and returns an error if ctx has ended. Nil never waits.
	Rest func(context.Context, int64) error
}

func (p Purge) rest(ctx context.Context, n int64) error {
	if p.Rest == nil {
		return ctx.Err()
	}
	return p.Rest(ctx, n)
}

// An agent has some bytes in the table of an archive. The node rests after so many agents.
const entryBytes, restAfter = 20, 1024

// holds reports whether an archive has an agent that must not be in it.
func (p Purge) holds(ctx context.Context, a *snapshot.Archive) (bool, error) {
	n := 0
	for e, err := range a.Agents("", "") {
		if err != nil {
			return false, err
		}
		if gone, err := p.Gone(a.Header(), e.ID); err != nil || gone {
			return gone, err
		}
		if n++; n%restAfter == 0 {
			if err := p.rest(ctx, restAfter*entryBytes); err != nil {
				return false, err
			}
		}
	}
	return false, nil
}

// In takes agents out of an archive, and returns the file that has all others, which is f if
// there is nothing to do. It writes a new archive, verifies it, and then removes the old one, so
// that there is always a whole one, also after a crash: who calls it again ends the work. The name
// of the new one tells a time that is a second later or earlier, in the order of all names.
func (p Purge) In(ctx context.Context, place Place, f File) (_ File, err error) {
	a, done, err := Open(ctx, place, f.Name, p.Secrets)
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, done()) }()
	if holds, err := p.holds(ctx, a); err != nil || !holds {
		return f, err
	}
	next, made, err := p.next(ctx, place, f, a.Header())
	if err == nil && !made {
		err = Write(ctx, place, next.Name, p.Secrets, func(out io.Writer) error { return p.write(ctx, a, out) })
	}
	if err != nil {
		return f, err
	}
	if next.Size, err = p.verify(ctx, place, next.Name); err != nil {
		if hawser.CodeOf(err) == hawser.CodeCorrupt {
			err = errors.Join(err, place.Remove(ctx, next))
		}
		return f, fmt.Errorf("%s cannot be written anew without the agents that were purged: %w", f.Name, err)
	}
	// Where two nodes do the same, the other one may have removed it, and named another archive so.
	was, closeIt, err := Open(ctx, place, f.Name, p.Secrets)
	if errors.Is(err, fs.ErrNotExist) {
		return next, nil
	}
	if err != nil {
		return f, err
	}
	isSame := was.Header() == a.Header()
	if err := closeIt(); err != nil || !isSame {
		return next, err
	}
	return next, place.Remove(ctx, f)
}

// next returns the file that is to take the place of f, and whether it is there: made before a
// crash, or by another node. It lies between the same archives.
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
		} else if made, err := p.made(ctx, place, other.Name, of); made || err != nil {
			return other, made, err
		}
	}
	if free.Name == "" {
		err = fmt.Errorf("%s still has agents that were purged: there are archives of the seconds before and after it, so that a new one can have no name", f.Name)
	}
	return free, false, err
}

// write writes the agents of an archive that may stay.
func (p Purge) write(ctx context.Context, a *snapshot.Archive, out io.Writer) error {
	var unknown error
	gone := func(id hawser.AgentID) bool {
		gone, err := p.Gone(a.Header(), id)
		if err != nil {
			unknown = err
		}
		return gone
	}
	_, err := a.Without(ctx, writer(func(b []byte) (int, error) {
		if err := p.rest(ctx, int64(len(b))); err != nil {
			return 0, err
		}
		return out.Write(b)
	}), gone)
	return errors.Join(err, unknown)
}

type writer func([]byte) (int, error)

// Write implements io.Writer.
func (w writer) Write(b []byte) (int, error) { return w(b) }

// made reports whether a file is what became of the archive with a header, before a crash or by
// another node.
func (p Purge) made(ctx context.Context, place Place, name string, of snapshot.Header) (bool, error) {
	a, done, err := Open(ctx, place, name, p.Secrets)
	if err != nil {
		return false, nil //nolint:nilerr // whatever it is, it stays
	}
	holds, err := p.holds(ctx, a)
	return a.Header() == of && !holds, errors.Join(err, done())
}

// verify reads an archive, and returns its size in the place.
func (p Purge) verify(ctx context.Context, place Place, name string) (size int64, err error) {
	f, err := place.Open(ctx, name)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	a, err := Read(f, f.Size(), p.Secrets)
	if err != nil {
		return 0, err
	}
	return f.Size(), Verify(ctx, a, p.rest)
}
