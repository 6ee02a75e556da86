// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cut

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// checkedCut returns a cut for a read request, after validating the untrusted name.
func (c Cuts) checkedCut(name hawser.AgentID) (*cutRecord, error) {
	switch {
	case !table.ValidAgent(name):
		return nil, table.Invalid("cut", "invalid cut name")
	case c.State.Importing:
		return nil, table.ErrImporting()
	}
	k, err := c.cut(name)
	if err == nil && k == nil {
		err = unknownCut("cut", name)
	}
	return k, err
}

// Info describes a cut with its agents, and reports which of them can no longer be rolled back.
func (c Cuts) Info(name hawser.AgentID) (hawser.Cut, error) {
	k, err := c.checkedCut(name)
	if err != nil {
		return hawser.Cut{}, err
	}
	cut, err := c.withAgents(k)
	if err != nil {
		return hawser.Cut{}, err
	}
	for i := range cut.Agents {
		of := &cut.Agents[i]
		a, err := c.Agent(of.Agent)
		if err == nil {
			of.Problem, err = c.cutProblem(a, of.Number)
		}
		if err != nil {
			return hawser.Cut{}, err
		}
	}
	return cut, nil
}

// List lists up to limit cuts of a namespace in name order, without their agents, starting after
// the name after. A limit of 0 means hawser.DefaultPage, and the maximum is hawser.MaxPage.
func (c Cuts) List(namespace, after string, limit int) ([]hawser.Cut, error) {
	if !table.ValidPart(namespace) || after != "" && !table.ValidPart(after) {
		return nil, table.Invalid("cuts", "invalid namespace or name")
	}
	if c.State.Importing {
		return nil, table.ErrImporting()
	}
	limit = table.Page(limit)
	lower := cutKey(hawser.AgentID{Namespace: namespace})
	upper := table.KeyAfter(lower)
	if after != "" {
		lower = append(cutKey(hawser.AgentID{Namespace: namespace, Name: after}), 0)
	}
	var cuts []hawser.Cut
	err := c.Scan(lower, upper, func(key, value []byte) (bool, error) {
		id, ok := table.SplitAgentKey(key)
		if !ok {
			return false, table.Damaged("cut", table.ErrMalformed)
		}
		k, err := namedCut(id, value)
		if err != nil {
			return false, err
		}
		cuts = append(cuts, k.info())
		return len(cuts) < limit, nil
	})
	return cuts, err
}

// Plan reports what a rollback to a cut would do. Problem is set if the rollback would be rejected
// for a reason other than the problems of individual agents.
func (c Cuts) Plan(name hawser.AgentID) (hawser.RollbackReport, error) {
	k, err := c.checkedCut(name)
	if err != nil {
		return hawser.RollbackReport{}, err
	}
	p, err := c.planCut(k)
	if err != nil {
		return hawser.RollbackReport{}, err
	}
	r := c.report(k, p)
	r.DryRun = true
	for i := range r.Agents {
		if r.Agents[i].Problem == "" && r.Agents[i].Epoch > 0 {
			r.Agents[i].Epoch++
		}
	}
	if refusal := p.checkSize(name); refusal != nil {
		r.Problem = refusal.Error()
	} else {
		err = c.addWarnings(k, r)
	}
	return *r, err
}
