// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/engine"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/snapshot"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// fullBackup returns an archive of m that increments can follow.
func fullBackup(t *testing.T, m *fsm.Machine) *snapshot.Archive {
	t.Helper()
	v := must(m.View())
	defer v.Close()
	info, access := v.Info(), must(v.ExportAccess())
	var file bytes.Buffer
	w := must(snapshot.NewWriter(&file, snapshot.Header{
		ClusterID: info.ClusterID, Generation: info.Generation, Revision: info.Revision, CreatedAt: info.Time,
		Work: true, Access: !access.IsZero(), Position: must(v.Position()),
	}))
	for _, err := range []error{access.Each(w.Append), v.ExportAll(t.Context(), "", "", w.Append), w.Close()} {
		if err != nil {
			t.Fatal(err)
		}
	}
	return opened(t, file.Bytes())
}

// incrementSince returns an increment of m, or nil if m does not know the position.
func incrementSince(t testing.TB, m *fsm.Machine, since snapshot.Position) []byte {
	t.Helper()
	v := must(m.View())
	defer v.Close()
	changes := must(v.Changes(t.Context(), since, func(context.Context, int64) error { return nil }))
	if changes == nil {
		return nil
	}
	var file bytes.Buffer
	if err := changes.Write(t.Context(), &file, v.Info().Time); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// replayed applies increments to the full archive base, and returns the resulting state as an
// archive.
func replayed(t *testing.T, base *snapshot.Archive, increments [][]byte, s increment.Selection) *snapshot.Archive {
	t.Helper()
	db := must(engine.Open("replay", engine.Options{FS: vfs.NewMem(), CacheBytes: 1 << 20, MemTableBytes: 1 << 20}))
	defer db.Discard()
	r := increment.NewReplay(db, base, s)
	for _, file := range increments {
		if err := r.Apply(t.Context(), must(increment.NewReader(bytes.NewReader(file)))); err != nil {
			t.Fatal(err)
		}
	}
	var patch bytes.Buffer
	result, err := r.Export(t.Context(), &patch)
	if err != nil {
		t.Fatal(err)
	}
	a := must(result.Open(bytes.NewReader(patch.Bytes())))
	if !must(a.Verify(t.Context(), nil)).SHA256 {
		t.Fatal("the bytes of the result do not match its hash")
	}
	return a
}

// describeItems returns sorted descriptions of the items of archive a for which keep returns true.
// The result does not depend on the order of the agents, so it ignores that the Segment item of a
// shared segment may appear more than once.
func describeItems(t *testing.T, a *snapshot.Archive, keep func(snapshot.Item) bool) (lines []string) {
	t.Helper()
	lines = append(lines, fmt.Sprint(must(a.Access())))
	var agent hawser.AgentID
	for encoded, err := range a.Encoded() {
		if err != nil {
			t.Fatal(err)
		}
		item := parsedItem(t, encoded)
		name := ""
		switch item := item.(type) {
		case *snapshot.Agent:
			agent = item.ID
		case *snapshot.Version:
			name = agent.String()
		case *snapshot.Segment:
			item.Shared = false // do not compare this flag, because a fork that no backup has seen can leave it set
		}
		if keep(item) {
			encoded = snapshot.AppendItem(nil, item)
			lines = append(lines, fmt.Sprintf("%T %s %q %x", item, name, encoded[:min(len(encoded), 12)], crc32.ChecksumIEEE(encoded)))
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

func sameItems(t *testing.T, got, want *snapshot.Archive, keep func(snapshot.Item) bool) {
	t.Helper()
	have, wanted := describeItems(t, got, keep), describeItems(t, want, keep)
	for _, line := range have {
		if !slices.Contains(wanted, line) {
			t.Errorf("only the chain has %s", line)
		}
	}
	for _, line := range wanted {
		if _, ok := slices.BinarySearch(have, line); !ok {
			t.Errorf("the chain lacks %s", line)
		}
	}
	if t.Failed() {
		t.FailNow()
	}
}

// chain is a test helper that takes a full backup and incremental backups of a machine. It checks
// that restoring them gives the same state as a new full archive.
type chain struct {
	t          *testing.T
	rng        *rand.Rand
	base       *snapshot.Archive
	increments [][]byte
	last       snapshot.Position
}

// backUp takes an incremental backup of m, and checks that the backups restore m's state. Sometimes
// it replaces the full archive with a new one instead, so that the next increment starts before
// that archive.
func (c *chain) backUp(m *fsm.Machine) {
	t := c.t
	t.Helper()
	if m.Info().Importing {
		return
	}
	want := fullBackup(t, m)
	file := incrementSince(t, m, c.last)
	if file == nil || c.base == nil || c.base.Header().Generation != want.Header().Generation || c.base.Header().ClusterID != want.Header().ClusterID {
		c.base, c.increments, c.last = want, nil, want.Header().Position
		return
	}
	if c.rng.IntN(12) == 0 {
		c.base, c.increments = want, nil
		return
	}
	c.increments, c.last = append(c.increments, file), want.Header().Position
	sameItems(t, replayed(t, c.base, c.increments, increment.Selection{}), want, func(snapshot.Item) bool { return true })
	if c.rng.IntN(4) == 0 {
		c.checkSelection(want)
		c.checkPurge(m, want)
	}
}

// checkSelection checks a restore of only the agents under one prefix.
func (c *chain) checkSelection(all *snapshot.Archive) {
	t := c.t
	t.Helper()
	got := replayed(t, c.base, c.increments, increment.Selection{Namespace: "default", Prefix: "crew"})
	for change, err := range snapshot.Diff(all, got) {
		if err != nil || change.New != nil || change.ID.Namespace == "default" && len(change.ID.Name) > 5 && change.ID.Name[:5] == "crew/" {
			t.Fatalf("the selection differs for %s: %v", change.ID, err)
		}
	}
}

// checkPurge removes about half of the agents from all files of the chain, and then from only the
// newest files. Both chains must be restorable. The first must equal a purged full archive, and its
// files must not contain any content that only the removed agents need.
func (c *chain) checkPurge(m *fsm.Machine, all *snapshot.Archive) {
	t := c.t
	t.Helper()
	salt := byte(c.rng.Uint32())
	gone := func(id hawser.AgentID) bool { return crc32.ChecksumIEEE(append([]byte(id.String()), salt))&4 == 0 }
	without := func(a *snapshot.Archive) *snapshot.Archive {
		var file bytes.Buffer
		must(a.Without(t.Context(), &file, gone))
		return opened(t, file.Bytes())
	}
	var purged [][]byte
	for _, file := range c.increments {
		var out bytes.Buffer
		if err := increment.Without(&out, must(increment.NewReader(bytes.NewReader(file))), gone); err != nil {
			t.Fatal(err)
		}
		purged = append(purged, out.Bytes())
	}
	got := replayed(t, without(c.base), purged, increment.Selection{})
	checkOthers(t, all, got, gone)
	sameItems(t, got, without(all), func(item snapshot.Item) bool {
		switch item.(type) {
		case *snapshot.Floor, *snapshot.Inbox: // these may differ, because an increment may raise a namespace's starting numbers above those of an agent that no longer exists
			return false
		}
		return true
	})
	cut := c.rng.IntN(len(purged))
	for _, a := range []*snapshot.Archive{
		got, replayed(t, c.base, slices.Concat(c.increments[:cut], purged[cut:]), increment.Selection{}), replayed(t, without(c.base), c.increments, increment.Selection{}),
	} {
		var items [][]byte
		for item, err := range a.Encoded() {
			items = append(items, must(item, err))
		}
		fsm.CheckStore(t, restoreItems(t, m, items).m)
	}
}

// checkChain applies entries to a machine of the newest feature level, and checks its increments.
func checkChain(t *testing.T, entries []fsm.Entry) {
	t.Helper()
	m := open(t, "state", smallEngine(vfs.NewMem()))
	must(m.Apply([]fsm.Entry{command(1, 0, &fsm.RaiseLevel{Level: fsm.MaxLevel})}))
	c := &chain{t: t, rng: rand.New(rand.NewPCG(testutil.Seed(t), 1))}
	c.backUp(m)
	for i, e := range entries {
		e.Index = uint64(i + 2)
		must(m.Apply([]fsm.Entry{e}))
		if c.rng.IntN(len(entries)) < 12 || i == len(entries)-1 {
			c.backUp(m)
		}
	}
}

// Claim: a full archive and its increments restore exactly what a new full archive of the same
// state contains, whatever the commands were. This holds for a selection of agents and after a
// purge too.
func TestChanges_RandomHistories(t *testing.T) {
	testutil.Medium(t)
	for round := range uint64(3) {
		g := newGenerator(t, rand.New(rand.NewPCG(testutil.Seed(t), round)))
		g.newer, g.raised = true, true
		g.apply(g.stamp(0), &fsm.RaiseLevel{Level: fsm.MaxLevel})
		c := &chain{t: t, rng: g.rng}
		for n := range 500 {
			for _, command := range g.commands() {
				g.apply(g.stamp(n), withAgent(t, g.m, command))
			}
			if g.rng.IntN(12) == 0 {
				c.backUp(g.m)
			}
		}
	}
}

// withAgent converts a Replace or an Erase to the form that the leader proposes, which also names
// an agent that has a version at the rewritten position. It returns other commands unchanged.
func withAgent(t *testing.T, m *fsm.Machine, c fsm.Command) fsm.Command {
	t.Helper()
	userOf := func(segment uint64, position uint32) (agent hawser.AgentID) {
		for _, encoded := range archived(t, m, "", "") {
			switch item := parsedItem(t, encoded).(type) {
			case *snapshot.Agent:
				agent = item.ID
			case *snapshot.Version:
				if item.Segment == segment && item.Position == position {
					return agent
				}
			}
		}
		return hawser.AgentID{}
	}
	switch c := c.(type) {
	case *history.Replace:
		return &history.ReplaceFor{Agent: userOf(c.Segment, c.Position), Replace: *c}
	case *history.Erase:
		return &history.EraseFor{Agent: userOf(c.Segment, c.To), Erase: *c}
	}
	return c
}

// Claim: a full archive and its increments restore the same effects as a new full archive does,
// including effects that forks inherit.
func TestChanges_RandomEffects(t *testing.T) {
	testutil.Medium(t)
	r := newEffectRun(t, fsm.MaxLevel, open(t, "state", smallEngine(vfs.NewMem())))
	names := []hawser.AgentID{agentID("a"), agentID("b"), agentID("crew/c"), agentID("crew/d")}
	c := &chain{t: t, rng: r.rng}
	for n := range 1000 {
		r.step(t, r.rng, n, names[r.rng.IntN(len(names))], names, r.apply, r.counts)
		if r.rng.IntN(20) == 0 {
			c.backUp(r.m)
		}
	}
}

// changer is a test helper that saves random states, each in its own Raft log entry.
type changer struct {
	m     *fsm.Machine
	rng   *rand.ChaCha8
	index uint64
}

func newChanger(t testing.TB, opts fsm.Options) *changer {
	t.Helper()
	return newChangerIn(t, "state", opts)
}

func newChangerIn(t testing.TB, dir string, opts fsm.Options) *changer {
	t.Helper()
	s := &changer{m: open(t, dir, opts), rng: rand.NewChaCha8([32]byte{})}
	s.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel})
	return s
}

func (s *changer) apply(c fsm.Command) fsm.Result {
	s.index++
	res := must(s.m.Apply([]fsm.Entry{command(s.index, int64(s.index)*int64(time.Second), c)}))[0].Results[0]
	return must(res, res.Err)
}

func (s *changer) state(size int) []byte {
	state := make([]byte, size)
	must(s.rng.Read(state))
	return state
}

// save saves state, as a delta if base is not nil.
func (s *changer) save(name string, seen uint64, base, state []byte) {
	save := newSave(agentID(name), string(state), fmt.Sprint(s.index))
	save.Request.Seen = seen
	if base != nil {
		save.Base, save.Content = &history.Base{Number: seen, SHA256: newSave(save.Agent, string(base), "").SHA256}, must(record.Difference(base, state))
	}
	s.apply(save)
}

func (s *changer) position() snapshot.Position {
	v := must(s.m.View())
	defer v.Close()
	return must(v.Position())
}

// Claim: the increment for one small save is small, although the agent has a large state and a long
// history, and other agents exist.
func TestChanges_FollowTheChangedBytes(t *testing.T) {
	s := newChanger(t, smallEngine(vfs.NewMem()))
	for i := range uint64(200) {
		s.save(fmt.Sprint("idle-", i), 0, nil, s.state(1000))
		s.save("long", i, nil, s.state(1000))
	}
	state := s.state(50_000)
	s.save("long", 200, nil, state)
	since := s.position()
	s.save("long", 201, state, append(slices.Clone(state), "one more step"...))
	if size := len(incrementSince(t, s.m, since)); size == 0 || size > 700 {
		t.Errorf("the increment has %d bytes", size)
	}
}

// Claim: a chain restores a version that appends to an older version, also after that base is removed.
func TestChanges_AppendToOlderVersion(t *testing.T) {
	s := newChanger(t, smallEngine(vfs.NewMem()))
	id, states := agentID("a"), [][]byte{nil, s.state(2000)}
	s.save("a", 0, nil, states[1])
	base := fullBackup(t, s.m)
	last := base.Header().Position
	var increments [][]byte
	backUp := func() {
		increments, last = append(increments, incrementSince(t, s.m, last)), s.position()
		sameItems(t, replayed(t, base, increments, increment.Selection{}), fullBackup(t, s.m), func(snapshot.Item) bool { return true })
	}
	for i, from := range []uint64{1, 2, 1, 2, 4, 3} {
		state := slices.Concat(states[from], s.state(20))
		save := newSave(id, string(state), fmt.Sprint(s.index))
		save.Request.Seen, save.Appends = uint64(i+1), true
		save.Base, save.Content = &history.Base{Number: from, SHA256: newSave(id, string(states[from]), "").SHA256}, must(record.Difference(states[from], state))
		s.apply(save)
		states = append(states, state)
		if i == 4 { // no increment contains version 4, but version 6 needs its content
			s.apply(&history.Remove{Agent: id, Numbers: []uint64{1, 4}})
		}
		if i != 2 && i != 3 {
			backUp()
		}
	}
}

// Claim: a purge removes a keyframe that the leader wrote for the agent, although no version of the
// agent changed in that increment. The keyframe stays if a fork depends on it.
func TestChanges_PurgeOfRewrittenContent(t *testing.T) {
	for _, c := range []struct {
		name            string
		forks, keepFork bool
	}{{"alone", false, false}, {"deleted fork", true, false}, {"live fork", true, true}} {
		t.Run(c.name, func(t *testing.T) {
			s := newChanger(t, smallEngine(vfs.NewMem()))
			id, first := agentID("a"), s.state(2000)
			second := append(slices.Clone(first), "more"...)
			s.save("a", 0, nil, first)
			s.save("a", 1, first, second)
			if c.forks {
				s.apply(&history.Fork{Agent: agentID("fork"), Source: id, Request: history.Request{Nonce: nonce("fork")}})
			}
			if c.forks && !c.keepFork {
				s.apply(&history.Delete{Agent: agentID("fork"), Request: history.Request{Nonce: nonce("delete"), Seen: 1}})
				s.apply(&history.Reclaim{Agent: agentID("fork")})
			}
			s.apply(&history.Remove{Agent: id, Numbers: []uint64{1}})
			base := fullBackup(t, s.m)
			s.apply(&history.ReplaceFor{Agent: id, Segment: 1, Position: 1, Content: record.EncodeKeyframe(second)})
			file := incrementSince(t, s.m, base.Header().Position)
			sameItems(t, replayed(t, base, [][]byte{file}, increment.Selection{}), fullBackup(t, s.m), func(snapshot.Item) bool { return true })
			var out bytes.Buffer
			if err := increment.Without(&out, must(increment.NewReader(bytes.NewReader(file))), func(other hawser.AgentID) bool { return other == id }); err != nil {
				t.Fatal(err)
			}
			if kept := out.Len() > len(first); kept != c.keepFork {
				t.Errorf("the purged increment has %d of %d bytes", out.Len(), len(file))
			}
		})
	}
}

// Claim: a fork survives a purge of its source from the archive alone, even if the purge precedes the fork.
// Such a purge cannot know the fork, so the increment must contain the fork's whole state.
func TestChanges_ForkOfPurgedSource(t *testing.T) {
	s := newChanger(t, smallEngine(vfs.NewMem()))
	source, state := agentID("a"), s.state(2000)
	s.save("a", 0, nil, state)
	s.save("a", 1, state, slices.Concat(state, s.state(20)))
	gone := func(id hawser.AgentID) bool { return id == source }
	var file bytes.Buffer
	must(fullBackup(t, s.m).Without(t.Context(), &file, gone))
	base := opened(t, file.Bytes())
	s.apply(&history.Fork{Agent: agentID("fork"), Source: source, Request: history.Request{Nonce: nonce("fork")}})
	got := replayed(t, base, [][]byte{incrementSince(t, s.m, base.Header().Position)}, increment.Selection{})
	checkOthers(t, fullBackup(t, s.m), got, gone)
}

// Claim: the change log is bounded and survives a restart. The machine rejects a position that the log
// no longer contains, or that belongs to a copy which has diverged.
func TestChanges_UnknownPositions(t *testing.T) {
	opts := smallEngine(vfs.NewMem())
	opts.ChangeLogBytes = 2000
	s := newChanger(t, opts)
	oldest := s.position()
	for i := range uint64(200) {
		s.save("a", i, nil, s.state(10))
	}
	recent := s.position()
	if err := s.m.Close(); err != nil {
		t.Fatal(err)
	}
	s.m = open(t, "state", opts)
	s.save("a", 200, nil, s.state(10))
	if incrementSince(t, s.m, recent) == nil {
		t.Error("a recent position is unknown")
	}
	for _, p := range []snapshot.Position{{}, oldest, {Offset: recent.Offset, Time: recent.Time + 1}, {Offset: recent.Offset + 1<<20, Time: recent.Time}} {
		if incrementSince(t, s.m, p) != nil {
			t.Errorf("position %v is accepted", p)
		}
	}
}
