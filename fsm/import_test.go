// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/snapshot"
)

// archived returns the encoded items of a machine's export, without the origin of its idempotency keys,
// which differs in a restored copy.
func archived(t *testing.T, m *fsm.Machine, namespace, prefix string) (items [][]byte) {
	t.Helper()
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	if err := v.Export(t.Context(), namespace, prefix, func(item snapshot.Item) error {
		if marker, ok := item.(*snapshot.TxnLogMarker); ok {
			marker.Origin = [16]byte{}
		}
		encoded := snapshot.AppendItem(nil, item)
		if _, err := snapshot.ParseItem(encoded); err != nil {
			t.Fatalf("exports %+v: %v", item, err)
		}
		items = append(items, encoded)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return items
}

// importer restores an archive into a machine.
type importer struct {
	t     *testing.T
	m     *fsm.Machine
	index uint64
	stamp int64
	name  hawser.Hash
	// revision is the archive's revision.
	revision uint64
}

func newImporter(t *testing.T, stamp int64) *importer {
	t.Helper()
	return &importer{t: t, m: open(t, "state", smallEngine(vfs.NewMem())), stamp: stamp, name: hawser.Hash{1, 2, 3}, revision: 1 << 40}
}

func (i *importer) apply(commands ...fsm.Command) []table.Result {
	i.t.Helper()
	i.index++
	out, err := i.m.Apply([]fsm.Entry{command(i.index, i.stamp, commands...)})
	if err != nil {
		i.t.Fatal(err)
	}
	return out[0].Results
}

func (i *importer) must(c fsm.Command) table.Result {
	i.t.Helper()
	res := i.apply(c)[0]
	if res.Err != nil {
		i.t.Fatalf("%T: %v", c, res.Err)
	}
	return res
}

func (i *importer) start() table.Result {
	i.t.Helper()
	i.must(&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{9}, Generation: 78})
	return i.must(&history.ImportStart{Archive: i.name, Generation: 77, Revision: i.revision})
}

// fill sends all items in random groups and retries some. In between it sends client commands,
// which must be rejected.
func (i *importer) fill(rng *rand.Rand, items [][]byte) {
	i.t.Helper()
	for done := 0; done < len(items); {
		from := done - rng.IntN(min(done, 9)+1)
		if snapshot.IsWork(items[done]) {
			for !snapshot.IsWork(items[from]) {
				from++
			}
		}
		to, size := from, 0
		for to < len(items) && to < from+1+rng.IntN(40) && size+len(items[to]) < 256<<10 && snapshot.IsWork(items[to]) == snapshot.IsWork(items[from]) {
			size += len(items[to])
			to++
		}
		var command fsm.Command = &history.ImportItems{Archive: i.name, Sequence: uint64(from), Items: items[from:to]}
		if snapshot.IsWork(items[from]) {
			command = &fsm.ImportWork{Archive: i.name, Sequence: uint64(from), Items: items[from:to]}
		}
		results := i.apply(
			command,
			newSave(agentID("a"), "client", "client"),
		)
		if to > done {
			done = to
		}
		if results[0].Err != nil || results[0].Number != uint64(done) {
			i.t.Fatalf("items %d to %d of %d: %+v", from, to, len(items), results[0])
		}
		if !errors.Is(results[1].Err, hawser.ErrUnavailable) {
			i.t.Fatalf("a save while an archive is restored: %+v", results[1])
		}
	}
}

func (i *importer) end(items [][]byte) *history.ImportEnd {
	end := &history.ImportEnd{Archive: i.name}
	for _, encoded := range items {
		switch item, _ := snapshot.ParseItem(encoded); item := item.(type) {
		case *snapshot.Agent:
			if item.Live != 0 {
				end.Agents++
			}
		case *snapshot.Version:
			end.Versions++
		}
	}
	return end
}

// Claim: a machine restored from another's export has the same agents, versions and contents, the
// same export and consistent counters. It handles later deltas, forks, prunes and deletes as the
// original would. Method: random histories, compared with the model.
func TestImport_MatchesExport(t *testing.T) {
	seed := testutil.Seed(t)
	for round := range uint64(3) {
		rng := rand.New(rand.NewPCG(seed, round))
		g := newGenerator(t, rng)
		g.newer = true
		g.run(0, 400)
		g.policies()
		items := archived(t, g.m, "", "")

		i := newImporter(t, g.stamp(0))
		if level := g.m.Info().Level; level >= table.Level5 { // a lower level imports tags as a label
			i.must(&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{9}, Generation: 78})
			i.must(&fsm.RaiseLevel{Level: level})
		}
		i.start()
		i.fill(rng, items)
		res := i.must(i.end(items))
		if again := i.must(i.end(items)); again.Revision != res.Revision {
			t.Errorf("the end again made revision %d after %d", again.Revision, res.Revision)
		}
		info, before := i.m.Info(), g.m.Info()
		if info.Importing || info.Agents != before.Agents || info.Revision != 1<<40+1 || info.Generation != 1e9 || info.Time.Before(newest(items)) {
			t.Errorf("%+v after the import of %+v", info, before)
		}
		fsm.CheckStore(t, i.m)
		if again := archived(t, i.m, "", ""); !slices.EqualFunc(again, items, bytes.Equal) {
			t.Errorf("%d items exported, %d restored, and not the same", len(items), len(again))
		}
		g.model.coordination = modelCoordination{term: info.LeaderTerm} // archives hold no coordination state
		clear(g.model.txns)
		clear(g.model.decisions)
		g.arrived = nil
		g.model.cuts = nil // an export of only the agents contains no cuts
		for _, a := range g.model.agents {
			for _, n := range a.numbers {
				if before.Level < table.Level7 {
					n.txn = ""
				}
			}
		}
		for _, a := range g.model.agents {
			a.trash = nil      // archives do not contain the trash, so nothing can be undeleted
			a.spared = 0       // the pause of retention replaces the protection after an undelete
			if a.head() == 0 { // the agent was claimed but never saved
				a.epoch = 0
			}
			a.fenced = a.epoch > 0 && (a.fenced || before.Level < table.Level8) // later archives record the fence
		}
		g.model.check(i.m)
		if t.Failed() {
			return
		}
		g.m, g.index, g.sent, g.raised = i.m, i.index, nil, false
		g.model.generation, g.model.revision, g.model.level = uint64(info.Generation), uint64(info.Revision), info.Level
		g.model.isPaused = info.Level >= table.Level5 // a restore pauses retention
		g.run(400, 300)
		g.model.check(g.m)
		fsm.CheckStore(t, g.m)
	}
}

// Claim: a retry of a request is still recognized after the request's version was imported from an
// archive. This holds even if the import, another request and the retry all arrive in one Apply
// call.
func TestImport_DeduplicatesRetries(t *testing.T) {
	source, id := open(t, "state", smallEngine(vfs.NewMem())), agentID("a")
	save := func(number uint64) *history.Save {
		s := newSave(id, fmt.Sprint("state ", number), fmt.Sprint(number))
		s.Request.Seen = number - 1
		return s
	}
	for number := range uint64(3) {
		if _, err := source.Apply([]fsm.Entry{command(number+1, 1, save(number+1))}); err != nil {
			t.Fatal(err)
		}
	}
	items := archived(t, source, "", "")
	i := newImporter(t, 1)
	i.start()
	var entries []fsm.Entry
	for _, c := range []fsm.Command{&history.ImportItems{Archive: i.name, Items: items}, i.end(items), newSave(id, "other", "other"), save(3)} {
		i.index++
		entries = append(entries, command(i.index, i.stamp, c))
	}
	out, err := i.m.Apply(entries)
	if err != nil {
		t.Fatal(err)
	}
	if res := out[2].Results[0]; !errors.Is(res.Err, hawser.ErrRequestExpired) {
		t.Errorf("a request from before the archive: %+v", res)
	}
	if res := out[3].Results[0]; res.Err != nil || !res.Repeated || res.Number != 3 {
		t.Errorf("the repeat: %+v", res)
	}
}

// newest returns the creation time of the newest version in items.
func newest(items [][]byte) (at time.Time) {
	for _, encoded := range items {
		if item, _ := snapshot.ParseItem(encoded); item != nil {
			if v, ok := item.(*snapshot.Version); ok && v.CreatedAt.After(at) {
				at = v.CreatedAt
			}
		}
	}
	return at
}

func (g *generator) stamp(n int) int64 { return int64(1e18) + int64(n)*1e6 }

// run generates and applies n commands, excluding those that only a leader issues, and compares the
// results with the model. The model ignores retention policies.
func (g *generator) run(from, n int) {
	g.t.Helper()
	v, err := g.m.View()
	if err != nil {
		g.t.Fatal(err)
	}
	g.model.retention = v.RetentionStamp()
	v.Close()
	g.model.generation = uint64(g.m.Info().Generation)
	for i := range n {
		for _, c := range g.commands() {
			if _, leader := c.(*fsm.LeaderStart); leader {
				continue
			}
			g.index++
			out, err := g.m.Apply([]fsm.Entry{command(g.index, g.stamp(from+i), c)})
			if err != nil {
				g.t.Fatal(err)
			}
			g.model.time = max(g.model.time, g.stamp(from+i))
			g.model.step(c, out[0].Results[0], g.states)
		}
	}
}

func (g *generator) policies() {
	g.t.Helper()
	for n, prefix := range []string{"", "crew", "crew/x"} {
		g.model.revision++
		g.apply(g.stamp(0), &history.SetRetention{Namespace: "default", Prefix: prefix, Rules: &hawser.Retention{KeepLast: uint64(n) + 5}})
	}
}

// The export of a prefix contains the agents under the prefix, and can be restored on its own. It
// omits contents that other agents appended to a shared segment.
func TestExport_Prefix(t *testing.T) {
	i := newImporter(t, 1e18)
	state := strings.Repeat("a long state that is worth a delta; ", 40)
	var seen, of uint64
	save := func(name, state string) {
		i.t.Helper()
		s := newSave(agentID(name), state, name+state)
		s.Request.Seen = seen
		of = i.must(s).Number
	}
	save("crew/a", state)
	i.must(&history.Fork{Agent: agentID("crew-b"), Source: agentID("crew/a"), Number: of})
	i.must(&history.Fork{Agent: agentID("crew"), Source: agentID("crew/a"), Number: of})
	save("crewman", "other")
	i.must(&history.SetRetention{Namespace: "default", Rules: &hawser.Retention{KeepLast: 1}})
	i.must(&history.SetRetention{Namespace: "default", Prefix: "crew", Rules: &hawser.Retention{KeepLast: 1}})
	i.must(&history.SetRetention{Namespace: "default", Prefix: "crewman", Rules: &hawser.Retention{KeepLast: 1}})
	i.must(&history.Delete{Agent: agentID("crewman"), Request: history.Request{Nonce: nonce("d"), Seen: 1}})
	for prefix, want := range map[string]string{
		"":         "p: p:crew p:crewman a:crew s1 c1.0 v1 a:crew-b v1 a:crew/a v1 a:crewman",
		"crew":     "p:crew a:crew s1 c1.0 v1 a:crew/a v1",
		"crew/":    "a:crew/a s1 c1.0 v1",
		"crew/a":   "a:crew/a s1 c1.0 v1",
		"crew-b":   "a:crew-b s1 c1.0 v1",
		"crewman/": "",
		"crewman":  "p:crewman a:crewman",
		"nobody":   "",
	} {
		items := archived(t, i.m, "default", prefix)
		if got := outline(t, items); got != want {
			t.Errorf("%q exports %s, want %s", prefix, got, want)
		}
		view, err := i.m.View()
		if err != nil {
			t.Fatal(err)
		}
		n, err := view.CountAgents(t.Context(), "default", prefix)
		if want := strings.Count(want, "a:"); err != nil || n != uint64(want) {
			t.Errorf("%q: %d agents, %v, want %d", prefix, n, err, want)
		}
		view.Close()
		into := newImporter(t, 1e18)
		into.start()
		into.fill(rand.New(rand.NewPCG(1, 2)), items)
		into.must(into.end(items))
		fsm.CheckStore(t, into.m)
	}
}

// outline formats items briefly.
func outline(t *testing.T, items [][]byte) string {
	t.Helper()
	var words []string
	for _, encoded := range items {
		item, err := snapshot.ParseItem(encoded)
		if err != nil {
			t.Fatal(err)
		}
		words = append(words, short(item))
	}
	return strings.Join(words, " ")
}

// Claim: an export writes shared contents only once, and only up to the position that an agent
// needs. If a later agent needs more of the segment, the export continues it.
func TestExport_SharedSegments(t *testing.T) {
	i := newImporter(t, 1e18)
	s := &script{t: t, m: i.m}
	lines := []string{
		"save b x/4000 req=1", "delta b x/4000+1 base=1 seen=1 req=2", "fork a source=b number=1 req=3", "delta b x/4000+2 base=2 seen=2 req=4",
		"fork c source=b number=3 req=5", "delta c x/4000+3 base=1 seen=1 req=6", "delta a x/4000+4 base=1 seen=1 req=7",
		"delta b x/4000+5 base=3 seen=3 req=8",
	}
	for _, line := range lines {
		i.must(s.parse(line))
	}
	items := archived(t, i.m, "", "")
	// Agent c appends to segment 1, and agent b starts a new segment from position 2 of segment 1.
	if got, want := outline(t, items), "a:a s1 c1.0 s2 c2.0 v1 v2 a:b s1 c1.1 c1.2 s3 c3.0 v1 v2 v3 v4 a:c s1 c1.3 v1 v2"; got != want {
		t.Errorf("exports\n%s, want\n%s", got, want)
	}
	into := newImporter(t, 1e18)
	into.start()
	into.fill(rand.New(rand.NewPCG(1, 2)), items)
	into.must(into.end(items))
	fsm.CheckStore(t, into.m)
	if again := archived(t, into.m, "", ""); !slices.EqualFunc(again, items, bytes.Equal) {
		t.Errorf("restored and exported again: %s", outline(t, again))
	}
}

// An export stops with an error if its yield function fails or its context ends.
func TestExport_Stops(t *testing.T) {
	i := newImporter(t, 1e18)
	for _, name := range []string{"a", "b", "c"} {
		i.must(newSave(agentID(name), name, name))
	}
	v, err := i.m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	enough, n := errors.New("enough"), 0
	if err := v.Export(t.Context(), "", "", func(snapshot.Item) error {
		if n++; n == 3 {
			return enough
		}
		return nil
	}); !errors.Is(err, enough) || n != 3 {
		t.Errorf("%v after %d items", err, n)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	if err := v.Export(ctx, "", "", func(snapshot.Item) error { cancel(enough); return nil }); !errors.Is(err, enough) {
		t.Error(err)
	}
	if err := v.Export(t.Context(), "", "crew", nil); !errors.Is(err, hawser.ErrInvalid) {
		t.Errorf("a prefix without a namespace: %v", err)
	}
}

// Claim: an import, its abort and later commands have the same results however entries are grouped
// into Apply calls. Method: apply the same entries singly and in random groups, and compare results
// and digests.
func TestImport_AbortWithinOneApply(t *testing.T) {
	seed := testutil.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 5))
	g := newGenerator(t, rng)
	g.run(0, 60)
	g.policies()
	items := archived(t, g.m, "", "")
	i := newImporter(t, g.stamp(0))
	var log []fsm.Entry
	add := func(c fsm.Command) { log = append(log, command(uint64(len(log)+1), i.stamp, c)) }
	add(&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{9}, Generation: 78})
	for round := range 4 {
		add(&history.ImportStart{Archive: i.name, Revision: 1 << 40})
		to := len(items)
		if round < 3 {
			to = rng.IntN(len(items))
		}
		for n, item := range items[:to] {
			add(&history.ImportItems{Archive: i.name, Sequence: uint64(n), Items: [][]byte{item}})
		}
		if round < 3 {
			add(&history.ImportAbort{})
		}
	}
	add(i.end(items))
	for n := range 20 {
		add(newSave(agentID("new"), fmt.Sprint(n), fmt.Sprint(n)))
		add(&history.SetRetention{Namespace: "default", Prefix: "crew", Rules: &hawser.Retention{KeepLast: uint64(n)}})
	}
	first := newReplica(t, rng, log, nil)
	for first.next < len(log) {
		first.apply(1)
	}
	for range 5 {
		r := newReplica(t, rng, log, first.got)
		for r.next < len(log) {
			r.apply(1 + rng.IntN(len(log)))
		}
		if got, want := r.digest(), first.digest(); got != want {
			t.Fatalf("digest %v, the first replica's is %v", got, want)
		}
	}
	fsm.CheckStore(t, first.m)
	if got := first.m.Info(); got.Importing || got.Revision <= 1<<40 {
		t.Errorf("%+v", got)
	}
}

// Invalid import commands, which no node proposes, are rejected.
func TestImport_Refuses(t *testing.T) {
	i := newImporter(t, 1e18)
	i.start()
	big := &history.ImportItems{Archive: i.name, Items: [][]byte{make([]byte, 200<<10), make([]byte, 100<<10)}}
	if res := i.apply(big)[0]; !errors.Is(res.Err, hawser.ErrInvalid) {
		t.Errorf("300 KiB of items: %v", res.Err)
	}
	i.must(&history.ImportItems{Archive: i.name, Items: [][]byte{parseItem("p:a:1")}})
}

// A policy that expires agents is restored, but only into a cluster whose members all support it.
func TestImport_ExpiringPolicy(t *testing.T) {
	checkPolicyNeedsLevel(t, hawser.Retention{KeepLast: 3, ExpireAfter: time.Hour}, table.Level2)
	checkPolicyNeedsLevel(t, hawser.Retention{ExpireFinishedAfter: time.Hour}, table.Level4)
	checkPolicyNeedsLevel(t, hawser.Retention{ExpireAfter: time.Hour, ExpireFinishedAfter: time.Minute}, table.Level4)
}

func checkPolicyNeedsLevel(t *testing.T, rules hawser.Retention, needed uint32) {
	t.Helper()
	policy := hawser.Policy{Namespace: "default", Prefix: "threads", Retention: rules}
	item := snapshot.AppendItem(nil, &snapshot.Policy{Policy: policy})
	for level, refused := range map[uint32]bool{needed - 1: true, needed: false} {
		i := newImporter(t, 1)
		i.must(&fsm.RaiseLevel{Level: level})
		i.start()
		res := i.apply(&history.ImportItems{Archive: i.name, Items: [][]byte{item}})[0]
		if (res.Err != nil) != refused {
			t.Errorf("level %d: %v", level, res.Err)
		}
		if refused {
			continue
		}
		i.must(&history.ImportEnd{Archive: i.name})
		v, err := i.m.View()
		if err != nil {
			t.Fatal(err)
		}
		defer v.Close()
		if got, err := v.Policies("default"); err != nil || len(got) != 1 || got[0] != policy {
			t.Errorf("restored %+v, %v", got, err)
		}
	}
}
