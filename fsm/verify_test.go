// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

// saver saves versions as a client does: it sends a delta whenever the machine accepts one.
type saver struct {
	t     *testing.T
	m     *fsm.Machine
	index uint64
	heads map[hawser.AgentID]history.Base
	bytes map[hawser.AgentID][]byte
}

func newSaver(t *testing.T, m *fsm.Machine) *saver {
	t.Helper()
	return &saver{t: t, m: m, heads: map[hawser.AgentID]history.Base{}, bytes: map[hawser.AgentID][]byte{}}
}

func (s *saver) apply(c fsm.Command) table.Result {
	s.t.Helper()
	s.index++
	out, err := s.m.Apply([]fsm.Entry{command(s.index, int64(s.index), c)})
	if err != nil {
		s.t.Fatal(err)
	}
	return out[0].Results[0]
}

// request returns a request with a new nonce. Its field Seen is the number of the agent's head
// version.
func (s *saver) request(id hawser.AgentID) history.Request {
	return history.Request{Nonce: nonce(fmt.Sprint(s.index)), Seen: s.heads[id].Number}
}

// save saves a state with the claimed hash sha.
func (s *saver) save(id hawser.AgentID, state []byte, sha hawser.Hash) hawser.Version {
	s.t.Helper()
	c := &history.Save{
		Agent: id, Request: s.request(id), SHA256: sha, Size: uint64(len(state)),
		Content: record.EncodeKeyframe(state),
	}
	if head, ok := s.heads[id]; ok {
		if content, ok := record.EncodeDelta(s.bytes[id], state); ok {
			delta := *c
			delta.Base, delta.Content = &head, content
			if res := s.apply(&delta); res.Err == nil {
				return s.saved(id, state, res)
			} else if !errors.Is(res.Err, hawser.ErrKeyframeNeeded) {
				s.t.Fatal(res.Err)
			}
		}
	}
	res := s.apply(c)
	if res.Err != nil {
		s.t.Fatal(res.Err)
	}
	return s.saved(id, state, res)
}

func (s *saver) saved(id hawser.AgentID, state []byte, res table.Result) hawser.Version {
	s.heads[id], s.bytes[id] = history.Base{Number: res.Version.Number, SHA256: res.Version.SHA256}, state
	return res.Version
}

// history saves n random states. Each differs from the previous state in 40 bytes.
func (s *saver) history(id hawser.AgentID, n int) {
	s.t.Helper()
	rng := rand.New(rand.NewPCG(1, uint64(len(id.Name))))
	state := make([]byte, 2000)
	for i := range state {
		state[i] = byte(rng.Uint32())
	}
	for range n {
		state = slices.Clone(state)
		for range 40 {
			state[rng.IntN(40)+100] = byte(rng.Uint32())
		}
		s.save(id, state, sha256.Sum256(state))
	}
}

func verify(t *testing.T, m *fsm.Machine, id hawser.AgentID, from, to uint64) (good, bad []uint64, next uint64) {
	t.Helper()
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	next, err = v.Verify(id, from, to, func(found history.Verdict) bool {
		if found.Err == nil {
			good = append(good, found.Version.Number)
		} else if bad = append(bad, found.Version.Number); !errors.Is(found.Err, hawser.ErrCorrupt) {
			t.Errorf("version %d: %v", found.Version.Number, found.Err)
		}
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return good, bad, next
}

func numbers(from, to uint64) (list []uint64) {
	for n := from; n <= to; n++ {
		list = append(list, n)
	}
	return list
}

// Claim: Verify checks every version exactly once, from any starting version, in a history with
// several keyframes, a branch and a rollback. It reports exactly the versions whose bytes do not
// match their hash.
func TestView_Verify(t *testing.T) {
	m := open(t, "state", smallEngine(vfs.NewMem()))
	s, id := newSaver(t, m), agentID("a")
	s.history(id, 100)
	if good, bad, next := verify(t, m, id, 0, 0); !slices.Equal(good, numbers(1, 100)) || bad != nil || next != 0 {
		t.Fatalf("good %v, bad %v, next %d", good, bad, next)
	}
	if good, bad, _ := verify(t, m, id, 60, 80); !slices.Equal(good, numbers(60, 80)) || bad != nil {
		t.Fatalf("good %v, bad %v", good, bad)
	}
	if res := s.apply(&history.Rollback{Agent: id, Request: s.request(id), Number: 90}); res.Err != nil {
		t.Fatal(res.Err)
	} else {
		state := materialise(t, m, id, 90)
		s.saved(id, state, res)
		lie := append(slices.Clone(state), "and more"...)
		s.save(id, lie, hawser.Hash{1})
		s.save(id, append(lie, "!"...), sha256.Sum256(append(lie, "!"...)))
	}
	if good, bad, _ := verify(t, m, id, 0, 0); !slices.Equal(bad, []uint64{102}) || !slices.Equal(good, append(numbers(1, 101), 103)) {
		t.Fatalf("good %v, bad %v", good, bad)
	}
	if res := s.apply(&history.MarkBad{Agent: id, Number: 102, SHA256: hawser.Hash{1}}); res.Err != nil {
		t.Fatal(res.Err)
	}
	if _, bad, _ := verify(t, m, id, 0, 0); bad != nil {
		t.Fatalf("what is marked is looked at again: %v", bad)
	}
}

func materialise(t *testing.T, m *fsm.Machine, id hawser.AgentID, number uint64) []byte {
	t.Helper()
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	_, state, err := v.Materialise(id, number)
	if err != nil {
		t.Fatal(err)
	}
	return state
}

// Claim: a multi-part keyframe is verified one part at a time, even if it is the base of a delta,
// and a wrong hash is detected.
func TestView_VerifyParts(t *testing.T) {
	m := open(t, "state", smallEngine(vfs.NewMem()))
	s := newSaver(t, m)
	state := make([]byte, 3*record.PartSize+7)
	_, _ = rand.NewChaCha8([32]byte{}).Read(state)
	for i, sha := range []hawser.Hash{sha256.Sum256(state), {2}} {
		id := agentID(fmt.Sprint("large", i))
		content := s.upload(byte(i+1), record.EncodeKeyframe(state))
		res := s.apply(&history.Save{Agent: id, SHA256: sha, Size: uint64(len(state)), Content: content})
		if res.Err != nil {
			t.Fatal(res.Err)
		}
		good, bad, _ := verify(t, m, id, 0, 0)
		if i == 0 && !slices.Equal(good, []uint64{1}) || i == 1 && !slices.Equal(bad, []uint64{1}) {
			t.Fatalf("%v: good %v, bad %v", id, good, bad)
		}
		s.saved(id, state, res)
		next := append(slices.Clone(state), "more"...)
		s.save(id, next, sha256.Sum256(next))
		if good, bad, _ := verify(t, m, id, 0, 0); len(good)+len(bad) != 2 || len(bad) != i {
			t.Fatalf("%v with a delta: good %v, bad %v", id, good, bad)
		}
	}
}

// upload stages the data of c in parts, and returns a content that refers to them.
func (s *saver) upload(name byte, c record.Content) record.Content {
	s.t.Helper()
	parts := record.PartsOf(c.Data)
	for i, part := range parts {
		if res := s.apply(&history.Part{Upload: [16]byte{name}, Index: uint32(i), CRC32C: record.Checksum(part), Data: part}); res.Err != nil {
			s.t.Fatal(res.Err)
		}
	}
	c.Upload, c.Parts, c.Data = [16]byte{name}, uint32(len(parts)), nil
	return c
}

// alter changes values directly in the store of a closed machine.
func alter(t *testing.T, fs vfs.FS, dir string, change func(key, value []byte) []byte) {
	t.Helper()
	_, db, err := engine.OpenStoreDir(dir, engine.Options{FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	it, err := db.Iter([]byte{0}, []byte{0xff})
	if err != nil {
		t.Fatal(err)
	}
	batch := db.NewBatch()
	for it.Next() {
		if value := change(it.Key(), slices.Clone(it.Value())); value != nil {
			batch.Set(it.Key(), value)
		}
	}
	if err := errors.Join(it.Close(), batch.Commit(), db.Close()); err != nil {
		t.Fatal(err)
	}
}

// Claim: a corrupt content or part makes exactly those versions unreadable that depend on it, and
// changes their checksums. Repairing the contents from a healthy replica makes both replicas'
// states equal again.
func TestMachine_Repair(t *testing.T) {
	for name, change := range map[string]func(key, value []byte) []byte{
		"inline": func(key, value []byte) []byte {
			if key[0] != 's' || len(key) != 1+8+4 || key[8] != 1 || key[12] != 5 {
				return nil
			}
			value[len(value)-1] ^= 1
			return value
		},
		"part": func(key, value []byte) []byte {
			if key[0] != 'p' || key[len(key)-1] != 1 {
				return nil
			}
			value[99] ^= 1
			return value
		},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			var machines [2]*fsm.Machine
			large := make([]byte, 2*record.PartSize)
			_, _ = rand.NewChaCha8([32]byte{}).Read(large)
			for i := range machines {
				m, err := fsm.Open(fmt.Sprint(i), smallEngine(fs))
				if err != nil {
					t.Fatal(err)
				}
				machines[i] = m
				s := newSaver(t, m)
				s.history(agentID("a"), 10)
				content := s.upload(7, record.EncodeKeyframe(large))
				if res := s.apply(&history.Save{Agent: agentID("b"), SHA256: sha256.Sum256(large), Size: uint64(len(large)), Content: content}); res.Err != nil {
					t.Fatal(res.Err)
				}
			}
			sound := machines[0]
			defer sound.Close()
			if err := machines[1].Close(); err != nil {
				t.Fatal(err)
			}
			alter(t, fs, "1", change)
			m := open(t, "1", smallEngine(fs))

			for _, id := range []hawser.AgentID{agentID("a"), agentID("b")} {
				good, bad, _ := verify(t, m, id, 0, 0)
				wantBad := map[string]int{"inline/a": 5, "part/b": 1}[name+"/"+id.Name]
				if len(bad) != wantBad {
					t.Fatalf("%v: good %v, bad %v", id, good, bad)
				}
				repairFrom(t, m, sound, id)
				if _, bad, _ := verify(t, m, id, 0, 0); bad != nil {
					t.Fatalf("%v after the repair: bad %v", id, bad)
				}
			}
			a, err1 := sound.Digest(t.Context())
			b, err2 := m.Digest(t.Context())
			if err := errors.Join(err1, err2); err != nil || a != b {
				t.Fatalf("the replicas differ after the repair: %v", err)
			}
		})
	}
}

// repairFrom repairs the contents of the head of id with copies from a healthy machine.
func repairFrom(t *testing.T, m, sound *fsm.Machine, id hawser.AgentID) {
	t.Helper()
	have, want := sums(t, m, id), sums(t, sound, id)
	v, err := sound.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	version, err := v.Version(id, 0)
	if err != nil {
		t.Fatal(err)
	}
	head := hawser.VersionRef{Agent: id, Number: version.Number}
	for i, sum := range want {
		if sum == have[i] {
			continue
		}
		content, stamp, err := v.ContentAt(sum.Segment, sum.Position)
		if err != nil {
			t.Fatal(err)
		}
		r := history.Repair{Version: head, Segment: sum.Segment, Position: sum.Position, Stamp: stamp + 1, Content: content}
		if err := m.Repair(r); !errors.Is(err, hawser.ErrConflict) {
			t.Fatalf("repair of a segment with another stamp: %v", err)
		}
		r.Stamp = stamp
		if err := m.Repair(r); err != nil {
			t.Fatal(err)
		}
		for index := range content.Parts {
			part, err := v.Part(content.Upload, index)
			if err == nil {
				err = m.RepairPart(r, index, part)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

func sums(t *testing.T, m *fsm.Machine, id hawser.AgentID) []history.Sum {
	t.Helper()
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	_, list, err := v.Sums(id, 0)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// The sizes that View.Rewrites reports predict the bytes that a Replace command frees, including
// bytes in parent segments. No unreferenced keyframe or delta remains afterwards, and the remaining
// versions are unchanged.
func TestView_Rewrites(t *testing.T) {
	m := open(t, "state", smallEngine(vfs.NewMem()))
	s, id := newSaver(t, m), agentID("a")
	s.history(id, 40)
	if res := s.apply(&history.Rollback{Agent: id, Request: s.request(id), Number: 30}); res.Err != nil {
		t.Fatal(res.Err)
	} else {
		s.saved(id, materialise(t, m, id, 30), res)
	}
	for i := range 10 {
		state := append(slices.Clone(s.bytes[id]), fmt.Sprint("branch ", i)...)
		s.save(id, state, sha256.Sum256(state))
	}
	if r := rewrites(t, m, id); r != nil {
		t.Fatalf("dead weight before anything was pruned: %+v", r)
	}
	if res := s.apply(&history.Prune{Agent: id, Ranges: []history.NumberRange{{From: 1, To: 45}}}); res.Err != nil || res.Pruned != 45 {
		t.Fatalf("%+v", res)
	}
	want := materialise(t, m, id, 46)
	r := rewrites(t, m, id)
	if len(r) != 1 || r[0].Number != 46 || !r[0].Grows || r[0].Dead < 2000 {
		t.Fatalf("%+v", r)
	}
	replaced := record.EncodeKeyframe(want)
	held := segments(t, m)
	if res := s.apply(&history.Replace{Segment: r[0].Segment, Position: r[0].Position, Stamp: r[0].Stamp, Content: replaced}); res.Err != nil {
		t.Fatal(res.Err)
	}
	if freed := held - segments(t, m); freed != r[0].Dead+r[0].Own-int64(len(replaced.Data)) {
		t.Errorf("%d bytes freed, %+v foretold, keyframe of %d", freed, r[0], len(replaced.Data))
	}
	if r := rewrites(t, m, id); r != nil {
		t.Errorf("dead weight after the rewrite: %+v", r)
	}
	if good, bad, _ := verify(t, m, id, 0, 0); !slices.Equal(good, numbers(46, 51)) || bad != nil {
		t.Errorf("good %v, bad %v", good, bad)
	}
	if !bytes.Equal(want, materialise(t, m, id, 46)) {
		t.Error("the oldest version has changed")
	}
}

func rewrites(t *testing.T, m *fsm.Machine, id hawser.AgentID) []history.Rewrite {
	t.Helper()
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	list, next, err := v.Rewrites(id, 0)
	if err != nil || next != 0 {
		t.Fatal(next, err)
	}
	return list
}

// segments returns the total size of all segments.
func segments(t *testing.T, m *fsm.Machine) (total int64) {
	t.Helper()
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	for number := range uint64(20) {
		info, ok, err := v.Segment(number)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range info.Entries {
			if ok {
				total += int64(e.Bytes)
			}
		}
	}
	return total
}

// Claim: AgentsAfter lists each live agent exactly once, across pages and namespaces, and lists no
// deleted agent.
func TestView_AgentsAfter(t *testing.T) {
	m := open(t, "state", smallEngine(vfs.NewMem()))
	s := newSaver(t, m)
	var want []hawser.AgentID
	for _, namespace := range []string{"a", "b"} {
		for _, name := range []string{"x", "x/y", "xy"} {
			id := hawser.AgentID{Namespace: namespace, Name: name}
			s.save(id, []byte(name), sha256.Sum256([]byte(name)))
			want = append(want, id)
		}
	}
	gone := want[1]
	if res := s.apply(&history.Delete{Agent: gone, Request: history.Request{Seen: 1}}); res.Err != nil {
		t.Fatal(res.Err)
	}
	want = slices.Delete(want, 1, 2)
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	var got []hawser.AgentID
	for after := (hawser.AgentID{}); ; {
		page, err := v.AgentsAfter(after, 2)
		if err != nil {
			t.Fatal(err)
		}
		if len(page) == 0 {
			break
		}
		got, after = append(got, page...), page[len(page)-1]
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
