// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/flowcontrol"
)

// testLeader is a Finder on a real state machine. The test controls its clock.
type testLeader struct {
	t      testing.TB
	m      *fsm.Machine
	index  uint64
	now    time.Time
	tokens []condition.Token
	waits  waits
	finder Finder
	term   *term
	heads  map[string]uint64
	fences map[string]uint64
	// events holds the agent and the name of each signal event, with the text of the stored signal.
	events []string
}

func newTestLeader(tb testing.TB) *testLeader {
	tb.Helper()
	m, err := fsm.Open("state", fsm.Options{FS: vfs.NewMem()})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = m.Close() })
	l := &testLeader{t: tb, m: m, now: time.Unix(1_800_000_000, 0), heads: map[string]uint64{}, fences: map[string]uint64{}}
	l.finder.Tokens = func() []condition.Token { return l.tokens }
	l.waits = waits{}
	l.finder.Waits = l.waits
	l.apply(&fsm.LeaderStart{Term: 1, Node: "n1", ClusterID: [16]byte{1}, Generation: 1}, &fsm.RaiseLevel{Level: fsm.MaxLevel})
	l.elect()
	return l
}

// elect begins a new term with no state from the previous one.
func (l *testLeader) elect() {
	l.term = l.finder.begin(leader.Term{
		View: l.m.View, Now: func() time.Time { return l.now },
		Submit: func(_ context.Context, c fsm.Command) (fsm.Result, error) { return l.apply(c), nil },
	})
}

func (l *testLeader) apply(commands ...fsm.Command) (last fsm.Result) {
	l.t.Helper()
	for _, c := range commands {
		l.index++
		batch := fsm.AppendBatch(nil, fsm.BatchID{}, l.now.UnixNano(), [][]byte{fsm.AppendCommand(nil, c)})
		applied, err := l.m.Apply([]fsm.Entry{{Index: l.index, Term: 1, Kind: fsm.EntryCommand, Data: batch}})
		if err != nil || applied[0].Results[0].Err != nil {
			l.t.Fatalf("%T: %v, %+v", c, err, applied)
		}
		l.finder.OnApplied(applied)
		last = applied[0].Results[0]
		for _, e := range last.Events {
			if e.Kind == hawser.EventSignal {
				name, _, _ := strings.Cut(e.Reason, ": ")
				l.events = append(l.events, e.Name.Name+" "+name+": "+l.textOf(e))
			}
		}
	}
	return last
}

func (l *testLeader) view(read func(*fsm.View) error) {
	l.t.Helper()
	v, err := l.m.View()
	if err == nil {
		err = errors.Join(read(v), v.Close())
	}
	if err != nil {
		l.t.Fatal(err)
	}
}

// textOf returns the text of the stored signal that an event refers to.
func (l *testLeader) textOf(e hawser.Event) (text string) {
	l.view(func(v *fsm.View) error {
		open, err := alert.Of(v.Tx(), e.Name)
		for _, s := range open {
			if strings.HasPrefix(e.Reason, s.Kind.String()) && (e.Number == 0 || e.Number == s.Number) {
				text = s.Text
			}
		}
		return err
	})
	return text
}

func named(name string) hawser.AgentID {
	return hawser.AgentID{Namespace: hawser.DefaultNamespace, Name: name}
}

func (l *testLeader) request(name string) (r history.Request) {
	binary.BigEndian.PutUint64(r.Nonce[:], l.index+1)
	r.Seen = l.heads[name]
	l.heads[name]++
	return r
}

// saving returns a save with labels, each as key=value.
func (l *testLeader) saving(name string, labels ...string) *history.Save {
	state := []byte("{}")
	s := &history.Save{
		Agent: named(name), Request: l.request(name), Fence: l.fences[name],
		SHA256: sha256.Sum256(state), Content: record.EncodeKeyframe(state), Labels: map[string]string{},
	}
	for _, label := range labels {
		key, value, _ := strings.Cut(label, "=")
		s.Labels[key] = value
	}
	return s
}

func (l *testLeader) save(name string, labels ...string) { l.apply(l.saving(name, labels...)) }

func (l *testLeader) hold(kind hawser.ResourceKind, name string) {
	lease := hawser.LeaseID{byte(l.index)}
	res := l.apply(
		&claim.OpenLease{Lease: lease, Instance: "w1", TTL: time.Minute},
		&claim.Acquire{Resource: hawser.Resource{Kind: kind, Name: named(name)}, Lease: lease})
	l.fences[name] = res.Grant.Token
}

// after advances the clock by d and runs one tick. It checks the number of open signals, and the
// events since the last call.
func (l *testLeader) after(d time.Duration, open uint64, events ...string) {
	l.t.Helper()
	l.now = l.now.Add(d)
	if err := l.term.tick(l.t.Context()); err != nil {
		l.t.Fatal(err)
	}
	v, err := l.m.View()
	if err != nil {
		l.t.Fatal(err)
	}
	defer func() { _ = v.Close() }()
	counts, err := alert.Count(v.Tx())
	if err != nil {
		l.t.Fatal(err)
	}
	stored, _, err := alert.Agents(v.Tx(), nil, 1<<30)
	var counted uint64
	for _, n := range counts.Open {
		counted += n
	}
	if slices.Sort(l.events); err != nil || !slices.Equal(l.events, events) || counted != open || uint64(len(stored)) != open || counts.Unsent != open {
		l.t.Fatalf("events %q, want %q; %d stored and %+v, want %d; %v", l.events, events, len(stored), counts, open, err)
	}
	l.events = nil
}

// Claim: each question produces exactly one event, even after further saves and elections. If an
// agent asks the same text again after an answer, that counts as a new question, even if the Finder
// ran no check in between.
func TestFinder_Questions(t *testing.T) {
	l := newTestLeader(t)
	l.after(time.Second, 0)
	l.save("runs/a", "run=waiting", "question=Ship it?")
	l.save("thread", "hawser.asks=Go on?")
	l.save("no run", "run=waiting")
	l.after(time.Second, 2, "runs/a agent-waits: Ship it?", "thread agent-waits: Go on?")

	l.save("runs/a", "run=waiting", "question=Ship it?")
	l.save("runs/a", "run=waiting", "question=Ship it?")
	l.after(time.Second, 2)
	l.elect()
	l.after(time.Second, 2)

	l.save("thread")
	l.save("thread", "hawser.asks=Go on?")
	l.save("runs/a", "run=waiting", "question=Pay it?")
	l.after(time.Second, 2, "runs/a agent-waits: Pay it?", "thread agent-waits: Go on?")

	l.save("thread")
	l.after(alert.Poll, 1)
	l.apply(&history.Delete{Agent: named("runs/a"), Request: l.request("runs/a")})
	l.elect() // change the leader before the Finder has checked the agent
	l.after(time.Second, 0)
}

// Claim: each question in an unread inbox raises a signal, until a save consumes it.
func TestFinder_Messages(t *testing.T) {
	l := newTestLeader(t)
	l.after(time.Second, 0)
	l.hold(hawser.ResourceClaim, "robot")
	l.save("ann")
	ask := func(whom, text string) {
		s := l.saving("asker")
		s.Emit = []inbox.Emission{
			{Agent: named(whom), Payload: []byte("no question")},
			{Agent: named(whom), Labels: map[string]string{hawser.LabelAnswerTo: "asker"}, Payload: []byte(text)},
		}
		l.apply(s)
	}
	ask("ann", "Buy?\nIt is cheap.")
	ask("robot", "Sum?")
	l.after(time.Second, 1, "ann agent-waits: asker asks: Buy?...")
	ask("ann", "Sell?")
	l.elect() // the new leader has not seen the change, so only its scan over all agents can find it
	l.after(time.Second, 2, "ann agent-waits: asker asks: Sell?")

	l.hold(hawser.ResourceClaim, "ann")
	s := l.saving("ann")
	s.Consume = []uint64{1, 2}
	l.apply(s)
	l.after(alert.Poll, 1)
}

func TestFinder_MarksATruncatedQuestion(t *testing.T) {
	l := newTestLeader(t)
	l.after(time.Second, 0)
	l.save("ann", "hawser.asks="+strings.Repeat("é", 250))
	l.after(time.Second, 1, "ann agent-waits: "+strings.Repeat("é", 198)+"...")
}

// Claim: after an agent is purged and the Finder has run once, no event or record contains the text
// of a question from or to that agent.
func TestFinder_PurgeLeavesNoText(t *testing.T) {
	l := newTestLeader(t)
	l.after(time.Second, 0)
	l.save("ann") // save once more, so that the version with the question has a different number than the message
	l.save("ann", "hawser.asks=Tell the secret?")
	s := l.saving("asker")
	s.Emit = []inbox.Emission{{Agent: named("ann"), Labels: map[string]string{hawser.LabelAnswerTo: "asker"}, Payload: []byte("Buy the secret?")}}
	l.apply(s)
	l.after(time.Second, 2, "ann agent-waits: Tell the secret?", "ann agent-waits: asker asks: Buy the secret?")

	l.apply(&history.Delete{Agent: named("ann"), Request: l.request("ann"), Purge: true}, &history.Reclaim{Agent: named("ann")})
	l.after(time.Second, 0)
	l.view(func(v *fsm.View) error {
		return v.Tx().Scan([]byte{0}, []byte{0xff}, func(key, value []byte) (bool, error) {
			if strings.Contains(string(value), "secret") {
				t.Errorf("%q holds %q", key, value)
			}
			return true, nil
		})
	})
}

// Claim: a check stops when its term ends. The next term's jobs and a node's shutdown both wait for
// it.
func TestFinder_CheckEndsWithTheTerm(t *testing.T) {
	l := newTestLeader(t)
	l.save("thread", "hawser.asks=Go on?")
	ctx, stepDown := context.WithCancel(t.Context())
	stepDown()
	if err := l.term.tick(ctx); !errors.Is(err, context.Canceled) || len(l.events) > 0 {
		t.Errorf("error %v, events %q", err, l.events)
	}
}

// Claim: a workflow run is reported as hanging after ten minutes without a save, unless its steps
// have timeouts.
func TestFinder_Hangs(t *testing.T) {
	l := newTestLeader(t)
	l.after(time.Second, 0)
	for name, label := range map[string]string{"runs/a": "step=ask", "runs/timed": "timed=true", "no run": "step=ask"} {
		l.hold(hawser.ResourceClaim, name)
		l.save(name, "run=open", label)
	}
	l.after(alert.HangAfter-time.Second, 0)
	l.after(time.Second, 1, `runs/a run-stalled: step "ask" has not ended, and its worker w1 has recorded nothing for 10 minutes`)
	l.save("runs/a", "run=open")
	l.after(time.Second, 0)
}

// Claim: a quarantined agent and an expiring token each raise a signal,
// which stays open as long as its cause lasts.
func TestFinder_QuarantineAndToken(t *testing.T) {
	l := newTestLeader(t)
	l.save("recovery/crew/a", "action=quarantine")
	l.save("recovery/crew/b", "action=restart")
	l.tokens = []condition.Token{{Identity: "ci", Begins: l.now, Ends: l.now.Add(60 * time.Hour)}}
	l.after(time.Second, 1, "crew/a agent-quarantined: the agent is in quarantine")
	l.save("recovery/crew/a", "action=quarantine")
	l.after(50*time.Hour, 2, ` token-ends: an access token ends on 2027-01-17 20:00:00 UTC; "hawser token list" names it`)
	l.save("recovery/crew/a", "action=release")
	l.tokens = nil
	l.after(time.Second, 0)
}

// Claim: ordinary saves do not queue their agents for a check of signals, and the scan over all
// agents continues from one page of agents to the next.
func TestFinder_ManyAgents(t *testing.T) {
	l := newTestLeader(t)
	l.fill(perTick + 10)
	if len(l.finder.changed) > 0 {
		t.Errorf("%d agents are noted", len(l.finder.changed))
	}
	l.save("zoo", "hawser.asks=Feed?")
	l.elect()
	l.after(time.Second, 0)
	l.after(time.Second, 1, "zoo agent-waits: Feed?")
	if l.term.sweep.inAgents || len(l.term.later) != 1 {
		t.Errorf("after the sweep: %+v", l.term)
	}
}

func (l *testLeader) fill(agents int) {
	for n := 0; n < agents; {
		all := &history.SaveAll{}
		for ; len(all.Saves) < 50 && n < agents; n++ {
			all.Saves = append(all.Saves, l.saving(fmt.Sprint("crew/", n), "model=small"))
		}
		l.apply(all)
	}
}

// BenchmarkSweep measures one whole scan of 100,000 agents for signals.
func BenchmarkSweep(b *testing.B) {
	l := newTestLeader(b)
	l.fill(100_000)
	for b.Loop() {
		l.elect()
		for l.after(time.Second, 0); l.term.sweep.inAgents; {
			l.after(time.Second, 0)
		}
	}
}

// Claim: the nodes use the same name for a workflow's lock as the Python package does.
func TestWorkersLock(t *testing.T) {
	if got := (alert.Labels{"workflow": "shop/main:ü b%"}).WorkersLock(); got != "runs/workflows/shop%2Fmain:%C3%BC%20b%" {
		t.Error(got)
	}
}

// Claim: the displayed name of a workflow omits the format version of its runs. The name of the
// workflow's lock includes that version.
func TestWorkflowName(t *testing.T) {
	for label, want := range map[string]string{
		"v3:jobs:order": "jobs:order", "v12::order": "order", "v3:order": "v3:order", "v3:v2:order": "v2:order", "vx:a:b": "vx:a:b", ":order": "order", "order": "order",
	} {
		if got := (alert.Labels{"workflow": label}).Workflow(); got != want {
			t.Errorf("%q is shown as %q, want %q", label, got, want)
		}
	}
	if got := (alert.Labels{"workflow": "v3:jobs:order"}).WorkersLock(); got != "runs/workflows/v3:jobs:order" {
		t.Error(got)
	}
}

// Claim: while saves are running, the scan over all agents pauses between batches, and still finds
// the signals of the agents in the last batch.
func TestFinder_SweepPauses(t *testing.T) {
	l := newTestLeader(t)
	l.fill(2 * sweepBatchSize)
	l.save("zoo", "hawser.asks=Feed?")
	l.finder.Pacer = &flowcontrol.Pacer{}
	l.elect()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	l.view(func(v *fsm.View) error {
		for tries := 0; ; tries++ { // retry, because on a busy machine the pacer may consider the node idle again before the scan over the agents runs
			l.finder.Pacer.Committed(time.Millisecond)
			_, err := new(sweep).step(ended, v, l.now, l.finder.Pacer)
			if errors.Is(err, context.Canceled) { // the scan over the agents checks the context only when it pauses, so this error proves a pause
				return nil
			}
			if tries == 1000 {
				return fmt.Errorf("the sweep has not rested: %w", err)
			}
		}
	})
	l.finder.Pacer.Committed(time.Millisecond)
	l.after(time.Second, 1, "zoo agent-waits: Feed?")
}
