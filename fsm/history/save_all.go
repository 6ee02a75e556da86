// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxSaves limits the saves in one [SaveAll]. It is frozen at [table.Level1].
const maxSaves = 64

// SaveAll atomically saves several agents at one revision. Each save must be for a different agent,
// have its own request, and carry its content inline.
type SaveAll struct {
	Saves []*Save
}

// Fields implements [table.Record]. Each save is length-prefixed, because its content consumes the
// rest of the input.
func (s *SaveAll) Fields(f *table.Fields) {
	for i := range table.Items(f, 1, &s.Saves) {
		var body []byte
		if !f.Decoding() {
			body = table.Encode(nil, s.Saves[i])
		}
		if f.Bytes(&body); f.Decoding() {
			s.Saves[i] = &Save{}
			f.Check(table.Decode(body, s.Saves[i]) == nil)
		}
	}
}

// Traits implements fsm.Treated.
func (s *SaveAll) Traits() table.Traits {
	t := table.Traits{Grows: true, Write: "save", Parts: make([]table.Traits, len(s.Saves))}
	for i, save := range s.Saves {
		t.Parts[i] = save.Traits()
		t.Bytes, t.Instance = t.Bytes+len(save.Content.Data), s.Saves[0].Instance
	}
	return t
}

// Note implements [audit.Noted].
func (s *SaveAll) Note() *audit.Note {
	for _, save := range s.Saves {
		if n := save.Note(); n != nil {
			return n
		}
	}
	return nil
}

func (s *SaveAll) check() error {
	if n := len(s.Saves); n == 0 || n > maxSaves {
		return table.Invalid("save all", fmt.Sprintf("%d saves, expected 1 to %d", n, maxSaves))
	}
	agents := map[hawser.AgentID]bool{}
	for _, save := range s.Saves {
		if err := save.Check(); err != nil {
			return err
		}
		switch {
		case agents[save.Agent]:
			return &hawser.Error{Code: hawser.CodeInvalid, Op: "save all", Key: save.Agent.String(), Msg: "the agent is listed twice"}
		case len(save.Consume) > 0 || len(save.Emit) > 0 || len(save.Effects) > 0:
			return &hawser.Error{Code: hawser.CodeInvalid, Op: "save all", Key: save.Agent.String(), Msg: "a save that consumes or sends messages, or finishes effects, must be sent on its own"}
		case save.ReplacesClaimCall():
			return &hawser.Error{Code: hawser.CodeInvalid, Op: "save all", Key: save.Agent.String(), Msg: "a save that ends a lease or requires an unowned agent must be sent on its own"}
		case save.Content.Parts != 0:
			return &hawser.Error{Code: hawser.CodeInvalid, Op: "save all", Key: save.Agent.String(), Msg: "a multi-part save must be sent on its own"}
		}
		agents[save.Agent] = true
	}
	return nil
}

// Apply checks every save before it changes anything, and then applies them all. Either all saves
// are retries or none is.
func (s *SaveAll) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if err := s.check(); err != nil {
		return c.Refuse(err)
	}
	agents := make([]*table.Agent, len(s.Saves))
	results := make([]table.Result, len(s.Saves))
	var refusal error
	repeats := 0
	for i, save := range s.Saves {
		a, res, done, err := save.begin(c)
		switch {
		case err != nil:
			return table.Result{}, err
		case done && res.Repeated:
			repeats++
		case done && (refusal == nil || hawser.CodeOf(res.Err) == hawser.CodeRequestExpired):
			refusal = res.Err
		}
		agents[i], results[i] = a, res
	}
	switch {
	case repeats == len(s.Saves):
		res := c.Result()
		res.Saves, res.Repeated, res.Revision = results, true, results[0].Revision
		return res, nil
	case repeats > 0 && hawser.CodeOf(refusal) != hawser.CodeRequestExpired:
		return c.Refuse(s.partialRetryError(results))
	case refusal != nil:
		return c.Refuse(refusal)
	}
	return s.execute(c, agents, results)
}

// partialRetryError returns the error for a SaveAll in which only some saves are retries, which means that
// the saves were not sent together before.
func (s *SaveAll) partialRetryError(results []table.Result) error {
	for i, res := range results {
		if res.Repeated {
			return mismatch("save all", s.Saves[i].Agent, res.Number)
		}
	}
	return nil
}

// execute saves all agents, unless a content cannot be stored.
func (s *SaveAll) execute(c Histories, agents []*table.Agent, results []table.Result) (table.Result, error) {
	contents, refusal, err := c.CheckContents("save all", agents, s.Saves)
	if err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	for i, save := range s.Saves {
		res, err := save.store(c, agents[i], contents[i], nil)
		if err != nil || res.Err != nil {
			return table.Result{}, table.OrDamaged(err, "save of agent "+save.Agent.String())
		}
		results[i] = res
	}
	res := c.Result()
	res.Saves = results
	return res, nil
}

// CheckContents returns the content of each save, or a refusal unless all of them can be stored together.
// It changes nothing.
func (c Histories) CheckContents(op string, agents []*table.Agent, saves []*Save) (contents []Stored, refusal, err error) {
	contents = make([]Stored, len(saves))
	growths := make([]quota.Growth, len(saves))
	for i, save := range saves {
		if contents[i], refusal, err = c.Staged(save.Content); err == nil && refusal == nil && save.Base != nil {
			_, _, refusal, err = c.checkDelta(agents[i], save, contents[i])
		}
		if err != nil || refusal != nil {
			return nil, refusal, err
		}
		growths[i] = quota.Growth{Agent: agents[i], Bytes: contents[i].Bytes}
	}
	refusal, err = quota.Check(c.Tx, op, growths...)
	return contents, refusal, err
}

// Commit creates the version of a transaction, from a content that [Histories.CheckContents] has accepted.
// The save must keep the agent's tags.
func (c Histories) Commit(txn string, a *table.Agent, save *Save, content Stored) (table.Result, error) {
	rec, refusal, err := save.StoreContent(c, a, content)
	if err != nil || refusal != nil {
		return table.Result{}, table.OrDamaged(err, "commit of agent "+a.ID.String())
	}
	rec.Kind = hawser.RequestTxn
	rec.Txn = txn
	return c.addVersion(a, rec, false, true)
}
