// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/table"
)

// queueTester drives a machine with commands for queues, and records its log.
type queueTester struct {
	*importer
	log    []fsm.Entry
	serial uint64
}

func newQueueTester(t *testing.T, level uint32) *queueTester {
	t.Helper()
	q := &queueTester{importer: newImporter(t, 1.8e18)}
	q.do(&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{8}, Generation: 77})
	q.do(&fsm.RaiseLevel{Level: level})
	return q
}

func (q *queueTester) try(c fsm.Command) fsm.Result {
	q.t.Helper()
	res := q.apply(c)[0]
	q.log = append(q.log, command(q.index, q.stamp, c))
	return res
}

func (q *queueTester) do(c fsm.Command) fsm.Result {
	q.t.Helper()
	res := q.try(c)
	if res.Err != nil {
		q.t.Fatalf("%T: %v", c, res.Err)
	}
	return res
}

// backfill runs all pending reindexing of agents, as the leader does, and returns the number of
// steps that it took.
func (q *queueTester) backfill() (steps int) {
	for ; ; steps++ {
		var step *queue.Backfill
		q.see(func(v *fsm.View) error {
			x := queue.Index{Tx: v.Tx()}
			scopes, err := x.PendingBackfills(1)
			if len(scopes) > 0 {
				step, err = x.NextBackfill(scopes[0])
			}
			return err
		})
		if step == nil {
			return steps
		}
		q.do(step)
	}
}

func (q *queueTester) agent(name string) (a *table.Agent, owner *claim.Holder) {
	q.see(func(v *fsm.View) (err error) {
		if a, err = v.Tx().Agent(agentID(name)); err == nil {
			owner, err = v.Claims().Owner(a)
		}
		return err
	})
	return a, owner
}

func (q *queueTester) fence(name string) uint64 {
	if _, owner := q.agent(name); owner != nil {
		return hawser.NewToken(q.m.Info().Generation, owner.Number)
	}
	return 0
}

func (q *queueTester) messages(name string) (numbers []uint64) {
	q.see(func(v *fsm.View) error {
		page, err := v.Inboxes().List(agentID(name), 0, 100, 1<<20)
		for _, m := range page.Messages {
			numbers = append(numbers, m.Number)
		}
		return err
	})
	return numbers
}

func (q *queueTester) newLease() (id hawser.LeaseID) {
	q.serial++
	binary.BigEndian.PutUint64(id[:], q.serial)
	return id
}

func (q *queueTester) request(name string) history.Request {
	a, _ := q.agent(name)
	return history.Request{Nonce: hawser.Nonce(q.newLease()), Seen: a.Head}
}

// saving returns a save with labels, each as key=value.
func (q *queueTester) saving(name string, labels ...string) *history.Save {
	s := newSave(agentID(name), "state", "")
	s.Request, s.Fence, s.Labels = q.request(name), q.fence(name), map[string]string{}
	for _, label := range labels {
		key, value, _ := strings.Cut(label, "=")
		s.Labels[key] = value
	}
	return s
}

// sending opens a session, and returns its first message.
func (q *queueTester) sending(name string) *inbox.SendMessage {
	session := hawser.SessionID(q.newLease())
	q.do(&inbox.OpenSession{Namespace: hawser.DefaultNamespace, Session: session, Instance: "sender", Deadline: q.stamp + 1e9})
	return &inbox.SendMessage{Agent: agentID(name), ID: hawser.MessageID{Session: session, Sequence: 1}}
}

func (q *queueTester) claiming(prefix string, leases int, topics ...string) *queue.Claim {
	c := &queue.Claim{Prefix: agentID(prefix), Instance: "worker", TTL: time.Minute}
	for range leases {
		c.Leases = append(c.Leases, q.newLease())
	}
	for _, topic := range topics {
		c.Topics = append(c.Topics, queue.Topic{Name: topic})
	}
	return c
}

func (q *queueTester) wantClaims(c *queue.Claim, want ...string) fsm.Result {
	q.t.Helper()
	res := q.do(c)
	if got := namesOf(res); !slices.Equal(got, want) {
		q.t.Fatalf("claimed %v, want %v", got, want)
	}
	return res
}

func namesOf(res fsm.Result) (names []string) {
	for _, due := range res.Due {
		names = append(names, due.Agent.Name)
	}
	return names
}

// Durable runs become due according to the labels that released client packages set on them.
func TestQueues_LabelsOfRuns(t *testing.T) {
	for labels, isDue := range map[string]bool{
		"workflow=v3:m:w run=open wake=1900000000":                        true,
		"workflow=v3:m:w run=sleeping wake=1799999999.25":                 true,
		"workflow=v3:m:w run=sleeping wake=1800000000.25":                 false,
		"workflow=v3:m:w run=sleeping wake=nan":                           false,
		"workflow=v3:m:w run=sleeping wake=1e300":                         false,
		"workflow=v3:m:w run=waiting wake=1e9":                            true,
		"workflow=v3:m:w run=waiting":                                     false,
		"workflow=old run=waiting":                                        true,
		"workflow=v3:m:w run=done hawser.finished=true":                   false,
		"workflow=v3:m:w run=cancelled hawser.finished=true":              true,
		"workflow=v3:m:w run=cancelled hawser.finished=true cleaned=true": false,
		"workflow=m:w run=cancelled hawser.finished=true":                 false,
	} {
		q := newQueueTester(t, table.Level4)
		q.do(q.saving("runs/a", strings.Fields(labels)...))
		if got := len(q.do(q.claiming("runs", 1, "v3:m:w", "m:w", "old")).Due) == 1; got != isDue {
			t.Errorf("%s: due is %v", labels, got)
		}
	}
}

// A cancelled run of format 4 is due for its cleanup only at level 5, because nodes of 0.3.0 do not
// know that format.
func TestQueues_CleanupOfFormat4(t *testing.T) {
	for level, want := range map[uint32]int{table.Level4: 0, table.Level5: 1} {
		q := newQueueTester(t, level)
		q.do(q.saving("runs/a", "workflow=v4:m:w", "run=cancelled", "hawser.finished=true"))
		if got := len(q.do(q.claiming("runs", 1, "v4:m:w")).Due); got != want {
			t.Errorf("level %d: %d runs are due, want %d", level, got, want)
		}
	}
}

// A retried queue.Claim returns the same claims, but only to the identity that owns their leases.
// When a claim expires, its agent becomes due, and the expiry counts as a failure until the agent's
// next save.
func TestQueues_RetryAndExpiry(t *testing.T) {
	q := newQueueTester(t, table.Level4)
	q.do(q.saving("chat/a", "hawser.queue=chat", "hawser.wake=0"))
	c := q.claiming("chat", 1, "")
	first := q.wantClaims(c, "chat/a").Due[0]
	q.do(q.saving("chat/b", "hawser.queue=chat", "hawser.wake=0"))
	if again := q.wantClaims(c, "chat/a").Due[0]; again.Token != first.Token || !again.Repeated || again.Reason != hawser.DueWake {
		t.Errorf("the retry got %+v after %+v", again, first)
	}
	c.Owner = "another identity"
	q.wantClaims(c)

	q.do(q.saving("chat/a", "hawser.queue=chat"))
	q.do(&claim.EndLease{Lease: first.Lease, Term: 1})
	if due := q.wantClaims(q.claiming("chat", 1, ""), "chat/a").Due[0]; due.Reason != hawser.DueExpired || due.Failures != 1 {
		t.Errorf("after the expiry: %+v", due)
	}
}

// A concurrency limit is enforced even if it covers more than maxLanes topics, and every agent is
// eventually claimed.
func TestQueues_LimitWithManyTopics(t *testing.T) {
	const agents = 70
	q := newQueueTester(t, table.Level4)
	topics := make([]string, agents)
	for i := range topics {
		topics[i] = fmt.Sprint(i)
		q.do(q.saving("chat/"+topics[i], "hawser.queue=chat", "hawser.topic="+topics[i], "hawser.wake=0", "hawser.limit=k", "hawser.concurrency=1"))
	}
	for range agents {
		due := slices.Concat(q.do(q.claiming("chat", 5, topics[:35]...)).Due, q.do(q.claiming("chat", 5, topics[35:]...)).Due)
		if len(due) != 1 {
			t.Fatalf("claimed %+v, want one agent", due)
		}
		q.do(q.saving(due[0].Agent.Name))
		q.do(&claim.EndLease{Lease: due[0].Lease})
		q.stamp += int64(time.Second)
	}
	if keys := fsm.CountKeys(t, q.m)[table.PrefixDueIndex]; keys != 0 {
		t.Errorf("%d keys remain", keys)
	}
}

// The records of rate limits that no agent uses do not accumulate.
func TestQueues_UnusedRatesAreRemoved(t *testing.T) {
	q := newQueueTester(t, table.Level4)
	for i := range 100 {
		name := fmt.Sprint("chat/", i)
		q.do(q.saving(name, "hawser.queue=chat", "hawser.wake=0", "hawser.limit="+name, "hawser.rate=1/1000"))
		due := q.wantClaims(q.claiming("chat", 1, ""), name).Due[0]
		q.do(q.saving(name))
		q.do(&claim.EndLease{Lease: due.Lease})
		q.stamp += int64(time.Second)
	}
	if keys := fsm.CountKeys(t, q.m)[table.PrefixDueIndex]; keys > 3 {
		t.Errorf("%d keys remain", keys)
	}
}

// If an agent's prefix was registered with a wake label, claiming the agent from its queue does not
// fence other writers. An operator can still end such a claim.
func TestQueues_UnclaimEndsAReservation(t *testing.T) {
	q := newQueueTester(t, table.Level4)
	q.do(&queue.Serve{Prefix: agentID("jobs"), WakeLabel: "due"})
	q.do(q.saving("jobs/a", "due=0"))
	q.wantClaims(q.claiming("jobs", 1, ""), "jobs/a")
	unfenced := q.saving("jobs/a", "due=0")
	unfenced.Fence = 0
	q.do(unfenced)
	fsm.CheckStore(t, q.m)

	a, _ := q.agent("jobs/a")
	unclaim := &claim.EndClaim{Agent: a.ID, Epoch: a.Epoch, Unclaim: true}
	if res := q.do(unclaim); !res.Released || q.fence("jobs/a") != 0 {
		t.Errorf("the claim has not ended: %+v", res)
	}
	if !q.do(unclaim).Repeated {
		t.Error("the retry was executed")
	}
}

// The retention rule for finished agents keeps a cancelled run until its cleanup has ended.
func TestQueues_RunWithCleanupDoesNotExpire(t *testing.T) {
	q := newQueueTester(t, table.Level4)
	q.do(&history.SetRetention{Namespace: hawser.DefaultNamespace, Prefix: "runs", Rules: &hawser.Retention{ExpireFinishedAfter: time.Minute}})
	q.do(q.saving("runs/cleaned", "workflow=v3:m:w", "run=cancelled", "hawser.finished=true", "cleaned=true"))
	q.do(q.saving("runs/pending", "workflow=v3:m:w", "run=cancelled", "hawser.finished=true"))
	q.see(func(v *fsm.View) error {
		expired, _, _, err := v.Expired(hawser.AgentID{}, 10, v.Info().Time.Add(time.Hour))
		if len(expired) != 1 || expired[0].Agent.Name != "runs/cleaned" {
			t.Fatalf("expired: %+v, want only runs/cleaned", expired)
		}
		for name, want := range map[string]bool{"runs/cleaned": true, "runs/pending": false, "runs/missing": false} {
			e, is, err := v.Expiry(hawser.AgentID{Namespace: expired[0].Agent.Namespace, Name: name}, v.Info().Time.Add(time.Hour))
			if err != nil || is != want || is && e != expired[0] {
				t.Errorf("expiry of %s: %+v, %t, %v; want %t", name, e, is, err, want)
			}
		}
		return err
	})
}

// A queue that has other agents does not keep the name of a purged agent.
func TestQueues_PurgeLeavesNoName(t *testing.T) {
	for _, isClaimed := range []bool{false, true} {
		q := newQueueTester(t, table.Level4)
		for i, name := range []string{"chat/purged", "chat/other"} {
			q.do(q.saving(name, "hawser.queue=chat", fmt.Sprint("hawser.wake=", q.stamp/1e6+int64(i+1)*60_000)))
		}
		if isClaimed {
			lease := q.newLease()
			q.do(&claim.OpenLease{Lease: lease, Instance: "owner", TTL: time.Minute})
			q.do(&claim.Acquire{Resource: claim.Of(agentID("chat/purged")), Lease: lease})
		}
		q.do(&history.Delete{Agent: agentID("chat/purged"), Request: q.request("chat/purged"), Purge: true})
		for key, value := range stored(t, q.m) {
			if key[0] == table.PrefixDueIndex && strings.Contains(fmt.Sprintf("%s %s", key, value), "purged") {
				t.Errorf("claimed %v: %q = %q remains", isClaimed, key, value)
			}
		}
		q.stamp += int64(time.Hour)
		q.wantClaims(q.claiming("chat", 2, ""), "chat/other")
	}
}

// A rate outlasts a purged agent, without keeping the agent's limit key or prefix.
func TestQueues_PurgeLeavesNoLimitKey(t *testing.T) {
	q := newQueueTester(t, table.Level4)
	labels := []string{"hawser.queue=acme", "hawser.topic=acme", "hawser.wake=0", "hawser.limit=tenant acme", "hawser.rate=1/3600000"}
	q.do(q.saving("acme/a", labels...))
	q.do(&claim.EndLease{Lease: q.wantClaims(q.claiming("acme", 1, "acme"), "acme/a").Due[0].Lease})
	q.do(&history.Delete{Agent: agentID("acme/a"), Request: q.request("acme/a"), Purge: true})
	for key, value := range stored(t, q.m) {
		if key[0] == table.PrefixDueIndex && strings.Contains(fmt.Sprintf("%s %s", key, value), "acme") {
			t.Errorf("%q = %q remains", key, value)
		}
	}
	q.do(q.saving("acme/b", labels...))
	q.wantClaims(q.claiming("acme", 1, "acme"))
	q.stamp += int64(time.Hour)
	q.wantClaims(q.claiming("acme", 1, "acme"), "acme/b")
}

// The backfill after an upgrade resumes across steps, and indexes every agent.
func TestQueues_BackfillInSteps(t *testing.T) {
	const runs, others = 600, 2500
	q := newQueueTester(t, table.Level3)
	q.apply(firstSaves(0, others)...)
	for i := range runs {
		q.do(q.saving(fmt.Sprint("runs/", i), "run=open", "workflow=m:w"))
	}
	q.do(&fsm.RaiseLevel{Level: table.Level4})
	steps := q.backfill()
	q.see(func(v *fsm.View) error {
		queues, err := queue.Index{Tx: v.Tx()}.Stats(hawser.DefaultNamespace, "runs", v.Info().Time)
		if steps != 4 || len(queues) != 1 || queues[0].Due != runs {
			t.Errorf("after %d steps: %+v", steps, queues)
		}
		return err
	})
}

// Sending a message creates a missing recipient, only once and only within the quota. If the
// recipient has an owner that has not saved yet, the send creates no version. If the owner has
// deleted the agent, the send recreates it.
func TestSendCreating(t *testing.T) {
	q := newQueueTester(t, table.Level4)
	send := func(name string, wantHead uint64) {
		t.Helper()
		c := &history.SendCreating{SendMessage: *q.sending(name)}
		q.do(c)
		if a, _ := q.agent(name); !q.do(c).Repeated || a.Live != wantHead {
			t.Fatalf("%s has version %d, want %d, or the retry was executed", name, a.Live, wantHead)
		}
	}
	send("a", 1)
	send("a", 1)
	q.see(func(v *fsm.View) error {
		head, state, err := v.Materialise(agentID("a"), 0)
		if len(state) != 0 || head.Instance != "sender" {
			t.Errorf("created %+v with state %q", head, state)
		}
		return err
	})
	lease := q.newLease()
	q.do(&claim.OpenLease{Lease: lease, Instance: "owner", TTL: time.Minute})
	q.do(&claim.Acquire{Resource: claim.Of(agentID("b")), Lease: lease})
	send("b", 0)
	q.stamp++
	q.do(q.saving("b"))
	q.do(&history.Delete{Agent: agentID("b"), Request: q.request("b"), Fence: q.fence("b")})
	send("b", 3)

	q.do(&quota.SetLimits{Namespace: hawser.DefaultNamespace, Agents: 3})
	q.do(&quota.Count{Namespace: hawser.DefaultNamespace})
	s := q.saving("a")
	s.Emit = []inbox.Emission{{Agent: agentID("c"), Create: true}, {Agent: agentID("d"), Create: true}}
	if res := q.try(s); !errors.Is(res.Err, hawser.ErrStorageFull) || q.m.Info().Agents != 2 {
		t.Errorf("a save that creates two agents above the quota: %v, and %d agents exist", res.Err, q.m.Info().Agents)
	}
	s.Emit[1].Agent = agentID("c")
	if q.do(s); len(q.messages("c")) != 2 {
		t.Errorf("the new agent has the messages %v", q.messages("c"))
	}
	fsm.CheckStore(t, q.m)
}
