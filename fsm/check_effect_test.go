// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"cmp"
	"encoding/binary"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// effectChecker collects the stored records of effect journals; package table describes their keys.
// checkEffects deletes each record from the collection once it has checked it, so that leftovers
// reveal orphans.
type effectChecker struct {
	newest   uint64
	journals map[uint64]*storedJournal
	effects  map[uint64]map[string]*storedEffect
	pieces   map[uint64][]storedPiece
	rest     map[string]string // the stored effect results and index entries, by storage key
}

// storedJournal and storedEffect hold the fields of package effect's stored records that this check
// verifies.
type storedJournal struct {
	owned                                                                                   bool
	children, parent, position, depth, from, inherited, inheritedBytes, next, shared, count uint64
	open, bytes, last, droppedSince, droppedSequence, staged                                uint64
}

type storedEffect struct {
	state                 hawser.EffectState
	sequence, since, size uint64
}

type storedPiece struct {
	id   string
	size uint64
}

func newEffectChecker() effectChecker {
	return effectChecker{
		journals: map[uint64]*storedJournal{}, effects: map[uint64]map[string]*storedEffect{}, pieces: map[uint64][]storedPiece{}, rest: map[string]string{},
	}
}

func (x *effectChecker) value(key, value []byte) error {
	if len(key) == 1 {
		x.newest, _ = binary.Uvarint(value)
		return nil
	}
	number, f := binary.BigEndian.Uint64(key[1:]), table.Decoder(value)
	switch {
	case len(key) == 9:
		j := &storedJournal{}
		f.Format()
		f.Bool(&j.owned)
		f.Uint(&j.children, &j.parent, &j.position, &j.depth, &j.from, &j.inherited, &j.inheritedBytes, &j.next, &j.shared, &j.count, &j.open, &j.bytes, &j.last)
		var unused uint64
		for range 3 * f.Count(3) { // skip the recorded rollbacks
			f.Uint(&unused)
		}
		if f.More(false) {
			f.Uint(&j.droppedSince, &j.droppedSequence, &unused, &unused, &j.staged)
		}
		x.journals[number] = j
	case key[9] == 'p':
		id, _, _ := strings.Cut(string(key[10:]), "\x00")
		x.pieces[number] = append(x.pieces[number], storedPiece{id, uint64(len(value))})
	case key[9] == 'c': // the chunks arrive in order
		id, _, _ := strings.Cut(string(key[10:]), "\x00")
		x.rest[string(key[:9])+"r"+id] += string(value)
	case key[9] == 'e':
		e := &storedEffect{}
		var policy byte
		var attempts, unused uint64
		f.Format()
		f.Byte((*byte)(&e.state))
		f.Byte(&policy)
		f.Take(uint64(len(hawser.Nonce{}) + 2*len(hawser.Hash{}))) // skip the nonce, the input hash and the result digest
		f.Uint(&e.sequence, &attempts, &unused, &unused, &unused, &unused, &e.since, &unused, &e.size)
		if x.effects[number] == nil {
			x.effects[number] = map[string]*storedEffect{}
		}
		x.effects[number][string(key[10:])] = e
	default:
		x.rest[string(key)] = string(value)
	}
	if f.Bad() {
		return table.ErrMalformed
	}
	return nil
}

// checkEffects checks that every effect journal belongs to an agent or is inherited by a fork. It
// also checks that each journal's counters, and its indexes of open and finished effects, match its
// effects.
func (k *checker) checkEffects() {
	k.t.Helper()
	x := &k.effects
	owned, children, shared := map[uint64]int{}, map[uint64]uint64{}, map[uint64]uint64{}
	for id, present := range k.agents {
		for _, a := range append([]table.AgentRecord{present}, k.graves[id]...) {
			if a.Journal != 0 {
				owned[a.Journal]++
				k.equal(x.journals[a.Journal] != nil, true, "%s: journal %d", id, a.Journal)
			}
		}
	}
	for number, j := range x.journals {
		k.equal(number <= x.newest, true, "journal %d counted", number)
		if j.parent != 0 {
			children[j.parent]++
			shared[j.parent] = max(shared[j.parent], j.position)
			if p := x.journals[j.parent]; p == nil {
				k.t.Errorf("journal %d reads journal %d, which is not there", number, j.parent)
			} else {
				k.equal(j.depth, p.depth+1, "depth of journal %d", number)
			}
		}
	}
	for number, j := range x.journals {
		k.equal(owned[number] == 1, j.owned, "journal %d is owned", number)
		k.equal(j.children, children[number], "children of journal %d", number)
		k.equal(j.shared >= shared[number] && (j.shared == 0) == (j.children == 0), true, "journal %d shared below %d, a child reads up to %d", number, j.shared, shared[number])
		key := binary.BigEndian.AppendUint64([]byte{table.PrefixJournal}, number)
		var open, bytes uint64
		for id, e := range x.effects[number] {
			k.equal(e.sequence < j.next, true, "sequence of effect %q", id)
			index := append(key[:9:9], 'o')
			if e.state.Finished() {
				index = binary.BigEndian.AppendUint64(append(key[:9:9], 'd'), e.since)
			}
			found, result := string(binary.BigEndian.AppendUint64(index, e.sequence)), string(key)+"r"+id
			k.equal(x.rest[found], id, "index of effect %q", id)
			k.equal(uint64(len(x.rest[result])), e.size, "result of effect %q", id)
			k.equal(e.state == hawser.EffectDone || e.size == 0, true, "effect %q has a result and is %v", id, e.state)
			delete(x.rest, found)
			delete(x.rest, result)
			k.equal(e.since <= j.last, true, "effect %q ended later than any", id)
			isBehind := cmp.Or(cmp.Compare(e.since, j.droppedSince), cmp.Compare(e.sequence, j.droppedSequence)) < 0
			k.equal(isBehind && e.size > 0, false, "the result of effect %q would never be dropped", id)
			if bytes += e.size; !e.state.Finished() {
				open++
			}
		}
		k.equal([]uint64{j.count, j.open, j.bytes}, []uint64{uint64(len(x.effects[number])), open, bytes}, "journal %d: effects, open, bytes", number)
		staged := uint64(0)
		for _, p := range x.pieces[number] {
			e := x.effects[number][p.id] // nil if the effect is inherited
			k.equal(e != nil && e.state.Finished(), false, "effect %q has ended and has pieces", p.id)
			staged += p.size
		}
		k.equal(j.staged, staged, "journal %d: bytes of pieces", number)
		delete(x.effects, number)
		delete(x.pieces, number)
	}
	k.equal(len(x.effects)+len(x.pieces)+len(x.rest), 0, "effects that nothing leads to: %v %v", x.effects, x.rest)
}
