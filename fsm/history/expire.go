// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
)

// Expire deletes an agent that nobody has changed for as long as its policy says. The
// machine checks that nobody has since, and that nobody needs the agent: it is not
// claimed, in no open transaction, and has no messages, pins or versions in cuts, and no
// effects that only their journal tells of.
type Expire struct {
	Agent hawser.AgentID
	// Head is the newest version, of which [View.Expired] has found that it is old enough.
	Head uint64
	// Stamp is the [View.RetentionStamp] by which it was found.
	Stamp uint64
	// Nonce is random: the delete takes a number of the chain with it.
	Nonce hawser.Nonce
}

// Fields implements [table.Record].
func (e *Expire) Fields(f *table.Fields) {
	f.Agent(&e.Agent)
	f.Uint(&e.Head, &e.Stamp)
	f.Raw(e.Nonce[:])
}

// Note implements [audit.Noted].
func (e *Expire) Note() *audit.Note {
	return &audit.Note{Action: "delete agent", Subject: e.Agent, Versions: []audit.Range{{First: 1, Last: max(e.Head, 1)}}, Detail: "retention: nobody has changed it"}
}

// Apply deletes an agent as [Delete] does.
func (e *Expire) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if !table.ValidAgent(e.Agent) || e.Head == 0 {
		return c.Refuse(table.Invalid("expire", "it names no version"))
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
		return refused("somebody has changed it")
	}
	head, err := c.Record(e.Agent, a.Live)
	if err != nil || head == nil {
		return table.Result{}, table.DamagedOr(err, "record", e.Agent, a.Live)
	}
	needed, err := c.isNeeded(e.Agent, &a.AgentRecord)
	if err != nil {
		return table.Result{}, err
	}
	// An older version cannot have come into a cut since: cuts are made of newest ones.
	if needed || head.Cuts > 0 {
		return refused("somebody needs it")
	}
	return c.deleteAgent(a, &Delete{Agent: e.Agent, Request: Request{Nonce: e.Nonce, Seen: a.Live}}, "expired")
}

// isNeeded reports whether anything but a cut keeps an agent from expiring.
func (c Histories) isNeeded(id hawser.AgentID, a *table.AgentRecord) (bool, error) {
	if a.Busy || a.Queued > 0 || a.Open > 0 || a.Pins > 0 {
		return true, nil
	}
	if messages, _, err := c.Inboxes.Left(id); err != nil || messages {
		return messages, err
	}
	return c.Journals.Unsaved(a)
}

// Expired lists agents that nobody has changed for as long as their policies say, at a moment
// of the cluster's clock, and that nobody needs. It begins after an agent, and looks at
// limit agents at most, and at fewer if they have very many versions. If more there may be others after last.
func (v *View) Expired(after hawser.AgentID, limit int, now time.Time) (list []Expire, last hawser.AgentID, more bool, err error) {
	policies, err := v.policies("")
	if err != nil {
		return nil, after, false, err
	}
	expires := false
	for _, rules := range policies {
		expires = expires || rules.ExpireAfter > 0
	}
	if !expires || v.State.Importing {
		return nil, after, false, nil
	}
	ids, err := v.AgentsAfter(after, limit)
	if err != nil || len(ids) == 0 {
		return nil, after, false, err
	}
	s := scan{v: v, now: now}
	for i, id := range ids {
		a, err := v.agent(id)
		if err != nil {
			return nil, after, false, err
		}
		rules, _ := policies.of(id)
		expired, err := s.isExpired(id, a, rules)
		if err != nil {
			return nil, after, false, err
		}
		if last = id; expired {
			list = append(list, Expire{Agent: id, Head: a.Live, Stamp: v.State.Retention})
		}
		if s.reads >= maxScanReads && i+1 < len(ids) {
			break
		}
	}
	return list, last, true, nil
}

// isExpired reports whether the rules have an agent deleted now.
func (s *scan) isExpired(id hawser.AgentID, a table.AgentRecord, rules hawser.Retention) (bool, error) {
	if rules.ExpireAfter == 0 {
		return false, nil
	}
	head, err := s.v.chain(id, a.Live)
	if err != nil || head.Created >= since(rules.ExpireAfter, s.now) {
		return false, err
	}
	if needed, err := Of(s.v.Tx()).isNeeded(id, &a); err != nil || needed {
		return false, err
	}
	held := false
	err = s.newestFirst(id, max(a.Floor+1, a.Oldest), a.Head, func(c candidate) bool {
		held = held || c.pinned // by a cut, as there are no pins
		return !held
	})
	return !held, err
}
