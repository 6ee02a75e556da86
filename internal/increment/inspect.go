// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/snapshot"
)

// Inspector receives the versions of some agents from [Inspect].
type Inspector interface {
	// Selects reports whether Inspect should pass the versions of an agent.
	Selects(id hawser.AgentID) bool
	// NeedsState reports whether Inspect should pass the state of a version.
	NeedsState(v hawser.Version) bool
	// Visit receives a version with its field Agent. state is nil if it is not needed, or if the increment
	// stores it as a delta or in several parts. Visit must not retain state.
	Visit(v hawser.Version, state []byte)
}

// place identifies a keyframe or a delta.
type place struct {
	segment  uint64
	position uint32
}

// Inspect passes the selected versions in one increment to in. Unlike a [Replay], it needs no other file,
// and it includes the agents that a later increment deletes.
func Inspect(ctx context.Context, r *Reader, in Inspector) error {
	x := inspection{in: in, waiting: map[place][]hawser.Version{}}
	for rec, err := range r.Records() {
		if err = errors.Join(err, ctx.Err()); err == nil && len(rec.Value) > 0 {
			err = x.read(rec)
		}
		if err != nil {
			return err
		}
	}
	for at := range x.waiting {
		x.visit(at, nil)
	}
	return nil
}

// inspection holds the state of one call of [Inspect].
type inspection struct {
	in Inspector
	// waiting has the versions whose state is needed. An increment has its versions before its contents.
	waiting map[place][]hawser.Version
}

func (x inspection) read(rec Record) error {
	isContent := rec.Key[0] == kindSegment && len(rec.Key) == len(ContentKey(0, 0))
	switch {
	case rec.Key[0] == kindVersion && len(rec.Users) == 1 && x.in.Selects(rec.Users[0]):
		return x.readVersion(rec)
	case isContent && len(x.waiting) > 0:
		return x.readContent(rec)
	}
	return nil
}

func (x inspection) readVersion(rec Record) error {
	v, err := parseItem[*snapshot.Version](rec.Value)
	if err != nil {
		return err
	}
	if v.Agent = rec.Users[0]; x.in.NeedsState(v.Version) {
		at := place{v.Segment, v.Position}
		x.waiting[at] = append(x.waiting[at], v.Version)
	} else {
		x.in.Visit(v.Version, nil)
	}
	return nil
}

func (x inspection) readContent(rec Record) error {
	c, err := parseItem[*snapshot.Content](rec.Value)
	if err != nil {
		return err
	}
	at := place{c.Segment, c.Position}
	if len(x.waiting[at]) == 0 || c.Kind != record.Keyframe || c.Parts > 0 {
		return nil
	}
	state, err := c.Decode(hawser.MaxStateSize)
	if err == nil {
		x.visit(at, state)
	}
	return err
}

// visit passes the versions that wait for the content at a place.
func (x inspection) visit(at place, state []byte) {
	for _, v := range x.waiting[at] {
		x.in.Visit(v, state)
	}
	delete(x.waiting, at)
}
