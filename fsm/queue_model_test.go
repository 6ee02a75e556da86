// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
)

// modelLimits holds the concurrency and rate of each limit key that the generated labels use.
var modelLimits = map[string]struct {
	concurrency int
	interval    time.Duration
	labels      []string
}{
	"one":  {1, 0, []string{"hawser.concurrency=1"}},
	"two":  {2, 0, []string{"hawser.concurrency=2"}},
	"slow": {0, 50 * time.Millisecond, []string{"hawser.rate=2/100"}},
	"both": {1, 20 * time.Millisecond, []string{"hawser.concurrency=1", "hawser.rate=1/20"}},
}

// modelTenants holds the prefix that each generated identity may write.
var modelTenants = map[string]string{"workers": "", "chat": "chat", "vip": "chat/vip", "ada": "runs/a"}

// limitName returns the name of the limit in a label, without its scope.
func limitName(key string) string { return key[strings.LastIndexByte(key, '/')+1:] }

// queueModel recomputes the queues from the agents, without reading the index.
type queueModel struct {
	// served maps each prefix registered with Serve to the name of the label that holds its agents'
	// wake time.
	served map[string]string
	memory map[string]*dueMemory
	// rates holds the earliest time of the next claim, by prefix and limit key.
	rates map[[2]string]int64
	// turns holds the time of the last grant, by prefix, limit key and topic. From level 6 on, the end of a
	// granted claim counts too.
	turns  map[[3]string]int64
	agents map[string]*dueAgent
	// crowdHadGrant records whether a queue's last grant went to an agent with a half-full inbox. A queue
	// forgets that when its only agent moves, so the map lacks it until the next grant.
	crowdHadGrant map[queue.ID]bool
	// crowdGrants counts the grants that have passed an agent that was due earlier.
	crowdGrants int
	now         int64
	// restored is the time of the last restore or of its continuation, or 0.
	restored int64
	// isEnforced is set while access control is on, with the rules in modelTenants.
	isEnforced bool
}

// dueMemory models what the index remembers about an agent's last claim, such as whether it expired
// or was postponed.
type dueMemory struct {
	token, version     uint64
	expired, notBefore int64
	isPostponed        bool
	// isGranted is set from a grant by a queue until the agent is unclaimed. released is the time of that release.
	isGranted bool
	released  int64
}

// dueAgent models an agent of a queue. The agent is either claimed or has a due time.
type dueAgent struct {
	queue.ID
	limit     [2]string
	isRunning bool
	time      int64
	// isCrowded is set if the agent listens to a half-full inbox, from level 10 on.
	isCrowded bool
}

func (a *dueAgent) lane() [3]string { return [3]string{a.Prefix, a.limit[1], a.Topic} }

func newQueueModel() *queueModel {
	return &queueModel{
		served: map[string]string{}, memory: map[string]*dueMemory{}, rates: map[[2]string]int64{}, turns: map[[3]string]int64{},
		crowdHadGrant: map[queue.ID]bool{},
	}
}

func (m *queueModel) memoryOf(name string) *dueMemory {
	if m.memory[name] == nil {
		m.memory[name] = &dueMemory{}
	}
	return m.memory[name]
}

// note updates the model after a successful command, with the changes that cannot be read back from
// the agents, such as served prefixes and postponements.
func (m *queueModel) note(c fsm.Command, res fsm.Result) {
	switch c := c.(type) {
	case *queue.Serve:
		m.served[c.Prefix.Name] = cmp.Or(c.WakeLabel, m.served[c.Prefix.Name])
	case *fsm.Continue:
		m.restored = res.Time.UnixNano()
	case *queue.Unserve:
		delete(m.served, c.Prefix.Name)
	case *queue.Postpone:
		k := m.memoryOf(c.Agent.Name)
		k.isPostponed, k.notBefore = true, res.Time.Add(c.Delay).UnixNano()
	}
	for _, e := range res.Events {
		if e.Kind == hawser.EventClaimEnded && e.Reason == claim.ReasonExpired {
			m.memoryOf(e.Name.Name).expired = res.Time.UnixNano()
		}
	}
}

// place derives an agent's queue settings from its name and labels: the prefix and topic of its
// queue, its wake time in milliseconds as text, and whether an unread message makes it due.
func (m *queueModel) place(name string, labels map[string]string) (prefix, topic, wake string, listens bool) {
	listens = labels["hawser.listen"] != "false"
	if prefix = labels["hawser.queue"]; strings.HasPrefix(name, prefix+"/") {
		return prefix, labels["hawser.topic"], labels["hawser.wake"], listens
	}
	if strings.HasPrefix(name, "runs/") && labels["run"] != "" {
		wake = map[string]string{"open": "0", "sleeping": strings.Replace(labels["wake"], ".", "", 1)}[labels["run"]]
		return "runs", labels["workflow"], wake, labels["hawser.listen"] == "true"
	}
	prefix = ""
	for p := range m.served {
		if strings.HasPrefix(name, p+"/") && len(p) > len(prefix) {
			prefix = p
		}
	}
	return prefix, "", cmp.Or(labels["hawser.wake"], labels[m.served[prefix]]), listens
}

// recompute reads the named agents from the view, and rebuilds the model's queues from them.
func (m *queueModel) recompute(v *fsm.View, names []string) error {
	m.agents, m.now = map[string]*dueAgent{}, v.State.Time
	for _, name := range names {
		a, err := m.read(v, name)
		if err != nil {
			return err
		}
		if !a.isRunning && a.limit[1] != "" && v.State.Level >= table.Level6 {
			m.noteRelease(m.memoryOf(name), &a)
		}
		if a.Prefix != "" && (a.isRunning || a.time != math.MaxInt64) {
			m.agents[name] = &a
		} else {
			delete(m.memory, name)
		}
	}
	sizes := map[queue.ID]int{}
	for _, a := range m.agents {
		sizes[a.ID]++
	}
	maps.DeleteFunc(m.crowdHadGrant, func(of queue.ID, _ bool) bool { return sizes[of] <= 1 })
	return nil
}

// noteRelease makes the key of an unclaimed agent wait for its turn, if a queue has granted that agent.
func (m *queueModel) noteRelease(k *dueMemory, a *dueAgent) {
	if k.isGranted {
		k.released = m.now
	}
	k.isGranted = false
	m.turns[a.lane()] = max(m.turns[a.lane()], k.released)
}

func (m *queueModel) read(v *fsm.View, name string) (dueAgent, error) {
	id, tx := agentID(name), v.Tx()
	agent, err := tx.Agent(id)
	if err != nil || agent.Live == 0 {
		return dueAgent{}, err
	}
	head, headErr := tx.HeadOf(agent)
	owner, ownerErr := v.Claims().Owner(agent)
	page, inboxErr := v.Inboxes().List(id, 0, 1, 1)
	if err := cmp.Or(headErr, ownerErr, inboxErr); err != nil {
		return dueAgent{}, err
	}
	prefix, topic, wake, listens := m.place(name, head.Labels)
	a := dueAgent{Namespace: id.Namespace, Prefix: prefix, Topic: topic, isRunning: agent.Busy, time: math.MaxInt64}
	a.limit = [2]string{prefix, head.Labels["hawser.limit"]}
	users := prefix // the prefix that a user of the limit must be allowed to write
	if scope, name, ok := strings.Cut(strings.TrimPrefix(a.limit[1], "@"), "//"); ok {
		if strings.HasPrefix(prefix+"/", scope+"/") {
			a.limit[1] = name
		} else {
			users = scope
		}
	}
	identity, err := v.Claims().Identity(agent)
	if err != nil {
		return dueAgent{}, err
	}
	mayWrite := func(p string) bool { return strings.HasPrefix(p+"/", modelTenants[identity]+"/") }
	if m.isEnforced && modelTenants[identity] != "" && !mayWrite(prefix) && !mayWrite(users) {
		a.limit[1] = ""
	}
	k := m.memoryOf(name)
	if k.version != head.Number {
		k.version, k.notBefore, k.isPostponed = head.Number, 0, false
	}
	if owner != nil && owner.Number != k.token {
		k.token, k.expired, k.isPostponed = owner.Number, 0, false
		m.rates[a.limit] = max(m.rates[a.limit], owner.Since+int64(modelLimits[limitName(a.limit[1])].interval))
	}
	isRestarted := !head.Origin.IsZero() && head.Resumes == 0
	if head.Labels["hawser.finished"] != "" && !isRestarted {
		return a, nil
	}
	if ms, err := strconv.ParseInt(wake, 10, 64); err == nil {
		a.time = max(ms*1e6, head.CreatedAt.UnixNano())
	}
	if listens && len(page.Messages) > 0 {
		a.time = min(a.time, page.Messages[0].SentAt.UnixNano())
	}
	a.isCrowded = listens && v.State.Level >= table.Level10 && page.Count >= hawser.MaxInbox/2
	if k.expired != 0 {
		a.time = min(a.time, k.expired)
	}
	if k.isPostponed || a.time < k.notBefore {
		a.time = k.notBefore
	}
	return a, nil
}

// allowedAt returns the time from which an unclaimed agent can be claimed.
func (m *queueModel) allowedAt(a *dueAgent) int64 {
	bounds, running := modelLimits[limitName(a.limit[1])], 0
	for _, other := range m.agents {
		if other.isRunning && other.limit == a.limit {
			running++
		}
	}
	at := a.time
	if bounds.concurrency > 0 {
		if running >= bounds.concurrency {
			return math.MaxInt64
		}
		at = max(at, m.restored+int64(30*time.Second))
	}
	if bounds.interval > 0 {
		at = max(at, m.rates[a.limit], m.restored+int64(bounds.interval))
	}
	return at
}

// queues returns the result that [queue.Index.Stats] must have. For a queue with a rate limit,
// Stats may report a longer wait, because the index may have forgotten when the rate last allowed a
// claim.
func (m *queueModel) queues() (queues []hawser.Queue) {
	for _, name := range slices.Sorted(maps.Keys(m.agents)) {
		a := m.agents[name]
		queue.Edit(&queues, a.ID, func(q *hawser.Queue) {
			switch at := m.allowedAt(a); {
			case a.isRunning:
				q.Running++
			case a.time > m.now:
				q.Sleeping++
			case at > m.now:
				q.Limited++
			default:
				q.Due, q.OldestWait = q.Due+1, max(q.OldestWait, time.Duration(m.now-at))
			}
		})
	}
	for prefix := range m.served {
		queue.Edit(&queues, queue.ID{Namespace: hawser.DefaultNamespace, Prefix: prefix}, func(q *hawser.Queue) { q.Served = true })
	}
	return queues
}

// checkClaim checks that c has claimed the right agents at time now, in the right order.
func (m *queueModel) checkClaim(c *queue.Claim, now int64, claimed []string) error {
	granted := map[string]uint32{}
	for _, name := range claimed {
		a := m.agents[name]
		if a == nil {
			return fmt.Errorf("%s is in no queue", name)
		}
		orderErr := m.checkOrder(m.candidates(c, now, granted), name)
		crowd := m.crowdWithTurn(a.ID, now)
		_, isTurnKnown := m.crowdHadGrant[a.ID]
		switch {
		case slices.Contains(crowd, name) && orderErr != nil:
			m.crowdGrants++
		case orderErr != nil:
			return orderErr
		case isTurnKnown && len(crowd) > 0 && !slices.Contains(crowd, name):
			return fmt.Errorf("%s took the turn of the half-full inboxes %v", name, crowd)
		}
		m.crowdHadGrant[a.ID] = a.isCrowded
		a.isRunning, m.rates[a.limit] = true, now+int64(modelLimits[limitName(a.limit[1])].interval)
		granted[a.Topic]++
		if a.limit[1] != "" {
			m.turns[a.lane()], m.memoryOf(name).isGranted = now, true
		}
	}
	if left := m.candidates(c, now, granted); len(claimed) < len(c.Leases) && len(left) > 0 {
		return fmt.Errorf("%v are due, and were not claimed", left)
	}
	return nil
}

// checkOrder checks that the named agent is the first of the candidates.
func (m *queueModel) checkOrder(candidates map[string]queue.Candidate, name string) error {
	chosen, ok := candidates[name]
	if !ok {
		return fmt.Errorf("%s cannot be claimed", name)
	}
	chosen.Time = m.agents[name].time // ignore the rate limit, which the index may have forgotten after its interval ended
	for otherName, other := range candidates {
		if other.Compare(chosen) < 0 {
			return fmt.Errorf("%s comes before %s", otherName, name)
		}
	}
	return nil
}

// crowdWithTurn returns the agents with half-full inboxes, one of which must get a queue's next grant.
func (m *queueModel) crowdWithTurn(of queue.ID, now int64) (names []string) {
	if m.crowdHadGrant[of] {
		return nil
	}
	for name, a := range m.agents {
		if a.ID == of && a.isCrowded && !a.isRunning && m.allowedAt(a) <= now {
			names = append(names, name)
		}
	}
	return names
}

// candidates returns the agents that command c may claim next. granted counts, by topic, the agents
// that c has already claimed.
func (m *queueModel) candidates(c *queue.Claim, now int64, granted map[string]uint32) map[string]queue.Candidate {
	found := map[string]queue.Candidate{}
	for _, t := range c.Topics {
		if t.Running += granted[t.Name]; t.Max != 0 && granted[t.Name] >= t.Max {
			continue
		}
		for name, a := range m.agents {
			if at := m.allowedAt(a); a.Prefix == c.Prefix.Name && a.Topic == t.Name && !a.isRunning && at <= now && m.isFirstOfLane(name) {
				found[name] = queue.Candidate{Topic: t, Time: max(at, m.turns[a.lane()])}
			}
		}
	}
	return found
}

// isFirstOfLane reports whether the named agent has been due longest among the unclaimed agents
// with the same queue and limit key.
func (m *queueModel) isFirstOfLane(name string) bool {
	a := m.agents[name]
	for otherName, other := range m.agents {
		if !other.isRunning && other.ID == a.ID && other.limit == a.limit && cmp.Or(cmp.Compare(other.time, a.time), cmp.Compare(otherName, name)) < 0 {
			return false
		}
	}
	return true
}

// mayWaitLonger reports whether an agent of a queue may be on the timeline at an earlier time than
// its limit allowed. That holds for a rate, and for any limit in a restored cluster.
func (m *queueModel) mayWaitLonger(q hawser.Queue) bool {
	for _, a := range m.agents {
		if a.Prefix == q.Prefix && a.Topic == q.Topic && (modelLimits[limitName(a.limit[1])].interval > 0 || m.restored != 0 && a.limit[1] != "") {
			return true
		}
	}
	return false
}
