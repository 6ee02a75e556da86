// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/halt"
)

func agentID(name string) hawser.AgentID { return hawser.AgentID{Namespace: "default", Name: name} }

// Claim: every node, including followers, detects a save with a wrong hash. The version becomes bad
// everywhere and is not served. No delta can be saved on top of it, but a keyframe can, and earlier
// versions are unchanged.
func TestScrubber_WrongHashIsMarkedBad(t *testing.T) {
	for _, finder := range []int{0, 1} {
		t.Run(fmt.Sprint("node ", finder), func(t *testing.T) {
			r := newReplicas(t, 3)
			id := agentID("liar")
			r.history(id, 5)
			lie := r.save(id, append(slices.Clone(r.bytes[id]), "a lie"...), hawser.Hash{1})
			version := hawser.VersionRef{Agent: id, Number: lie}
			r.scrubbers[finder].Start()
			if finder != 0 {
				// The leader also detects the wrong hash when a follower asks it to check the
				// version. Delay the leader's own verification, so that it does not find the
				// version first.
				r.scrubbers[0].queue = newTaskQueue(time.Hour)
				r.scrubbers[0].Start()
			}
			eventually(t, "the lie is bad everywhere", func() bool {
				for i := range r.machines {
					if state, _ := r.state(i, version); state != hawser.VersionBad {
						return false
					}
				}
				return true
			})
			if _, err := r.state(1, version); !errors.Is(err, hawser.ErrCorrupt) {
				t.Errorf("restore: %v", err)
			}
			honest := append(slices.Clone(r.bytes[id]), "the truth"...)
			delta, _ := record.EncodeDelta(r.bytes[id], honest)
			head := r.heads[id]
			if res := r.apply(&history.Save{
				Agent: id, Request: history.Request{Nonce: hawser.NewNonce(), Seen: lie}, SHA256: sha256.Sum256(honest),
				Size: uint64(len(honest)), Base: &head, Content: delta,
			}); !errors.Is(res.Err, hawser.ErrKeyframeNeeded) {
				t.Errorf("delta on a bad version: %v", res.Err)
			}
			next := r.save(id, honest, sha256.Sum256(honest)) // falls back to a keyframe
			for _, number := range []uint64{1, lie - 1, next} {
				if _, err := r.state(2, hawser.VersionRef{Agent: id, Number: number}); err != nil {
					t.Errorf("version %d: %v", number, err)
				}
			}
			r.sameEverywhere()
			// The state machines mark the version as bad before the proposer receives the result.
			eventually(t, "the mark is counted, once", func() bool { return r.scrubbers[0].Stats().Bad == 1 })
			for i, err := range r.halted {
				if err != nil {
					t.Errorf("node %d: %v", i, err)
				}
			}
		})
	}
}

// Claim: the origin, rollbacks and forks of a bad version are also marked as bad, even though they
// were never verified. It does not matter which of them the scrubber finds first. A correct version
// that was saved on top of the bad version is not marked.
func TestScrubber_CopiesOfBadVersionAreBad(t *testing.T) {
	for _, found := range []int{0, 1, 2} {
		t.Run(fmt.Sprint("found ", found), func(t *testing.T) {
			r := newReplicas(t, 3)
			id, other := agentID("liar"), agentID("other")
			r.history(id, 3)
			lie := r.save(id, append(slices.Clone(r.bytes[id]), "a lie"...), hawser.Hash{1})
			fork := r.apply(&history.Fork{Agent: other, Request: history.Request{Nonce: hawser.NewNonce()}, Source: id, Number: lie})
			honest := bytes.Repeat([]byte("the truth. "), 10)
			sum := hawser.Hash(sha256.Sum256(honest))
			kept := r.apply(&history.Save{
				Agent: id, Request: history.Request{Nonce: hawser.NewNonce(), Seen: lie}, SHA256: sum,
				Size: uint64(len(honest)), Content: record.EncodeKeyframe(honest),
			})
			back := r.apply(&history.Rollback{Agent: id, Request: history.Request{Nonce: hawser.NewNonce(), Seen: kept.Number}, Number: lie})
			if err := errors.Join(fork.Err, kept.Err, back.Err); err != nil {
				t.Fatal(err)
			}
			lies := []hawser.VersionRef{{Agent: id, Number: lie}, {Agent: id, Number: back.Number}, {Agent: other, Number: fork.Number}}
			s := r.scrubbers[0]
			s.Suspect(lies[found])
			for range lies {
				s.suspect(t.Context())
			}
			for _, version := range lies {
				if state, _ := r.state(1, version); state != hawser.VersionBad {
					t.Errorf("%s is %v", version, state)
				}
			}
			if state, err := r.state(1, hawser.VersionRef{Agent: id, Number: kept.Number}); state != hawser.VersionLive || err != nil {
				t.Errorf("the honest version is %v: %v", state, err)
			}
			if got := s.Stats(); got.Bad != 3 || got.Suspects != 0 {
				t.Errorf("%+v", got)
			}
		})
	}
}

// Claim: a node detects corrupt bytes, whether they are stored inline or in a part. It finds them
// in the periodic verification of all versions, or when the agent saves a version on top of them.
// The node fetches the correct bytes and then matches the other nodes again. The other nodes do
// nothing.
func TestScrubber_AlteredBytesAreRepaired(t *testing.T) {
	for name, c := range map[string]struct {
		alter func(key, value []byte) []byte
		find  func(r *replicas, id hawser.AgentID)
	}{
		"inline, next save": {flipContent, func(r *replicas, id hawser.AgentID) {
			state := append(slices.Clone(r.bytes[id]), "more"...)
			r.save(id, state, sha256.Sum256(state))
		}},
		"inline, pass": {flipContent, func(r *replicas, _ hawser.AgentID) { r.scrubbers[1].pass.begin() }},
		"part, pass":   {flipPart, func(r *replicas, _ hawser.AgentID) { r.scrubbers[1].pass.begin() }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newReplicas(t, 3)
			id := agentID("honest")
			r.history(id, 5)
			r.saveLarge()
			r.alter(1, c.alter)
			c.find(r, id)
			s := r.scrubbers[1]
			eventually(t, "repair", func() bool {
				s.step(t.Context())
				s.suspect(t.Context())
				return s.Stats().Repaired > 0 && s.Stats().Suspects == 0
			})
			r.sameEverywhere()
			if got := s.Stats(); got.Repaired != 1 || got.Bad != 0 || r.halted[1] != nil {
				t.Errorf("%+v, %v", got, r.halted[1])
			}
		})
	}
}

// saveLarge saves a version that is stored in parts.
func (r *replicas) saveLarge() {
	r.t.Helper()
	state := make([]byte, 2*record.PartSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(state)
	content := record.EncodeKeyframe(state)
	for i, part := range record.PartsOf(content.Data) {
		if res := r.apply(&history.Part{Upload: [16]byte{7}, Index: uint32(i), CRC32C: record.Checksum(part), Data: part}); res.Err != nil {
			r.t.Fatal(res.Err)
		}
	}
	content.Upload, content.Parts, content.Data = [16]byte{7}, 2, nil
	if res := r.apply(&history.Save{Agent: agentID("large"), SHA256: sha256.Sum256(state), Size: uint64(len(state)), Content: content}); res.Err != nil {
		r.t.Fatal(res.Err)
	}
}

// Claim: the scrubber does not decide whether a version is corrupt while the other voters do not
// answer. Once they answer, it repairs the local copy.
func TestScrubber_WaitsForTheOthers(t *testing.T) {
	r := newReplicas(t, 3)
	id := agentID("honest")
	r.history(id, 5)
	r.alter(1, flipContent)
	r.down[0].Store(true)
	r.down[2].Store(true)
	s := r.scrubbers[1]
	s.verify(t.Context(), task{agent: id, from: 1, to: 5}, &work{})
	for range 3 {
		s.investigate(t.Context(), hawser.VersionRef{Agent: id, Number: 5})
	}
	if got := s.Stats(); got.Suspects != 3 || got.Repaired != 0 || r.halted[1] != nil { // versions 3, 4 and 5 are rebuilt from the damaged bytes
		t.Fatalf("%+v, %v", got, r.halted[1])
	}
	r.down[2].Store(false)
	for number := range uint64(5) {
		s.investigate(t.Context(), hawser.VersionRef{Agent: id, Number: number + 1})
	}
	if got := s.Stats(); got.Suspects != 0 || got.Repaired != 1 {
		t.Errorf("%+v", got)
	}
	r.sameEverywhere()
}

// Claim: a node whose record of a version has a different hash than the majority's stops because of
// damaged data.
func TestScrubber_StopsWhenItsRecordIsAltered(t *testing.T) {
	r := newReplicas(t, 3)
	id := agentID("honest")
	r.history(id, 3)
	head := r.heads[id]
	r.alter(1, func(key, value []byte) []byte {
		at := bytes.Index(value, head.SHA256[:])
		if key[0] != 'c' || at < 0 {
			return nil
		}
		value[at] ^= 1
		return value
	})
	s := r.scrubbers[1]
	s.verify(t.Context(), task{agent: id, from: 3, to: 3}, &work{})
	s.investigate(t.Context(), hawser.VersionRef{Agent: id, Number: 3})
	if e, ok := errors.AsType[*halt.Error](r.halted[1]); !ok || e.Reason != halt.Damaged {
		t.Errorf("halted with %v", r.halted[1])
	}
}

// noting is a view that remembers the agents whose version records are read through it.
type noting struct {
	View

	read map[string]bool
}

func (v noting) Verify(id hawser.AgentID, from, to uint64, yield func(history.Verdict) bool) (uint64, error) {
	v.read[id.Name] = true
	return v.View.Verify(id, from, to, yield)
}

// Claim: the scrubber skips new keyframes, and verifies deltas without their version records. It
// still suspects a version whose content was altered on disk, whose hash was wrong when it was
// saved, or whose base was altered.
func TestScrubber_VerifiesWithoutRecords(t *testing.T) {
	r := newReplicas(t, 1)
	s := r.scrubbers[0]
	r.history(agentID("altered"), 1) // this agent gets segment 1
	r.history(agentID("altered-base"), 1)
	s.queue = newTaskQueue(time.Millisecond)
	s.queue.addShort(agentID("altered"), 1, short{table.Place{Segment: 1}, r.heads[agentID("altered")].SHA256}, time.Now())
	next := append(slices.Clone(r.bytes[agentID("altered-base")]), "more"...)
	r.save(agentID("altered-base"), next, sha256.Sum256(next))
	r.history(agentID("keyframe"), 1)
	r.history(agentID("deltas"), 5)
	r.history(agentID("lie"), 2)
	r.save(agentID("lie"), append(slices.Clone(r.bytes[agentID("lie")]), "more"...), hawser.Hash{1})
	r.alter(0, func(key, value []byte) []byte {
		if key[0] != 's' || len(key) != 1+8+4 || key[8] > 2 || key[12] != 0 {
			return nil
		}
		value[len(value)-1] ^= 1
		return value
	})
	read := map[string]bool{}
	s.cfg.View = func() (View, error) {
		v, err := r.machine(0).View()
		return noting{v, read}, err
	}
	for later := time.Now().Add(time.Hour); s.Stats().Pending > 0; {
		first, _ := s.queue.next(later)
		if err := s.view(func(v View) error { return s.verifyDue(t.Context(), v, first, later, &work{}) }); err != nil {
			t.Fatal(err)
		}
	}
	if got := slices.Sorted(maps.Keys(read)); !slices.Equal(got, []string{"altered", "altered-base", "lie"}) {
		t.Errorf("the records of %v were read", got)
	}
	if got := s.Stats(); got.Verified != 4+1 || got.Suspects != 3 {
		t.Errorf("%+v, want 5 verified and 3 suspects", got)
	}
}

// Claim: the scrubber queues every new version except an inline keyframe from a save. It queues that
// keyframe too if earlier versions of the agent are waiting.
func TestScrubber_SkipsOnlyInlineKeyframes(t *testing.T) {
	r := newReplicas(t, 1)
	s, state := r.scrubbers[0], make([]byte, 1000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(state)
	request := func() history.Request { return history.Request{Nonce: hawser.NewNonce()} }
	keyframe := func(name string) *history.Save {
		return &history.Save{Agent: agentID(name), Request: request(), SHA256: sha256.Sum256(state), Content: record.EncodeKeyframe(state)}
	}
	delta := func(name string) *history.Save {
		c, next := keyframe(name), append(slices.Clone(state), "more"...)
		c.Base, c.SHA256, c.Size = &history.Base{Number: 1, SHA256: c.SHA256}, sha256.Sum256(next), uint64(len(next))
		c.Content, _ = record.EncodeDelta(state, next)
		return c
	}
	check := func(name, want string, commands ...fsm.Command) {
		t.Helper()
		for _, c := range commands {
			if err := r.apply(c).Err; err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		got := ""
		for s.Stats().Pending > 0 {
			next, _ := s.queue.next(time.Now().Add(time.Hour))
			got += fmt.Sprintf("%s %d-%d", next.agent.Name, next.from, next.to)
		}
		if got != want {
			t.Errorf("%s: queued %q, want %q", name, got, want)
		}
	}
	check("keyframe", "", keyframe("a"))
	check("SaveAll", "a 2-2", &history.SaveAll{Saves: []*history.Save{keyframe("b"), delta("a"), keyframe("c")}})
	check("fork of a keyframe", "fork 1-1", &history.Fork{Agent: agentID("fork"), Request: request(), Source: agentID("a"), Number: 1})
	check("delta that starts a segment", "fork 2-2", delta("fork"))
	check("rollback to a keyframe", "a 3-3", &history.Rollback{Agent: agentID("a"), Request: request(), Number: 1})
	check("keyframe after a queued delta", "b 2-3", delta("b"), keyframe("b"))
	r.saveLarge()
	check("keyframe in parts", "large 1-1")
}

// Claim: the daily pass finds and repairs an altered keyframe that the first check has skipped.
func TestScrubber_PassReadsSkippedKeyframes(t *testing.T) {
	r := newReplicas(t, 3)
	r.history(agentID("keyframe"), 1)
	r.alter(1, func(key, value []byte) []byte {
		if key[0] != table.PrefixSegment || len(key) != table.ContentKeyLen {
			return nil
		}
		value[len(value)-1] ^= 1
		return value
	})
	s := r.scrubbers[1]
	eventually(t, "repair", func() bool {
		s.passStep(t.Context(), time.Now())
		s.suspect(t.Context())
		return s.Stats().Repaired == 1
	})
	r.sameEverywhere()
}

// Claim: recent versions that were saved before the start, or dropped from the queue, are verified
// too.
func TestScrubber_QueuesRecent(t *testing.T) {
	r := newReplicas(t, 1)
	s := r.scrubbers[0]
	for i := range 10 {
		r.history(agentID(fmt.Sprint("a", i)), 2)
	}
	s.queue = newTaskQueue(time.Millisecond) // empty the queue, as a restart does
	s.Start()
	eventually(t, "heads verified", func() bool { return s.Stats().Verified == 10 })
}
