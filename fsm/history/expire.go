// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
)

// labelParent names the agent, in the same namespace, that may still read a finished agent's
// state. A child of a durable run has this label.
const labelParent = "hawser.parent"

// reasonExpired is the reason in the event for an expired agent.
const reasonExpired = "expired"

// maxAboveTrash limits the version numbers of an agent that expires while an earlier agent with its
// name can be undeleted. An agent with more expires afterwards. It is part of [table.Level7].
const maxAboveTrash = 4096

// Expire deletes an agent that has been idle for as long as its retention policy allows. The
// machine checks that the agent is still unchanged and unused: it has no claim, open transaction,
// messages, pins or versions in cuts, and no effects that are recorded only in its journal.
type Expire struct {
	Agent hawser.AgentID
	// Head is the number that the agent's head version had when [View.Expired] found the agent idle
	// for long enough.
	Head uint64
	// Stamp is the [View.RetentionStamp] at the time when [View.Expired] selected the agent.
	Stamp uint64
	// Nonce is the random request nonce that is recorded for the delete.
	Nonce hawser.Nonce
	// Finished is set if the agent expires under the retention rule ExpireFinishedAfter, which
	// ignores unread messages.
	Finished bool
}

// Fields implements [table.Record].
func (e *Expire) Fields(f *table.Fields) {
	f.Agent(&e.Agent)
	f.Uint(&e.Head, &e.Stamp)
	f.Raw(e.Nonce[:])
	if f.More(e.Finished) {
		f.Bool(&e.Finished)
		f.Check(e.Finished)
	}
}

// FieldLevel returns the feature level of the newest field that is set.
func (e *Expire) FieldLevel() uint32 {
	if e.Finished {
		return table.Level4
	}
	return 0
}

// Note implements [audit.Noted].
func (e *Expire) Note() *audit.Note {
	return &audit.Note{Action: "delete agent", Subject: e.Agent, Versions: []audit.Range{{First: 1, Last: max(e.Head, 1)}}, Detail: "retention: nobody has changed it"}
}

// Apply deletes an agent as [Delete] does.
func (e *Expire) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if !table.ValidAgent(e.Agent) || e.Head == 0 {
		return c.Refuse(table.Invalid("expire", "no version specified"))
	}
	if c.State.RetentionPaused {
		return c.Refuse(pausedError("expire"))
	}
	a, err := c.Agent(e.Agent)
	if err != nil {
		return table.Result{}, err
	}
	refused := func(msg string) (table.Result, error) {
		return c.Refuse(&hawser.Error{Code: hawser.CodeRefused, Op: "expire", Key: e.Agent.String(), Msg: msg})
	}
	if e.Stamp != c.State.Retention {
		return refused("a retention policy has changed")
	}
	if a.Live != e.Head {
		return refused("the agent has changed")
	}
	head, err := c.Record(e.Agent, a.Live)
	if err != nil || head == nil {
		return table.Result{}, table.DamagedOr(err, "record", e.Agent, a.Live)
	}
	needed, err := c.isNeeded(e.Agent, &a.AgentRecord, e.Finished)
	if err != nil {
		return table.Result{}, err
	}
	// Check again whether a cut contains the agent. Checking the head is enough, because a cut that
	// was made after View.Expired selected the agent can contain only the head version.
	if needed || head.Cuts > 0 {
		return refused("the agent is still in use")
	}
	isSpared, err := c.isSpared(e.Agent, &a.AgentRecord, c.State.Time)
	if err != nil {
		return table.Result{}, err
	}
	if isSpared {
		return refused("the agent was deleted or undeleted recently")
	}
	return c.deleteAgent(a, &Delete{Agent: e.Agent, Request: Request{Nonce: e.Nonce, Seen: a.Live}}, reasonExpired)
}

// isSpared reports whether an agent's expiry must wait, so that a delete can still be undone.
func (c Histories) isSpared(id hawser.AgentID, a *table.AgentRecord, now int64) (bool, error) {
	if a.Spared(now) != 0 {
		return true, nil
	}
	if c.State.Level < table.Level7 || a.Head < a.Oldest+maxAboveTrash {
		return false, nil
	}
	g, err := c.trash(id)
	return g != nil, err
}

// dropAboveTrash removes the versions of an expiring agent at once if its name has a trash record.
// [Reclaim] stops below that record, and an undelete must not bring these versions back.
func (c Histories) dropAboveTrash(a *table.Agent) error {
	g, err := c.trash(a.ID)
	if err != nil || g == nil {
		return err
	}
	recs, err := c.Records(a.ID, max(a.Oldest, a.Floor+1), a.Head)
	for i := 0; err == nil && i < len(recs); i++ {
		if recs[i] != nil {
			err = c.dropVersion(a, recs[i])
		}
	}
	return err
}

// isNeeded reports whether an agent is still in use and so must not expire. It does not check
// whether a cut contains the agent.
func (c Histories) isNeeded(id hawser.AgentID, a *table.AgentRecord, ignoreMessages bool) (bool, error) {
	if a.Busy || a.Queued > 0 || a.Open > 0 || a.Pins > 0 {
		return true, nil
	}
	if messages, _, err := c.Inboxes.Left(id); err != nil || messages && !ignoreMessages {
		return messages, err
	}
	return c.Journals.Unsaved(a)
}

// Expired lists unused agents that have been idle for as long as their policies allow, at cluster
// time now. It scans up to limit agents after the given one, and fewer if they have very many
// versions. If more is true, the scan should continue after last.
func (v *View) Expired(after hawser.AgentID, limit int, now time.Time) (list []Expire, last hawser.AgentID, more bool, err error) {
	return v.Scanner(nil).Expired(after, limit, now)
}

// Expired is like [View.Expired].
func (sc Scanner) Expired(after hawser.AgentID, limit int, now time.Time) (list []Expire, last hawser.AgentID, more bool, err error) {
	v := sc.v
	policies, err := v.policies("")
	if err != nil {
		return nil, after, false, err
	}
	mayExpire := false
	for _, rules := range policies {
		mayExpire = mayExpire || expires(rules)
	}
	if !mayExpire || v.State.Importing {
		return nil, after, false, nil
	}
	ids, err := v.AgentsAfter(after, limit)
	if err != nil || len(ids) == 0 {
		return nil, after, false, err
	}
	s := sc.at(now)
	for i, id := range ids {
		a, err := v.agent(id)
		if err != nil {
			return nil, after, false, err
		}
		rules, _ := policies.of(id)
		expired, finished, err := s.isExpired(id, a, rules)
		if err != nil {
			return nil, after, false, err
		}
		if last = id; expired {
			list = append(list, Expire{Agent: id, Head: a.Live, Stamp: v.State.Retention, Finished: finished})
		}
		if s.reads >= maxScanReads && i+1 < len(ids) {
			break
		}
	}
	return list, last, true, nil
}

// Expiry is like [View.Expired] for one agent, which need not exist. It reports whether the agent
// has expired.
func (v *View) Expiry(id hawser.AgentID, now time.Time) (e Expire, expired bool, err error) {
	return v.Scanner(nil).Expiry(id, now)
}

// Expiry is like [View.Expiry].
func (sc Scanner) Expiry(id hawser.AgentID, now time.Time) (e Expire, expired bool, err error) {
	v := sc.v
	if !table.ValidAgent(id) || v.State.Importing {
		return e, false, nil
	}
	a, err := v.agentOrFloor(id)
	if err != nil || a.Live == 0 {
		return e, false, err
	}
	rules, _, err := v.RetentionOf(id)
	if err != nil {
		return e, false, err
	}
	s := sc.at(now)
	e = Expire{Agent: id, Head: a.Live, Stamp: v.State.Retention}
	expired, e.Finished, err = s.isExpired(id, a, rules)
	return e, expired, err
}

// isExpired reports whether the rules require deleting the agent now, and whether the rule for
// finished agents is the reason.
func (s *retentionScan) isExpired(id hawser.AgentID, a table.AgentRecord, rules hawser.Retention) (expired, finished bool, err error) {
	if !expires(rules) {
		return false, false, nil
	}
	head, err := s.v.chain(id, a.Live)
	if err != nil {
		return false, false, err
	}
	isOlder := func(age time.Duration) bool { return age > 0 && head.Created < since(age, s.now) }
	finished = isOlder(rules.ExpireFinishedAfter) && queue.IsFinished(head, s.v.State.Level)
	if !finished && !isOlder(rules.ExpireAfter) {
		return false, false, nil
	}
	c := Of(s.v.Tx())
	if needed, err := c.isNeeded(id, &a, finished); err != nil || needed {
		return false, false, err
	}
	if isSpared, err := c.isSpared(id, &a, s.now.UnixNano()); err != nil || isSpared {
		return false, false, err
	}
	// An agent that sleeps is idle only from its wake time on.
	if wake, has, err := queue.WakeTime(c.Tx, id, head); err != nil || has && wake >= since(rules.ExpireAfter, s.now) {
		return false, false, err
	}
	if finished {
		if active, err := s.hasActiveParent(id, head); err != nil || active {
			return false, false, err
		}
	}
	held, err := s.isHeld(id, &a)
	return !held, finished, err
}

// isHeld reports whether any version of an agent is pinned or in a cut. It first checks the version
// that the previous scan has found.
func (s *retentionScan) isHeld(id hawser.AgentID, a *table.AgentRecord) (held bool, err error) {
	mark := s.bookmark(id, a)
	if mark == nil {
		mark = &bookmark{}
	}
	find := func(c candidate) bool {
		held = c.pinned
		mark.held = c.number
		return !held
	}
	oldest := max(a.Floor+1, a.Oldest)
	if err := s.newestFirst(id, max(oldest, mark.held), mark.held, find); err != nil || held {
		return held, err
	}
	err = s.newestFirst(id, oldest, a.Head, find)
	return held, err
}

// hasActiveParent reports whether an agent's head names a parent that exists and is not finished.
func (s *retentionScan) hasActiveParent(id hawser.AgentID, head *table.VersionRecord) (bool, error) {
	parent := hawser.AgentID{Namespace: id.Namespace, Name: head.Labels[labelParent]}
	if !table.ValidAgent(parent) {
		return false, nil
	}
	s.reads++
	a, err := s.v.agentOrFloor(parent)
	if err != nil || a.Live == 0 {
		return false, err
	}
	parentHead, err := s.v.chain(parent, a.Live)
	if err != nil {
		return false, err
	}
	return !queue.IsFinished(parentHead, s.v.State.Level), nil
}
