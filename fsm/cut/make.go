// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cut

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/step"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// Apply makes a cut. It checks, in this order: fields, generation, retry, limits, and that the
// agents have versions.
func (m *MakeCut) Apply(tx *table.Tx) (table.Result, error) {
	c := Cuts{twophase.Of(tx)}
	if err := m.check(); err != nil {
		return c.Refuse(err)
	}
	if g := m.Generation; g != 0 && g != c.State.Generation {
		return c.Refuse(table.OtherGeneration("cut", m.Name.String(), g, c.State.Generation))
	}
	digest := m.digest()
	k, err := c.cut(m.Name)
	switch {
	case err != nil:
		return table.Result{}, err
	case k != nil && k.digest != digest:
		return c.Refuse(hawser.Errorf(hawser.CodeRequestMismatch, "cut", m.Name.String(),
			"a cut with this name was created at %s with different agents or a different label", table.Unix(k.created).Format("2006-01-02 15:04:05Z")))
	case k != nil:
		res, err := c.cutResult(k)
		res.Repeated, res.Revision = true, hawser.Revision(k.revision)
		return res, err
	}
	if n, err := c.cuts(m.Name.Namespace); err != nil || n >= table.MaxCuts {
		res, _ := c.Refuse(hawser.Errorf(hawser.CodeRefused, "cut", m.Name.String(), "the namespace has reached its limit of %d cuts; delete some cuts", n))
		return res, err
	}
	agents, refusal, err := c.cutAgents(m)
	if err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	return c.makeCut(&cutRecord{name: m.Name, digest: digest, label: m.Label, byPrefix: m.ByPrefix, prefix: m.Prefix}, agents)
}

// check rejects a malformed command, which no correct node proposes.
func (m *MakeCut) check() error {
	refused := func(code hawser.Code, msg string) error { return &hawser.Error{Code: code, Op: "cut", Msg: msg} }
	switch {
	case !table.ValidAgent(m.Name):
		return refused(hawser.CodeInvalid, "invalid cut name")
	case len(m.Label) > maxCutLabel:
		return refused(hawser.CodeInvalid, "the label is too long")
	case m.ByPrefix && (len(m.Agents) > 0 || m.Prefix != "" && !table.ValidPart(m.Prefix)):
		return refused(hawser.CodeInvalid, "the prefix is invalid, or is combined with agent names")
	case !m.ByPrefix && (len(m.Agents) == 0 || m.Prefix != ""):
		return refused(hawser.CodeInvalid, "no agents specified")
	case len(m.Agents) > maxCutAgents:
		return refused(hawser.CodeTooLarge, fmt.Sprintf("the cut has %d agents, the limit is %d", len(m.Agents), maxCutAgents))
	}
	for i, name := range m.Agents {
		if !table.ValidPart(name) || i > 0 && name <= m.Agents[i-1] {
			return refused(hawser.CodeInvalid, "the agent names are invalid or not in ascending order")
		}
	}
	return nil
}

// cutAgents returns the agents of a new cut, or a refusal.
func (c Cuts) cutAgents(m *MakeCut) (agents []*table.Agent, refusal, err error) {
	names := m.Agents
	if m.ByPrefix {
		if names, err = c.liveBelow(m.Name.Namespace, m.Prefix, maxCutAgents+1); err != nil {
			return nil, nil, err
		}
	}
	var missing []string
	var commits uint64
	for _, name := range names {
		a, err := c.Agent(hawser.AgentID{Namespace: m.Name.Namespace, Name: name})
		if err != nil {
			return nil, nil, err
		}
		if a.Live == 0 {
			missing = append(missing, fmt.Sprintf("%q", name))
		}
		agents = append(agents, a)
		commits += a.Steps.Count
	}
	switch {
	case len(missing) > 0:
		return nil, hawser.Errorf(hawser.CodeNotFound, "cut", m.Name.String(), "these agents have no version: %s", enumerate(missing)), nil
	case len(agents) == 0:
		return nil, hawser.Errorf(hawser.CodeNotFound, "cut", m.Name.String(), "no agent under the prefix %q has a version", m.Prefix), nil
	case len(agents) > maxCutAgents:
		return nil, hawser.Errorf(hawser.CodeTooLarge, "cut", m.Name.String(), "more than %d agents under the prefix %q have a version", maxCutAgents, m.Prefix), nil
	case commits > step.MaxEntries:
		return nil, hawser.Errorf(hawser.CodeTooLarge, "cut", m.Name.String(),
			"the running steps of the agents have more than %d transactions; retry once those steps are saved", step.MaxEntries), nil
	}
	return agents, nil, nil
}

// liveBelow returns the first limit names of live agents under prefix, including pending changes.
func (c Cuts) liveBelow(namespace, prefix string, limit int) ([]string, error) {
	root, below := strings.TrimSuffix(prefix, "/"), ""
	if prefix != "" {
		below = root + "/"
	}
	found := map[string]bool{}
	for _, a := range c.Seen() { // agents created by this batch are not stored yet
		if a.ID.Namespace == namespace && a.Live != 0 && (strings.HasPrefix(a.ID.Name, below) || a.ID.Name == prefix) {
			found[a.ID.Name] = true
		}
	}
	if root == prefix && prefix != "" {
		a, err := c.Agent(hawser.AgentID{Namespace: namespace, Name: prefix})
		if err != nil {
			return nil, err
		}
		if a.Live != 0 {
			found[prefix] = true
		}
	}
	lower := table.AgentKey(nil, table.PrefixAgent, hawser.AgentID{Namespace: namespace, Name: below})
	it, err := c.Source.Iter(lower, table.KeyAfter(lower))
	if err != nil {
		return nil, err
	}
	for stored := 0; err == nil && stored < limit && it.Next(); {
		id, ok := table.SplitAgentKey(it.Key())
		if !ok {
			err = table.Damaged("agent", table.ErrMalformed)
			break
		}
		var a *table.Agent
		if a, err = c.Agent(id); err == nil && a.Live != 0 { // Live is 0 if this batch has deleted the agent
			found[id.Name] = true
			stored++
		}
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return nil, err
	}
	names := slices.Sorted(maps.Keys(found))
	return names[:min(len(names), limit)], nil
}

// makeCut records the agents' heads and protects them from retention.
func (c Cuts) makeCut(k *cutRecord, agents []*table.Agent) (table.Result, error) {
	heads := make([]*table.VersionRecord, len(agents))
	var bad []string
	for i, a := range agents {
		rec, err := c.Record(a.ID, a.Live)
		switch {
		case err != nil:
			return table.Result{}, err
		case rec == nil:
			return table.Result{}, table.DamagedKey("record", a.ID, a.Live)
		case rec.State == hawser.VersionBad:
			bad = append(bad, fmt.Sprintf("version %d of %q", rec.Number, a.ID.Name))
		}
		heads[i] = rec
	}
	if len(bad) > 0 {
		return c.Refuse(hawser.Errorf(hawser.CodeCorrupt, "cut", k.name.String(),
			"the newest versions are marked bad and cannot be restored: %s; roll back these agents first", enumerate(bad)))
	}
	c.Revise()
	k.created, k.revision = c.State.Time, c.State.Revision
	for i, a := range agents {
		k.agents = append(k.agents, cutAgent{a.ID.Name, a.Live})
		c.holdVersion(a.ID, heads[i], 1)
		if err := c.Steps.CopyToCut(a, k.revision); err != nil {
			return table.Result{}, err
		}
	}
	c.Put(cutKey(k.name), table.Encode(nil, k))
	if err := c.countCut(k.name.Namespace, 1); err != nil {
		return table.Result{}, err
	}
	if err := c.Inboxes.Keep(agents); err != nil {
		return table.Result{}, err
	}
	c.Emit(hawser.Event{Kind: hawser.EventCutMade, Name: k.name, Number: uint64(len(k.agents)), Reason: k.label})
	return c.cutResult(k)
}

// holdVersion changes the number of cuts that a version is in.
func (c Cuts) holdVersion(id hawser.AgentID, rec *table.VersionRecord, by int) {
	changed := *rec
	changed.Cuts += uint64(by)
	c.PutRecord(id, &changed)
}

// cutResult returns the result of a command about cut k, with the versions that the cut recorded.
func (c Cuts) cutResult(k *cutRecord) (table.Result, error) {
	cut, err := c.withAgents(k)
	res := c.Result()
	res.Cut = &cut
	return res, err
}

// withAgents describes a cut with its agents, but without their problems.
func (c Cuts) withAgents(k *cutRecord) (hawser.Cut, error) {
	cut := k.info()
	for i := range k.agents {
		kept, err := c.Inboxes.Kept(k.agent(i), k.revision)
		if err != nil {
			return hawser.Cut{}, err
		}
		cut.Agents = append(cut.Agents, hawser.CutAgent{Agent: k.agent(i), Number: k.agents[i].number, OmitsMessages: kept != nil && kept.Omitted})
	}
	return cut, nil
}

// Apply deletes a cut. It checks, in this order: fields, generation, and that the cut exists.
func (d *DeleteCut) Apply(tx *table.Tx) (table.Result, error) {
	c := Cuts{twophase.Of(tx)}
	if !table.ValidAgent(d.Cut) {
		return c.Refuse(table.Invalid("delete cut", "invalid cut name"))
	}
	if g := d.Generation; g != 0 && g != c.State.Generation {
		return c.Refuse(table.OtherGeneration("delete cut", d.Cut.String(), g, c.State.Generation))
	}
	k, err := c.cut(d.Cut)
	if err != nil || k == nil || k.revision != d.Revision {
		return c.Result(), err
	}
	c.Revise()
	for i, of := range k.agents {
		a, err := c.Agent(k.agent(i))
		if err != nil {
			return table.Result{}, err
		}
		if err := c.Inboxes.Release(a.ID, k.revision); err != nil {
			return table.Result{}, err
		}
		if err := c.Steps.ReleaseCut(a.ID, k.revision); err != nil {
			return table.Result{}, err
		}
		floor, err := c.Reclaimable(a)
		if err != nil {
			return table.Result{}, err
		}
		if of.number <= floor { // the version was deleted with its agent
			continue
		}
		rec, err := c.Record(a.ID, of.number)
		if err != nil {
			return table.Result{}, err
		}
		if rec == nil && of.number <= a.Floor { // the version may be missing: below feature level 3, a new agent that reuses a deleted agent's name may drop the old versions
			continue
		}
		if rec == nil || rec.Cuts == 0 {
			return table.Result{}, table.DamagedKey("record", a.ID, of.number)
		}
		c.holdVersion(a.ID, rec, -1)
	}
	c.Drop(cutKey(k.name))
	res := c.Result()
	res.Released = true
	return res, c.countCut(k.name.Namespace, -1)
}

// enumerate joins descriptions of agents, and truncates the list at about 2 KiB.
func enumerate(items []string) string {
	size := 0
	for i, item := range items {
		if size += len(item); size > 2<<10 && i > 0 {
			return fmt.Sprintf("%s and %d more", strings.Join(items[:i], ", "), len(items)-i)
		}
	}
	return strings.Join(items, ", ")
}
