// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/snapshot"
)

var marks = regexp.MustCompile(`«mark \d{6}»`)

// Claim: data staged by a vote is invisible unless the transaction commits (G5). Method: each
// vote's data carries a unique marker, and over a random history all output of views and results is
// searched for markers.
func TestView_ShowsNothingStaged(t *testing.T) {
	seed := testutil.Seed(t)
	g := newGenerator(t, rand.New(rand.NewPCG(seed, 0)))
	seen, hidden := 0, 0
	for n := 0; n < 500 || (seen == 0 || hidden == 0) && n < 10_000; n++ { // continue until the test has checked both committed and still undecided votes
		var told strings.Builder
		for _, c := range g.commands() {
			told.WriteString(formatResult(g.apply(g.stamp(n), c)))
		}
		if n%8 == 0 {
			staged := g.staged()
			hidden += len(staged)
			g.dumpView(&told, staged)
		}
		found := marks.FindAllString(told.String(), -1)
		if len(found) == 0 {
			continue
		}
		committed := g.committedMarks()
		for _, mark := range found {
			if !committed[mark] {
				t.Fatalf("after %d steps %s is seen, and was not committed", n, mark)
			}
			seen++
		}
	}
	t.Logf("%d marks made, %d committed and seen %d times, %d staged ones looked for; %v", g.marks, len(g.committedMarks()), seen, hidden, g.model.outcomes)
	if seen == 0 || hidden == 0 {
		t.Error("nothing was committed, or nothing staged: the test shows nothing")
	}
}

// formatResult formats everything in a result.
func formatResult(res table.Result) string {
	return fmt.Sprintf("%+v %+v %+v %v", res, res.Txn, res.Grant, res.Err)
}

func (g *generator) committedMarks() map[string]bool {
	committed := map[string]bool{}
	for sha := range g.model.committed {
		for _, mark := range marks.FindAll(g.states[sha], -1) {
			committed[string(mark)] = true
		}
	}
	return committed
}

// staged returns the saves that yes votes carry in undecided transactions.
func (g *generator) staged() (staged []*history.Save) {
	for _, t := range g.model.sortedTxns() {
		for _, p := range t.participants {
			if !t.state.Decided() && p.save != nil {
				staged = append(staged, p.save)
			}
		}
	}
	return staged
}

// dumpView writes everything that a view exposes.
func (g *generator) dumpView(w io.Writer, staged []*history.Save) {
	g.t.Helper()
	v, err := g.m.View()
	if err != nil {
		g.t.Fatal(err)
	}
	defer v.Close()
	say := func(what ...any) { fmt.Fprintf(w, "%+v\n", what) }
	agents, err := v.Agents("default", "", "", 0)
	say(agents, err, v.Info())
	for _, a := range agents {
		say(a.Version)
	}
	for id, a := range g.model.agents {
		for n := uint64(0); n <= a.head()+2; n++ {
			g.dumpVersion(w, v, id, n)
		}
		versions, err := v.Versions(id, 0, hawser.MaxPage)
		say(versions, err)
		_, err = v.Verify(id, 0, 0, func(verdict history.Verdict) bool { say(verdict); return true })
		say(err)
		work, err := v.Txns().Work(id)
		say(work.Open, work.Turn, work.Head, string(work.Payload), err)
		rewrites, _, err := v.Rewrites(id, 0)
		say(rewrites, err)
		holding, _, err := v.Claims().Holding(claimOf(id))
		say(holding, err)
	}
	for _, s := range staged {
		for _, kind := range []hawser.RequestKind{hawser.RequestSave, hawser.RequestTxn} {
			q := s.Request
			q.Generation = 0
			if out, err := v.Outcome(s.Agent, kind, q, s.Expect); err != nil || out.State == history.OutcomeDone {
				g.t.Fatalf("the outcome of a staged state: %+v, %v", out, err)
			}
		}
	}
	events, err := v.Events(0, 10_000)
	say(events, err)
	uploads, err := v.Uploads(0)
	say(uploads, err)
	infos, err := v.Txns().List("default", "", hawser.MaxPage)
	say(infos, err)
	g.dumpArchive(w, v)
}

// dumpVersion writes everything that a view exposes about one version. Number 0 means the head.
func (g *generator) dumpVersion(w io.Writer, v *fsm.View, id hawser.AgentID, n uint64) {
	g.t.Helper()
	version, state, err := v.Materialise(id, n)
	fmt.Fprintf(w, "%+v %s %v\n", version, state, err)
	version, err = v.Version(id, n)
	fmt.Fprintf(w, "%+v %v\n", version, err)
	_, sums, err := v.Sums(id, n)
	fmt.Fprintf(w, "%+v %v\n", sums, err)
	_, path, err := v.Path(id, n)
	for _, at := range path.Places {
		content, _, err := v.ContentAt(at.Segment, at.Position)
		fmt.Fprintf(w, "%s %v\n", content.Data, err)
	}
	fmt.Fprintln(w, err)
	affected, _, _ := v.Impact(g.t.Context(), hawser.VersionRef{Agent: id, Number: n}, 0)
	for _, a := range affected {
		for _, number := range a.Versions {
			if _, err := v.Version(a.Agent, number); err != nil {
				g.t.Fatalf("the impact of %s@%d is on %s@%d: %v", id, n, a.Agent, number, err)
			}
		}
	}
}

// dumpArchive writes the decompressed contents of an archive.
func (g *generator) dumpArchive(w io.Writer, v *fsm.View) {
	g.t.Helper()
	var open *record.Content // a content whose parts are still to come
	unpack := func(c *record.Content) {
		if c.Kind == record.Delta {
			return
		}
		state, err := c.Decode(1 << 30)
		fmt.Fprintf(w, "%s %v\n", state, err)
	}
	if err := v.Export(g.t.Context(), "", "", func(item snapshot.Item) error {
		fmt.Fprintf(w, "%s\n", snapshot.AppendItem(nil, item))
		switch item := item.(type) {
		case *snapshot.Content:
			c := item.Content
			if open = &c; c.Parts == 0 {
				unpack(open)
			}
		case *snapshot.Part:
			open.Data = append(open.Data, item.Data...)
			if item.Index+1 == open.Parts {
				unpack(open)
			}
		}
		return nil
	}); err != nil {
		g.t.Fatal(err)
	}
}
