// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

// chainSample describes a chain of a full archive and one increment.
type chainSample struct {
	// Each agent has versions states of size bytes in the full archive, and work messages and effects
	// of that size. The increment adds a small version, message and effect to each agent whose index
	// is a multiple of changed.
	agents, versions, size, work, changed int
	// isText makes the data compressible.
	isText bool
	// hasForks adds a fork that shares the contents of each agent. The increment deletes the changed
	// agents, so their contents move to the forks.
	hasForks bool
	secrets  encryption.Secrets
}

var sampleIncrement = increment.Header{
	ClusterID: [16]byte{1, 2, 3, 4}, Generation: 1, Revision: 9, CreatedAt: noon.Add(time.Minute),
	From: snapshot.Position{Offset: 10, Time: noon.UnixNano()}, To: snapshot.Position{Offset: 20, Time: noon.Add(time.Minute).UnixNano()},
}

func sampleID(kind string, i int) hawser.AgentID {
	return hawser.AgentID{Namespace: "default", Name: fmt.Sprintf("%s/%07d", kind, i)}
}

func (s chainSample) segment(i, number int) uint64 { return uint64(i*(s.versions+1) + number) }

// data returns the bytes of the nth version, message or effect of agent i.
func (s chainSample) data(i, n int, isNew bool) []byte {
	if isNew {
		return fmt.Appendf(nil, "the secret change of agent %d", i)
	}
	b := make([]byte, s.size)
	_, _ = rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, i, n))).Read(b)
	for k := 0; s.isText && k < len(b); k++ {
		b[k] = "abcdefgh"[b[k]%8]
	}
	return b
}

// sampleRecord is an item of the state, with its key. isNew is set if the increment contains it.
type sampleRecord struct {
	key   increment.Key
	id    hawser.AgentID
	item  snapshot.Item
	isNew bool
}

// each calls yield with the items in the order of an archive, either before or after the increment.
func (s chainSample) each(isAfter bool, yield func(sampleRecord)) {
	added := func(i int) int {
		if isAfter && i%s.changed == 0 {
			return 1
		}
		return 0
	}
	for i := range s.agents {
		id, head := sampleID("agent", i), uint64(s.versions+added(i))
		if s.hasForks && added(i) > 0 {
			yield(sampleRecord{increment.AgentKey(id), id, &snapshot.Agent{ID: id, Head: head, Floor: head, Deleted: 1}, true})
			continue
		}
		yield(sampleRecord{increment.AgentKey(id), id, &snapshot.Agent{ID: id, Head: head, Live: head, Versions: head}, added(i) > 0})
		s.history(id, i, int(head), true, yield)
	}
	for i := 0; s.hasForks && i < s.agents; i++ {
		id, head := sampleID("fork", i), uint64(s.versions)
		yield(sampleRecord{item: &snapshot.Agent{ID: id, Head: head, Live: head, Versions: head}})
		s.history(id, i, s.versions, added(i) > 0, yield)
	}
	for i := 0; s.work > 0 && i < s.agents; i++ {
		id, last := sampleID("agent", i), s.work+added(i)
		for n := 1; n <= last; n++ {
			m := hawser.Message{Agent: id, Number: uint64(n), SentAt: noon, From: hawser.VersionRef{Agent: id, Number: 1}, Payload: s.data(i, -n, n > s.work)}
			yield(sampleRecord{increment.MessageKey(id, m.Number), id, &snapshot.Message{Message: m}, n > s.work})
		}
		yield(sampleRecord{increment.InboxKey(id), id, &snapshot.Inbox{ID: id, Last: uint64(last)}, added(i) > 0})
	}
	for i := 0; s.work > 0 && i < s.agents; i++ {
		id, journal := sampleID("agent", i), uint64(s.agents-i)
		yield(sampleRecord{item: &snapshot.Journal{Number: journal, Owner: id}})
		for n := 1; n <= s.work+added(i); n++ {
			e := hawser.Effect{ID: fmt.Sprint("step-", n), State: hawser.EffectDone, Policy: hawser.OnUnknownAsk, Attempts: 1, Result: s.data(i, -n-s.work, n > s.work)}
			yield(sampleRecord{increment.EffectKey(journal, e.ID), id, &snapshot.Effect{Effect: e, Journal: journal, Sequence: uint64(n), Since: 1}, n > s.work})
		}
	}
}

// history calls yield with the versions of agent i or its fork, and first with their contents if
// hasContents is set.
func (s chainSample) history(id hawser.AgentID, i, head int, hasContents bool, yield func(sampleRecord)) {
	var versions []sampleRecord
	for n := 1; n <= head; n++ {
		segment, isNew := s.segment(i, n), n > s.versions
		state := s.data(i, n, isNew)
		if hasContents {
			content := record.Content{Kind: record.Keyframe, Encoding: record.Raw, Size: uint64(len(state)), CRC32C: record.Checksum(state), Data: state}
			yield(sampleRecord{increment.SegmentKey(segment), id, &snapshot.Segment{ID: segment, Shared: s.hasForks}, isNew})
			yield(sampleRecord{increment.ContentKey(segment, 0), id, &snapshot.Content{Segment: segment, Content: content}, isNew})
		}
		v := hawser.Version{Number: uint64(n), Size: int64(len(state)), SHA256: sha256.Sum256(state), State: hawser.VersionLive, CreatedAt: noon}
		versions = append(versions, sampleRecord{increment.VersionKey(id, v.Number), id, &snapshot.Version{Version: v, Kind: hawser.RequestSave, Segment: segment}, isNew})
	}
	for _, v := range versions {
		yield(v)
	}
}

// archive writes the state before or after the increment, and returns the hash of that archive.
func (s chainSample) archive(out io.Writer, isAfter bool) (hawser.Hash, error) {
	h := sampleIncrement.Archive()
	if !isAfter {
		h.Revision, h.CreatedAt, h.Position = 5, noon, sampleIncrement.From
	}
	w, err := snapshot.NewWriter(out, h)
	if err != nil {
		return hawser.Hash{}, err
	}
	s.each(isAfter, func(r sampleRecord) { _ = w.Append(r.item) }) // Close returns the first error
	err = w.Close()
	return w.SHA256(), err
}

// write writes the chain to p. It returns its files, and the hash of a full archive of its last state.
func (s chainSample) write(t *testing.T, p backupstore.Place) (base, last backupstore.File, want hawser.Hash) {
	t.Helper()
	cluster := backupstore.ClusterOf(sampleIncrement.ClusterID)
	baseErr := backupstore.Write(t.Context(), p, backupstore.Name(cluster, noon), s.secrets, func(out io.Writer) error {
		_, err := s.archive(out, false)
		return err
	})
	lastErr := backupstore.Write(t.Context(), p, backupstore.IncrementOf(sampleIncrement).Name, s.secrets, func(out io.Writer) error {
		w, err := increment.NewWriter(out, sampleIncrement)
		s.each(true, func(r sampleRecord) {
			if r.isNew && err == nil {
				err = w.Put(r.key, []hawser.AgentID{r.id}, r.item)
			}
		})
		return errors.Join(err, w.Close())
	})
	want, wantErr := s.archive(io.Discard, true)
	l, err := backupstore.ListAll(t.Context(), p, cluster, time.Time{})
	if err := errors.Join(baseErr, lastErr, wantErr, err); err != nil {
		t.Fatal(err)
	}
	return l.Archives[len(l.Archives)-1], l.Increments[0], want
}

// sampleSecrets returns a key that depends on the byte b.
func sampleSecrets(t *testing.T, b byte) encryption.Secrets {
	t.Helper()
	key := sha256.Sum256([]byte{b})
	secrets, err := encryption.ParseSecrets(fmt.Appendf(nil, "%x", key))
	if err != nil {
		t.Fatal(err)
	}
	return secrets
}
