// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"bytes"
	"crypto/sha256"
	"hash"
	"io"
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec"
	"github.com/hawserdb/hawser/snapshot"
)

// Without copies the increment in r to out, without the agents for which gone returns true. It keeps
// the records that other agents need. New agents of the same namespaces start above the version and
// message numbers of the removed agents, as after [snapshot.Archive.Without].
func Without(out io.Writer, r *Reader, gone func(hawser.AgentID) bool) error {
	w, err := NewWriter(out, r.Header())
	if err != nil {
		return err
	}
	removed, err := filter(r, gone, w.Append)
	if err != nil {
		return err
	}
	for _, id := range removed {
		if err := w.Put(purgedKey(id), nil); err != nil {
			return err
		}
	}
	return w.Close()
}

// filter calls keep with the records that remain of r without the agents for which gone returns true.
// It returns those agents.
func filter(r *Reader, gone func(hawser.AgentID) bool, keep func(Record) error) (removed []hawser.AgentID, _ error) {
	isGone := map[hawser.AgentID]bool{}
	remove := func(id hawser.AgentID) bool {
		is, known := isGone[id]
		if !known {
			is = gone(id)
			if isGone[id] = is; is {
				removed = append(removed, id)
			}
		}
		return is
	}
	for rec, err := range r.Records() {
		if err != nil {
			return nil, err
		}
		hadUsers := len(rec.Users) > 0
		if rec.Users = slices.DeleteFunc(rec.Users, remove); hadUsers && len(rec.Users) == 0 {
			err = keepFloor(r.Header(), keep, rec)
		} else {
			err = keep(rec)
		}
		if err != nil {
			return nil, err
		}
	}
	return removed, nil
}

// keepFloor keeps the numbers that a removed agent has used from being reused. If the removed record
// contains such numbers, keepFloor calls keep with a record that makes the namespace's new agents or
// inboxes start above them.
func keepFloor(h Header, keep func(Record) error, removed Record) error {
	switch kind := removed.Key[0]; {
	case len(removed.Value) == 0:
	case kind == kindAgent:
		a, err := parseItem[*snapshot.Agent](removed.Value)
		if err != nil {
			return err
		}
		floor := new(h.Archive().FloorAbove(a))
		return keep(Record{Key: FloorKey(a.ID.Namespace), Value: appendItems(nil, floor)})
	case kind == kindInbox:
		box, err := parseItem[*snapshot.Inbox](removed.Value)
		if err != nil {
			return err
		}
		box.ID.Name, box.FirstTags = "", ""
		return keep(Record{Key: InboxFloorKey(box.ID.Namespace), Value: appendItems(nil, box)})
	}
	return nil
}

// Digest describes the contents of an increment, independently of their compression.
type Digest struct {
	header Header
	// purged contains the purgedKey of each agent that purges have removed. sum covers all other records.
	purged map[string]bool
	sum    hash.Hash
}

func newDigest(h Header) *Digest {
	return &Digest{header: h, purged: map[string]bool{}, sum: sha256.New()}
}

func (d *Digest) add(rec Record) error {
	if rec.Key[0] == kindPurged {
		d.purged[string(rec.Key)] = true
		return nil
	}
	if rec.Key[0] == kindFloor && !d.header.Fences { // the purges of older programs also raise the epoch
		floor, err := parseItem[*snapshot.Floor](rec.Value)
		if err != nil {
			return err
		}
		floor.Epoch = 0
		rec.Value = appendItems(nil, floor)
	}
	f := codec.Encoder(nil)
	rec.fields(&f)
	_, err := d.sum.Write(f.Buffer())
	return err
}

// ReadDigest reads the whole increment in r.
func ReadDigest(r *Reader) (*Digest, error) {
	d := newDigest(r.Header())
	_, err := filter(r, func(hawser.AgentID) bool { return false }, d.add)
	return d, err
}

// IsCopyOf reports whether d describes a result of [Without] for the increment in original: a copy
// that lacks only the records of the agents that it marks as purged.
func (d *Digest) IsCopyOf(original *Reader) (bool, error) {
	want := newDigest(original.Header())
	removed, err := filter(original, func(id hawser.AgentID) bool { return d.purged[string(purgedKey(id))] }, want.add)
	for _, id := range removed {
		want.purged[string(purgedKey(id))] = true
	}
	return err == nil && d.header == want.header && maps.Equal(d.purged, want.purged) && bytes.Equal(d.sum.Sum(nil), want.sum.Sum(nil)), err
}
