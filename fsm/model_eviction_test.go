// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/testutil"
)

// fullRun drives a machine whose tables are at their limits, and records its log.
type fullRun struct {
	t       *testing.T
	rng     *rand.Rand
	m       *fsm.Machine
	now     int64
	entries []fsm.Entry
}

func newFullRun(t *testing.T, level uint32) *fullRun {
	t.Helper()
	r := &fullRun{t: t, rng: rand.New(rand.NewPCG(testutil.Seed(t), 8)), m: open(t, "state", fsm.Options{FS: vfs.NewMem()}), now: 1e15}
	r.want(hawser.CodeOK, &fsm.RaiseLevel{Level: level})
	return r
}

// want applies commands in one entry, checks the code of each, and returns the first result.
func (r *fullRun) want(code hawser.Code, commands ...fsm.Command) table.Result {
	r.t.Helper()
	r.entries = append(r.entries, command(uint64(len(r.entries)+1), r.now, commands...))
	results := must(r.m.Apply(r.entries[len(r.entries)-1:]))[0].Results
	for i, res := range results {
		if hawser.CodeOf(res.Err) != code {
			r.t.Fatalf("%T %+v: %v, want %s", commands[i], commands[i], res.Err, code)
		}
	}
	return results[0]
}

// checkReplica checks the store, and that a replica with other batches reaches the same state.
func (r *fullRun) checkReplica() {
	r.t.Helper()
	fsm.CheckStore(r.t, r.m)
	replica := open(r.t, "state", fsm.Options{FS: vfs.NewMem()})
	for left := r.entries; len(left) > 0; {
		n := min(len(left), 1+r.rng.IntN(60))
		must(replica.Apply(left[:n]))
		left = left[n:]
	}
	if got, want := must(replica.Digest(r.t.Context())), must(r.m.Digest(r.t.Context())); got != want {
		r.t.Errorf("the replica has the digest %v, want %v", got, want)
	}
}

// evictionRun generates commands for a nearly full pool of sessions, and models their results.
type evictionRun struct {
	*fullRun
	sessions                  map[hawser.SessionID]*modelSender
	free, delivered, rejected int
}

type modelSender struct {
	last    uint64
	touched int64
	evicted bool
}

// isAsker reports whether the session sends one question instead of plain messages.
func isAsker(id hawser.SessionID) bool { return id[1]%10 == 0 }

func (r *evictionRun) opening(id hawser.SessionID) fsm.Command {
	return &inbox.OpenSession{Namespace: "default", Session: id, Deadline: r.now + 1}
}

// open reports whether the session has a record afterwards.
func (r *evictionRun) open(id hawser.SessionID) bool {
	if r.sessions[id] == nil && r.free == 0 {
		r.want(hawser.CodeOverloaded, r.opening(id))
		return false
	}
	r.want(hawser.CodeOK, r.opening(id))
	if r.sessions[id] == nil {
		r.sessions[id] = &modelSender{touched: r.now}
		r.free--
	}
	return true
}

// send sends the next message of a session, or retries the last one.
func (r *evictionRun) send(id hawser.SessionID) {
	s := r.sessions[id]
	c := &inbox.SendMessage{Agent: agentID("a"), ID: hawser.MessageID{Session: id, Sequence: max(1, s.last+r.rng.Uint64N(2))}}
	if isAsker(id) {
		c.ID.Sequence = 1
		c.Labels = map[string]string{hawser.LabelAnswerTo: "a"}
	}
	isRetry := c.ID.Sequence == s.last
	if s.evicted {
		code := hawser.CodeRequestExpired
		if isRetry {
			code = hawser.CodeRefused // so that older Go clients keep the session
		}
		err := r.want(code, c).Err
		if (hawser.ReasonOf(err) == hawser.ReasonSessionEvicted) != isRetry {
			r.t.Fatalf("message %d after message %d has the reason %q", c.ID.Sequence, s.last, hawser.ReasonOf(err))
		}
		r.rejected++
		return
	}
	r.want(hawser.CodeOK, c)
	if !isRetry {
		s.last, s.touched = c.ID.Sequence, r.now
		r.delivered++
	}
}

func (r *evictionRun) evict(id hawser.SessionID) {
	got := r.want(hawser.CodeOK, &inbox.EvictSessions{Namespace: "default", Sessions: []hawser.SessionID{id, id}}).Pruned
	want := uint64(0)
	switch s := r.sessions[id]; {
	case r.free > 0, s == nil, s.evicted, r.now-s.touched < int64(time.Hour):
	case s.last == 0:
		delete(r.sessions, id)
		want = 1
	case !isAsker(id):
		s.evicted = true
		want = 1
	}
	r.free += int(want)
	if got != want {
		r.t.Fatalf("evicted %d sessions, want %d: %+v", got, want, r.sessions[id])
	}
}

func (r *evictionRun) close(id hawser.SessionID) {
	r.want(hawser.CodeOK, &inbox.CloseSession{Namespace: "default", Session: id})
	if s := r.sessions[id]; s != nil && !s.evicted {
		r.free++
	}
	delete(r.sessions, id)
}

// Claim: only a full pool loses sessions, and only idle ones without a question. No retry is
// delivered twice, although each send first opens its session. Archives keep evicted sessions.
func TestEviction_SessionsMatchModel(t *testing.T) {
	testutil.Long(t)
	r := &evictionRun{fullRun: newFullRun(t, table.Level8), sessions: map[hawser.SessionID]*modelSender{}, free: 25}
	r.want(hawser.CodeOK, newSave(agentID("a"), "one", "1"))
	var filling []fsm.Command
	for i := range hawser.MaxSessions - r.free {
		filling = append(filling, r.opening(hawser.SessionID{2, byte(i), byte(i >> 8)}))
	}
	r.want(hawser.CodeOK, filling...)
	for range 1400 { // less than a day, so that no session expires
		r.now += 1 + r.rng.Int64N(int64(time.Minute))
		id := hawser.SessionID{1, byte(r.rng.IntN(80))}
		switch n := r.rng.IntN(20); {
		case n < 1:
			r.close(id)
		case n < 4:
			r.open(id)
		case n < 10:
			r.evict(id)
		case r.open(id):
			r.send(id)
		}
	}
	v := must(r.m.View())
	defer v.Close()
	if got := must(v.Inboxes().Pending(agentID("a"))).Count; got != uint64(r.delivered) {
		t.Errorf("the inbox has %d messages, want %d", got, r.delivered)
	}
	if r.rejected == 0 {
		t.Error("no message was sent in an evicted session")
	}
	r.checkReplica()
	checkArchive(t, r.m)
	checkChain(t, r.entries)
}

// Claim: a question survives the eviction of a session that is older than level 8, and is not
// delivered again. Below level 8, no session is evicted.
func TestEviction_KeepsOlderQuestions(t *testing.T) {
	r := &evictionRun{fullRun: newFullRun(t, table.Level7)}
	commands := []fsm.Command{newSave(agentID("a"), "one", "1")}
	for i := range hawser.MaxSessions {
		commands = append(commands, r.opening(hawser.SessionID{1, byte(i), byte(i >> 8)}))
	}
	id := hawser.MessageID{Session: hawser.SessionID{1}, Sequence: 1}
	question := &inbox.SendMessage{Agent: agentID("a"), From: "a", ID: id, Labels: map[string]string{hawser.LabelAnswerTo: "a"}}
	r.want(hawser.CodeOK, append(commands, question)...)
	r.now += int64(time.Hour)
	evict := &inbox.EvictSessions{Namespace: "default", Sessions: []hawser.SessionID{id.Session}}
	if fsm.CheckLevel(evict, table.Level7) == nil {
		t.Error("level 7 accepts an eviction")
	}
	r.want(hawser.CodeOK, &fsm.RaiseLevel{Level: table.Level8})
	if n := r.want(hawser.CodeOK, evict).Pruned; n != 1 {
		t.Fatalf("evicted %d sessions, want 1", n)
	}
	if !r.want(hawser.CodeOK, question).Repeated {
		t.Error("the question was delivered again")
	}
}

// Claim: at the limit, a new token removes all expired tokens and no live one, from level 8 on.
// Method: tokens with random lifetimes are added across an upgrade, and compared with a list.
func TestEviction_TokensMatchModel(t *testing.T) {
	testutil.Medium(t)
	const limit, upgradeAt = 2000, 2020
	r := newFullRun(t, table.Level7)
	var expiries []int64
	for i := range limit + 200 {
		if i == upgradeAt {
			r.want(hawser.CodeOK, &fsm.RaiseLevel{Level: table.Level8})
		}
		c := &access.AddToken{ID: access.TokenID{1, byte(i), byte(i >> 8)}, Hash: auth.Hash{1}, Identity: fmt.Sprint("job", i)}
		if i >= limit {
			r.now += int64(time.Second)
		}
		if r.rng.IntN(2) == 0 {
			c.Expires = r.now + 1 + r.rng.Int64N(int64(30*time.Minute))
		}
		if i >= upgradeAt && len(expiries) == limit {
			expiries = slices.DeleteFunc(expiries, func(at int64) bool { return at != 0 && at <= r.now })
		}
		if len(expiries) == limit {
			r.want(hawser.CodeRefused, c)
			continue
		}
		r.want(hawser.CodeOK, c)
		expiries = append(expiries, c.Expires)
	}
	if got := len(accessOf(t, r.m).Tokens); got != len(expiries) {
		t.Errorf("%d tokens are left, want %d", got, len(expiries))
	}
	r.checkReplica()
}
