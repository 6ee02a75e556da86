// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// randomLog returns n entries with every kind of command. Most commands succeed, and some conflict,
// repeat, mismatch or come too late. The generator applies each command to a machine as it goes, to
// learn which commands would succeed.
func randomLog(t *testing.T, rng *rand.Rand, n int) []fsm.Entry {
	t.Helper()
	g := newGenerator(t, rng)
	g.newer, g.restores = true, rng.IntN(3) == 0
	return g.log(n)
}

// log implements [randomLog].
func (g *generator) log(n int) []fsm.Entry {
	g.t.Helper()
	rng := g.rng
	entries := make([]fsm.Entry, 0, n)
	index := uint64(0)
	for len(entries) < n {
		index += 1 + rng.Uint64N(2) // Raft uses some indexes for its own entries
		if rng.IntN(20) == 0 {
			entries = append(entries, fsm.Entry{Index: index, Term: 1, Kind: fsm.EntryConfiguration, Data: fmt.Appendf(nil, "configuration %d", index)})
			continue
		}
		stamp := int64(1e9) + int64(index)*1e6 - rng.Int64N(5e6)
		var commands []fsm.Command
		for range 1 + rng.IntN(5) {
			for _, c := range g.commands() {
				g.apply(stamp, c)
				commands = append(commands, c)
			}
		}
		entries = append(entries, command(index, stamp, commands...))
	}
	return entries
}

// generator makes commands for a machine that it drives.
type generator struct {
	t     *testing.T
	rng   *rand.Rand
	m     *fsm.Machine
	model *model
	index uint64
	// states holds every state that a command tried to save.
	states map[hawser.Hash][]byte
	sent   []fsm.Command
	// newer lets the generator produce commands of feature level 2. raised is set once it has
	// generated the first such command.
	newer, raised bool
	// restores makes the generator begin with the restore of an empty archive, which pauses
	// retention.
	restores bool
	// marks counts the states that generated votes have carried. The generator uses it to give each
	// such state a unique marker.
	marks int
	// arrived holds the requests in the leader's memory.
	arrived []*twophase.BeginTxn
}

func newGenerator(t *testing.T, rng *rand.Rand) *generator {
	t.Helper()
	states := map[hawser.Hash][]byte{}
	opts := smallEngine(vfs.NewMem())
	opts.AgentBytes = 200 // a cache for only a few agents; not drawn from rng, because a test expects a fixed digest for a fixed seed
	return &generator{
		t: t, rng: rng, m: open(t, "state", opts), states: states,
		model: &model{
			t: t, agents: map[hawser.AgentID]*modelAgent{}, txns: map[hawser.TxnID]*modelTxn{}, logged: map[hawser.TxnID]*modelTxn{}, states: states,
			committed: map[hawser.Hash]bool{}, outcomes: map[string]int{}, decisions: map[decisionKey]*modelTxn{},
		},
	}
}

// apply applies one command and compares with the model.
func (g *generator) apply(stamp int64, c fsm.Command) table.Result {
	g.t.Helper()
	g.index++
	out, err := g.m.Apply([]fsm.Entry{command(g.index, stamp, c)})
	if err != nil {
		g.t.Fatalf("%T %+v: %v", c, c, err)
	}
	g.model.time = max(g.model.time, stamp)
	g.model.step(c, out[0].Results[0], g.states)
	return out[0].Results[0]
}

func (g *generator) name() hawser.AgentID {
	return agentID([]string{"a", "b", "crew/x", "crew/y", "fork"}[g.rng.IntN(5)])
}

// commands returns the next commands, usually just one.
func (g *generator) commands() []fsm.Command {
	if len(g.sent) > 0 && g.rng.IntN(10) == 0 { // a retry, possibly much later
		return []fsm.Command{g.sent[len(g.sent)-1-g.rng.IntN(min(len(g.sent), 200))]}
	}
	commands := g.fresh()
	switch c := commands[len(commands)-1].(type) {
	case *history.Save, *history.Rollback, *history.Fork, *history.Delete, *history.Part, *cut.MakeCut, *cut.RollbackCut, *history.SaveAll:
		g.sent = append(g.sent, c)
	}
	return commands
}

func (g *generator) fresh() []fsm.Command {
	if g.restores {
		g.restores, g.raised = false, true
		return []fsm.Command{
			&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{7}, Generation: 77}, &fsm.RaiseLevel{Level: fsm.MaxLevel},
			&history.ImportStart{Archive: hawser.Hash{1}}, &history.ImportEnd{Archive: hawser.Hash{1}},
		}
	}
	if g.newer && g.model.level >= table.Level5 && g.rng.IntN(150) == 0 {
		return []fsm.Command{&history.ResumeRetention{}}
	}
	id := g.name()
	a := g.model.agent(id)
	q := history.Request{Nonce: nonce(fmt.Sprint(g.rng.Uint64())), Seen: a.head(), Generation: g.model.generation}
	if g.rng.IntN(15) == 0 {
		q.Seen, q.Generation, q.Attempt = q.Seen/2, 77, g.rng.Uint32N(2)
	}
	var expect *uint64
	if g.rng.IntN(3) > 0 {
		live := a.live
		expect = &live
	}
	if g.newer && g.rng.IntN(25) == 0 {
		return g.remove(id, a)
	}
	if g.raised && g.rng.IntN(20) == 0 {
		return g.erase()
	}
	one := func(c fsm.Command) []fsm.Command { return []fsm.Command{c} }
	if g.raised && g.rng.IntN(20) == 0 {
		if g.rng.IntN(8) == 0 {
			return one(&history.EmptyTrash{Agents: []hawser.AgentID{id}, Before: g.model.time + 1})
		}
		back := &history.Undelete{Agent: id}
		if g.rng.IntN(2) == 0 {
			return []fsm.Command{&history.Delete{Agent: id, Request: q, Fence: g.fence(id), Keep: true}, back}
		}
		return one(back)
	}
	switch n := g.rng.IntN(152); {
	case n < 1:
		return one(&fsm.CheckDigest{Mark: fsm.Mark{Index: g.rng.Uint64N(300), Digest: g.rng.Uint64()}})
	case n < 2:
		return one(&fsm.LeaderStart{Term: g.rng.Uint64N(9), Node: "n1-aaaaaaaa", ClusterID: [16]byte{7}, Generation: 77})
	case n < 6:
		return one(&history.Reclaim{Agent: id, Limit: 1 + g.rng.Uint32N(20)})
	case n < 8:
		keep := g.raised && g.rng.IntN(3) > 0
		return one(&history.Delete{Agent: id, Request: q, Fence: g.fence(id), Keep: keep, Purge: g.raised && !keep})
	case n < 14:
		return one(&history.Rollback{Agent: id, Request: q, Expect: expect, Number: 1 + g.number(a), Instance: "roller", Fence: g.fence(id), Force: g.rng.IntN(9) == 0})
	case n < 20:
		return one(&history.Fork{Agent: id, Request: q, Source: g.name(), Number: g.number(a), Instance: "forker", Fence: g.fence(id)})
	case n < 24:
		return one(&history.Pin{Agent: id, Number: g.number(a) + 1, Pinned: g.rng.IntN(2) == 0})
	case n < 34:
		return one(g.prune(id, a))
	case n < 42:
		return g.replace(id, a)
	case n < 44:
		return one(g.markBad(id, a))
	case n < 46:
		return one(g.part())
	case n < 48:
		return one(g.expire())
	case n < 49:
		return one(&fsm.TrimEvents{Before: hawser.Revision(g.rng.Uint64N(g.model.revision + 3))})
	case n < 70:
		return one(g.coordinate())
	case n < 85 && g.model.level >= table.Level11:
		return g.settle()
	case n < 115:
		return g.transact()
	case n < 119:
		return one(g.several())
	case n < 122:
		return one(g.saveAll())
	}
	return g.save(id, a, q, expect, "")
}

// number returns a version number below the head. The version usually exists.
func (g *generator) number(a *modelAgent) uint64 {
	if a.head() == 0 {
		return 0
	}
	n := g.rng.Uint64N(a.head())
	for range 3 {
		if v, _ := a.version(n + 1); v == nil {
			n = g.rng.Uint64N(a.head())
		}
	}
	return n
}

func (g *generator) prune(id hawser.AgentID, a *modelAgent) *history.Prune {
	p := &history.Prune{Agent: id, Stamp: g.model.retention + uint64(g.rng.IntN(20)/19)}
	for from := 1 + g.number(a); from <= a.head() && len(p.Ranges) < 3; {
		to := from + g.rng.Uint64N(12)
		p.Ranges = append(p.Ranges, history.NumberRange{From: from, To: to})
		from = to + 1 + g.rng.Uint64N(5)
	}
	return p
}

// remove generates a command that removes versions. The first call also raises the feature level to
// 2, and later calls sometimes raise it to the newest level.
func (g *generator) remove(id hawser.AgentID, a *modelAgent) []fsm.Command {
	r := &history.Remove{Agent: id}
	for n := 1 + g.number(a); len(r.Numbers) < 1+g.rng.IntN(3); n += 1 + g.rng.Uint64N(3) {
		r.Numbers = append(r.Numbers, n)
	}
	if !g.raised {
		g.raised = true
		return []fsm.Command{&fsm.RaiseLevel{Level: table.Level2}, r}
	}
	if g.rng.IntN(3) == 0 {
		return []fsm.Command{&fsm.RaiseLevel{Level: fsm.MaxLevel}, r}
	}
	return []fsm.Command{r}
}

// erase returns the commands that the garbage collector proposes after a remove.
func (g *generator) erase() []fsm.Command {
	v, err := g.m.View()
	if err != nil {
		g.t.Fatal(err)
	}
	defer v.Close()
	list, _, err := v.Erasures(table.Place{})
	if err != nil {
		g.t.Fatal(err)
	}
	if len(list) == 0 {
		return []fsm.Command{&history.Erase{Same: []byte{1}, Content: record.Content{Kind: record.Delta}}}
	}
	e := list[0]
	if e.Base == 0 {
		_, state, err := v.Materialise(e.Agent, e.Next)
		if err != nil {
			g.t.Fatal(err)
		}
		r := &history.Replace{Segment: e.Segment, Position: e.To, Stamp: e.Stamp}
		return append(g.stage(&r.Content, record.EncodeKeyframe(state)), r)
	}
	c, parts, err := v.Erase(e)
	if err != nil {
		g.t.Fatal(err)
	}
	if parts != nil {
		c.Content.Data = slices.Concat(parts...)
	}
	c.Stamp += uint64(g.rng.IntN(10) / 9)
	return append(g.stage(&c.Content, c.Content), c)
}

func (g *generator) markBad(id hawser.AgentID, a *modelAgent) *history.MarkBad {
	m := &history.MarkBad{Agent: id, Number: 1 + g.number(a)}
	if v, _ := a.version(m.Number); v != nil && g.rng.IntN(4) > 0 {
		m.SHA256 = v.sha
	}
	return m
}

// replace generates a command that replaces a delta with a keyframe, so that the machine can free
// the unreferenced contents before that delta.
func (g *generator) replace(id hawser.AgentID, a *modelAgent) []fsm.Command {
	v, err := g.m.View()
	if err != nil {
		g.t.Fatal(err)
	}
	defer v.Close()
	number := 1 + g.number(a)
	_, path, err := v.Path(id, number)
	if err != nil {
		return []fsm.Command{&history.Replace{Segment: g.rng.Uint64N(9), Stamp: 1 << 40, Content: record.EncodeKeyframe(nil)}}
	}
	at := path.Places[len(path.Places)-1]
	info, _, err := v.Segment(at.Segment) // a segment with a single keyframe has no record
	if err != nil {
		g.t.Fatal(err)
	}
	r := &history.Replace{Segment: at.Segment, Position: at.Position, Stamp: info.Stamp + uint64(g.rng.IntN(10)/9)}
	parts := g.stage(&r.Content, record.EncodeKeyframe(a.numbers[number-1].state))
	return append(parts, r)
}

func (g *generator) part() *history.Part {
	data := make([]byte, 1+g.rng.IntN(30))
	return &history.Part{Upload: [16]byte{1, byte(g.rng.IntN(3))}, Index: g.rng.Uint32N(3), CRC32C: record.Checksum(data), Data: data}
}

func (g *generator) expire() *history.ExpireUploads {
	v, err := g.m.View()
	if err != nil {
		g.t.Fatal(err)
	}
	defer v.Close()
	uploads, err := v.Uploads(0)
	if err != nil {
		g.t.Fatal(err)
	}
	e := &history.ExpireUploads{Uploads: [][16]byte{{9}}}
	for _, u := range uploads {
		e.Uploads = append(e.Uploads, u.ID)
		e.Before = u.TouchedAt.UnixNano() + g.rng.Int64N(2)
	}
	return e
}

// stage sets dst to content. Usually the content is inline and stage returns no commands. Otherwise
// stage returns the commands that upload the parts, and occasionally omits some.
func (g *generator) stage(dst *record.Content, content record.Content) []fsm.Command {
	*dst = content
	if g.rng.IntN(8) > 0 && len(content.Data) <= record.MaxInline || len(content.Data) == 0 {
		return nil
	}
	id := [16]byte(fmt.Appendf(nil, "%016x", g.rng.Uint64()))
	var parts []fsm.Command
	for i, data := range record.PartsOf(content.Data) {
		parts = append(parts, &history.Part{Upload: id, Index: uint32(i), CRC32C: record.Checksum(data), Data: data})
	}
	dst.Parts, dst.Upload, dst.Data = uint32(len(parts)), id, nil
	g.rng.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
	if g.rng.IntN(15) == 0 {
		parts = parts[1:]
	}
	return parts
}

// save generates the commands that save a state containing the text mark.
func (g *generator) save(id hawser.AgentID, a *modelAgent, q history.Request, expect *uint64, mark string) []fsm.Command {
	var base *modelNumber
	if a.head() > 0 {
		base = a.numbers[a.head()-1-min(a.head()-1, uint64(g.rng.IntN(30)/28))]
	}
	state := marked(g.state(base), mark)
	s := &history.Save{Agent: id, Request: q, Expect: expect, Instance: "saver" + mark, ContentType: mark, Schema: mark, Fence: g.fence(id), Force: g.rng.IntN(40) == 0, SHA256: sha256.Sum256(state), Size: uint64(len(state))}
	g.states[s.SHA256] = state
	content := record.EncodeKeyframe(state)
	if base != nil && base.kind.MakesVersion() && g.rng.IntN(8) > 0 {
		if delta, ok := record.EncodeDelta(base.state, state); ok {
			content, s.Base = delta, &history.Base{Number: a.live, SHA256: base.sha}
		}
	}
	if g.rng.IntN(3) == 0 {
		s.Labels = map[string]string{"step": fmt.Sprint(a.head()), "by": id.Name, "run": "1"}
	}
	if mark != "" {
		s.Labels = map[string]string{"mark": mark}
	}
	if g.model.level >= table.Level5 && g.rng.IntN(3) == 0 {
		s.Tags = randomTags(g.rng)
		if g.model.level >= table.Level11 && g.rng.IntN(4) == 0 {
			s.RestoresTags, s.Tags.Lost = true, randomTags(g.rng).List
		}
	}
	if isVote := mark != ""; !isVote && g.model.level >= table.Level8 && g.rng.IntN(20) == 0 {
		s.IfMissing = []string{"never-used", g.name().Name}
	}
	for g.rng.IntN(4) == 0 {
		s.DerivedFrom = append(s.DerivedFrom, hawser.VersionRef{Agent: g.name(), Number: 1 + g.rng.Uint64N(20)})
	}
	return append(g.stage(&s.Content, content), s)
}

// state returns a new state, usually similar to base.
func (g *generator) state(base *modelNumber) []byte {
	if base == nil || len(base.state) == 0 || g.rng.IntN(10) == 0 {
		state := fmt.Appendf(nil, "%d %s", g.rng.Uint64(), make([]byte, g.rng.IntN(900)))
		for range 40 + g.rng.IntN(100) { // append random text, which compresses poorly
			state = fmt.Appendf(state, "%x", g.rng.Uint64())
		}
		if g.rng.IntN(100) == 0 {
			for len(state) < 3*record.PartSize/2 {
				state = fmt.Appendf(state, "%x", g.rng.Uint64())
			}
		}
		return state
	}
	state := append([]byte{}, base.state...)
	for range 1 + g.rng.IntN(3) {
		copy(state[g.rng.IntN(len(state)):], fmt.Sprintf("%x", g.rng.Uint32()))
	}
	return append(state, fmt.Sprint(g.rng.IntN(9))...)
}
