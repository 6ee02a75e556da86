// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cut

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/txn"
)

// cutPlan lists the steps of a rollback to a cut.
type cutPlan struct {
	steps []cutStep
	// txns lists the undecided transactions of the cut's agents, without duplicates. abortEvents
	// counts the events that aborting them would emit. Both stop growing once abortEvents exceeds
	// the limit of one command.
	txns        []*table.Txn
	abortEvents int
	// pending is the volume of the inboxes to restore.
	pending inbox.Volume
}

// cutStep is the rollback of one agent. The step is skipped if the agent cannot be rolled back.
type cutStep struct {
	a       *table.Agent
	number  uint64
	owner   string
	txns    []string
	problem string
	// inbox is nil if the inbox stays as it is.
	inbox *inbox.Rewind
}

// planCut collects everything that a rollback to a cut affects. It changes nothing, so that an
// impossible rollback is rejected as a whole.
func (c Cuts) planCut(k *cutRecord) (*cutPlan, error) {
	p := &cutPlan{steps: make([]cutStep, len(k.agents))}
	seen := map[hawser.TxnID]bool{}
	for i := range k.agents {
		s := &p.steps[i]
		s.number = k.agents[i].number
		var err error
		if s.a, err = c.Agent(k.agent(i)); err != nil {
			return nil, err
		}
		if s.problem, err = c.cutProblem(s.a, s.number); err != nil {
			return nil, err
		}
		if s.problem != "" {
			continue
		}
		live, err := c.Owner(s.a)
		if err != nil {
			return nil, err
		}
		if live != nil {
			s.owner = live.Instance
		}
		if err := c.planTxns(p, s, seen); err != nil {
			return nil, err
		}
	}
	return p, c.planInboxes(k, p)
}

// cutProblem returns the reason why an agent cannot be rolled back to a version, or "" if it can.
func (c Cuts) cutProblem(a *table.Agent, number uint64) (string, error) {
	if number <= a.Floor || a.Live == 0 {
		return "the agent was deleted after the cut", nil
	}
	rec, err := c.Record(a.ID, number)
	switch {
	case err != nil:
		return "", err
	case rec == nil || rec.State == hawser.VersionGone || rec.Cuts == 0:
		return "", table.DamagedKey("record", a.ID, number)
	case rec.State == hawser.VersionBad:
		return fmt.Sprintf("version %d is marked bad", number), nil
	}
	return "", nil
}

// planTxns adds an agent's undecided transactions to the rollback plan p.
func (c Cuts) planTxns(p *cutPlan, s *cutStep, seen map[hawser.TxnID]bool) error {
	if s.a.Queued == 0 || p.abortEvents > maxCommandEvents {
		return nil
	}
	lower := append(table.AgentKey(nil, table.PrefixQueue, s.a.ID), 0)
	return c.Scan(lower, table.KeyAfter(lower), func(_, value []byte) (bool, error) {
		id := hawser.TxnID{Namespace: s.a.ID.Namespace, ID: string(value)}
		s.txns = append(s.txns, id.ID)
		if seen[id] {
			return true, nil
		}
		seen[id] = true
		t, err := c.Txn(id)
		if err == nil && t == nil {
			err = table.DamagedKey("queue of transactions", s.a.ID, 0)
		}
		if err != nil {
			return false, err
		}
		p.txns = append(p.txns, t)
		p.abortEvents += len(t.Participants)
		return p.abortEvents <= maxCommandEvents, nil
	})
}

// size returns the number of agents to roll back.
func (p *cutPlan) size() (n int) {
	for i := range p.steps {
		if p.steps[i].problem == "" {
			n++
		}
	}
	return n
}

// check returns an error if the planned rollback is not possible.
func (p *cutPlan) check(name hawser.AgentID, leaveOut bool) error {
	var problems []string
	for i := range p.steps {
		if s := &p.steps[i]; s.problem != "" {
			problems = append(problems, fmt.Sprintf("%q (%s)", s.a.ID.Name, s.problem))
		}
	}
	n := p.size()
	switch {
	case n == 0:
		return hawser.Errorf(hawser.CodeRefused, "rollback", name.String(), "no agent of the cut can be rolled back: %s", enumerate(problems))
	case len(problems) > 0 && !leaveOut:
		return hawser.Errorf(hawser.CodeRefused, "rollback", name.String(),
			"nothing was changed, because these agents cannot be rolled back: %s; leave them out, or repair them first", enumerate(problems))
	}
	return p.checkSize(name)
}

// checkSize rejects a rollback that would emit too many events for one command. Each agent emits
// two, for its new version and the end of its claim. Each transaction emits one per participant,
// and the rollback itself emits one. checkSize also applies the limits of messages.
func (p *cutPlan) checkSize(name hawser.AgentID) error {
	if limit := maxCommandEvents - 1 - 2*p.size(); p.abortEvents > limit {
		return hawser.Errorf(hawser.CodeRefused, "rollback", name.String(),
			"the cut's agents are in undecided transactions with more than %d participants, the most that one rollback can abort; abort some transactions first (hawser txn abort)", limit)
	}
	return p.checkInboxes(name)
}

// Apply rolls the agents back. It checks, in this order: fields, generation, that the cut exists,
// retry, request expiry, that each agent can be rolled back, and limits.
func (q *RollbackCut) Apply(tx *table.Tx) (table.Result, error) {
	c := Cuts{twophase.Of(tx)}
	if !table.ValidAgent(q.Cut) || len(q.Instance) > table.MaxKeyPart || len(q.Reason) > claim.MaxReason {
		return c.Refuse(table.Invalid("rollback", "invalid cut name, instance or reason"))
	}
	if g := q.Request.Generation; g != 0 && g != c.State.Generation {
		return c.Refuse(table.OtherGeneration("rollback", q.Cut.String(), g, c.State.Generation))
	}
	k, err := c.cut(q.Cut)
	if err != nil {
		return table.Result{}, err
	}
	if k == nil || k.revision != q.Revision {
		return c.Refuse(unknownCut("rollback", q.Cut))
	}
	for i := range k.rollbacks {
		if k.rollbacks[i].nonce == q.Request.Nonce {
			return q.repeat(c, k, &k.rollbacks[i])
		}
	}
	switch {
	case q.Request.Seen > k.rolledBack:
		return c.Refuse(hawser.Errorf(hawser.CodeInvalid, "rollback", q.Cut.String(),
			"the request claims to have seen rollback %d, but the newest rollback is %d", q.Request.Seen, k.rolledBack))
	case k.rolledBack-q.Request.Seen > maxCutRollbacks:
		return c.Refuse(hawser.Errorf(hawser.CodeRequestExpired, "rollback", q.Cut.String(),
			"it is too late to determine whether an earlier attempt was executed; check the agents before you roll back again"))
	}
	p, err := c.planCut(k)
	if err != nil {
		return table.Result{}, err
	}
	if err := p.check(q.Cut, q.LeaveOut); err != nil {
		return c.Refuse(err)
	}
	return q.execute(c, k, p)
}

func unknownCut(op string, name hawser.AgentID) error {
	return hawser.Errorf(hawser.CodeNotFound, op, name.String(), "the cut does not exist or was deleted")
}

// execute carries out plan p.
func (q *RollbackCut) execute(c Cuts, k *cutRecord, p *cutPlan) (table.Result, error) {
	c.Revise()
	why := cutReason(q.Cut.Name, q.Reason)
	for _, t := range p.txns {
		if refusal, err := c.Step(t, txn.Decide{Reason: why}); err != nil || refusal != nil {
			return table.Result{}, table.OrDamaged(err, "transaction "+t.ID.String())
		}
	}
	report := c.report(k, p)
	if err := c.addWarnings(k, report); err != nil {
		return table.Result{}, err
	}
	back := cutRollback{
		nonce: q.Request.Nonce, revision: c.State.Revision, time: c.State.Time, leaveOut: q.LeaveOut, instance: q.Instance, reason: q.Reason,
		made: make([]uint64, len(p.steps)),
	}
	for i := range p.steps {
		s := &p.steps[i]
		if s.problem != "" {
			continue
		}
		number, err := q.rollBack(c, s, why)
		if err != nil {
			return table.Result{}, err
		}
		if err := c.Steps.ReturnToCut(s.a, k.revision); err != nil {
			return table.Result{}, err
		}
		back.made[i], report.Agents[i].Made, report.Agents[i].Epoch = number, number, s.a.Epoch
	}
	c.restoreInboxes(p)
	k.rolledBack++
	k.rollbacks = append(k.rollbacks, back)
	k.rollbacks = k.rollbacks[max(0, len(k.rollbacks)-maxCutRollbacks):]
	c.Put(cutKey(k.name), table.Encode(nil, k))
	c.Emit(hawser.Event{Kind: hawser.EventCutRolledBack, Name: k.name, Number: uint64(p.size()), Instance: q.Instance, Reason: q.Reason})
	res := c.Result()
	report.Revision, report.Time = res.Revision, res.Time
	res.Rollback = report
	return res, nil
}

// rollBack rolls back one agent.
//
// If the agent has or ever had an owner, rollBack raises its epoch, because that owner's state
// belongs to the abandoned history. An agent that never had an owner keeps epoch 0. It has no fence
// to invalidate, and a non-zero epoch would make it reject unfenced writes after a restore from an
// archive.
//
// An agent that is already at the cut's version also gets a new version, so that a conditional save
// based on the old head conflicts.
func (q *RollbackCut) rollBack(c Cuts, s *cutStep, why string) (number uint64, err error) {
	epoch := s.a.Epoch
	if err := c.Revoke(s.a, why); err != nil {
		return 0, err
	}
	if epoch > 0 && s.a.Epoch == epoch {
		s.a.Epoch++
	}
	rec, refusal, err := c.RollbackVersion(s.a.ID, s.number)
	if err != nil || refusal != nil {
		return 0, table.OrDamaged(err, "version of agent "+s.a.ID.String())
	}
	rec.Kind, rec.Nonce, rec.Instance = hawser.RequestRollback, q.Request.Nonce, q.Instance
	if err := c.resume(s, rec); err != nil {
		return 0, err
	}
	s.a.WriteEpoch = 0
	res, err := c.AddVersion(s.a, rec, false)
	if err != nil {
		return 0, err
	}
	if c.State.Level >= table.Level11 {
		s.a.CutVersion = res.Number
	}
	return res.Number, c.RecordRollback(s.a, res.Number, s.number)
}

// cutReason returns the reason for the events of claims and transactions that a rollback ends.
func cutReason(cut, reason string) string {
	why := "rolled back to cut " + cut
	if reason != "" {
		why += ": " + reason
	}
	for len(why) > claim.MaxReason {
		_, size := utf8.DecodeLastRuneInString(why)
		why = why[:len(why)-size]
	}
	return strings.TrimSpace(why)
}

// report converts plan p to the report that the caller receives.
func (c Cuts) report(k *cutRecord, p *cutPlan) *hawser.RollbackReport {
	r := &hawser.RollbackReport{Cut: k.name, Revision: hawser.Revision(c.State.Revision), Time: table.Unix(c.State.Time), Agents: make([]hawser.AgentRollback, len(p.steps))}
	for i := range p.steps {
		s := &p.steps[i]
		r.Agents[i] = hawser.AgentRollback{
			Agent: s.a.ID, Number: s.number, Head: s.a.Live, Epoch: s.a.Epoch, Owner: s.owner, Txns: s.txns, Problem: s.problem,
		}
		if s.inbox != nil {
			r.Agents[i].Returned, r.Agents[i].Withdrawn = s.inbox.Returned(), s.inbox.Withdrawn()
		}
	}
	return r
}

// repeat returns the result for a retry of a rollback that has already completed. The argument back
// is the record of that rollback.
func (q *RollbackCut) repeat(c Cuts, k *cutRecord, back *cutRollback) (table.Result, error) {
	if back.leaveOut != q.LeaveOut {
		return c.Refuse(hawser.Errorf(hawser.CodeRequestMismatch, "rollback", q.Cut.String(), "the earlier attempt had a different setting for leaving out agents"))
	}
	res := c.Result()
	res.Repeated, res.Revision = true, hawser.Revision(back.revision)
	r := &hawser.RollbackReport{Cut: k.name, Repeated: true, Revision: res.Revision, Time: table.Unix(back.time), Agents: make([]hawser.AgentRollback, len(k.agents))}
	for i, made := range back.made {
		r.Agents[i] = hawser.AgentRollback{Agent: k.agent(i), Number: k.agents[i].number, Made: made}
		if made == 0 {
			r.Agents[i].Problem = "the agent was left out"
			continue
		}
		rec, err := c.Record(k.agent(i), made)
		if err != nil {
			return table.Result{}, err
		}
		if rec != nil { // rec is nil if the version has since been removed
			r.Agents[i].Head = rec.Parent
		}
	}
	res.Rollback = r
	return res, c.addWarnings(k, r)
}
