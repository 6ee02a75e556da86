// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cut

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// Export yields the cuts of a namespace, or of all namespaces if it is "". yield must not retain
// the items.
func (c Cuts) Export(namespace string, yield func(snapshot.Item) error) error {
	s := table.Selection{Namespace: namespace}
	return s.Within(table.PrefixCut, func(lower, upper []byte) error {
		return c.Scan(lower, upper, func(key, value []byte) (bool, error) {
			id, ok := table.SplitAgentKey(key)
			if !ok { // the namespace's counter, not a cut
				return true, nil
			}
			k, err := namedCut(id, value)
			if err != nil {
				return false, err
			}
			return true, yield(k.item())
		})
	})
}

// ExportChanged exports the cut at key for an increment.
func (c Cuts) ExportChanged(key []byte, put increment.Put) error {
	name, ok := table.SplitAgentKey(key)
	if !ok { // the namespace's counter, not a cut
		return nil
	}
	k, err := c.cut(name)
	switch {
	case err != nil:
		return err
	case k == nil:
		return put(increment.CutKey(name), nil)
	}
	return put(increment.CutKey(name), nil, k.item())
}

// item converts the cut's record to an archive item. It includes as many of the newest rollbacks to
// the cut as fit in an item.
func (k *cutRecord) item() *snapshot.Cut {
	item := &snapshot.Cut{
		Name: k.name, Digest: k.digest, Label: k.label, ByPrefix: k.byPrefix, Prefix: k.prefix, Created: k.created, Revision: k.revision, RolledBack: k.rolledBack,
	}
	for _, a := range k.agents {
		item.Agents = append(item.Agents, snapshot.CutAgent{Name: a.name, Number: a.number})
	}
	for i := range k.rollbacks {
		b := &k.rollbacks[i]
		item.Rollbacks = append(item.Rollbacks, snapshot.CutRollback{
			Nonce: b.nonce, Revision: b.revision, Time: b.time, LeaveOut: b.leaveOut, Instance: b.instance, Reason: b.reason, Made: b.made,
		})
	}
	for len(item.Rollbacks) > 0 && len(snapshot.AppendItem(nil, item)) > snapshot.MaxItem {
		item.Rollbacks = item.Rollbacks[1:]
	}
	return item
}

// Import restores a cut from an archive. Its agents must already be imported.
func (c Cuts) Import(item *snapshot.Cut) (refusal, err error) {
	there, err := c.cut(item.Name)
	if err != nil {
		return nil, err
	}
	n, err := c.cuts(item.Name.Namespace)
	switch {
	case err != nil:
		return nil, err
	case there != nil || n >= table.MaxCuts:
		return fmt.Errorf("cut %q comes twice, or is one too many", item.Name), nil
	case len(item.Agents) > maxCutAgents || len(item.Rollbacks) > maxCutRollbacks || len(item.Label) > maxCutLabel:
		return fmt.Errorf("cut %q has more agents, rollbacks or text than it can have", item.Name), nil
	}
	for _, of := range item.Agents {
		if refusal, err := c.importHold(hawser.AgentID{Namespace: item.Name.Namespace, Name: of.Name}, of.Number); refusal != nil || err != nil {
			return refusal, err
		}
	}
	for _, b := range item.Rollbacks {
		if len(b.Instance) > table.MaxKeyPart || len(b.Reason) > claim.MaxReason {
			return fmt.Errorf("a rollback to cut %q has too long an instance or reason", item.Name), nil
		}
	}
	k := recordOf(item)
	c.Put(cutKey(k.name), table.Encode(nil, k))
	return nil, c.countCut(k.name.Namespace, 1)
}

func recordOf(item *snapshot.Cut) *cutRecord {
	k := &cutRecord{
		name: item.Name, digest: item.Digest, label: item.Label, byPrefix: item.ByPrefix, prefix: item.Prefix, created: item.Created, revision: item.Revision, rolledBack: item.RolledBack,
	}
	for _, of := range item.Agents {
		k.agents = append(k.agents, cutAgent{of.Name, of.Number})
	}
	for _, b := range item.Rollbacks {
		k.rollbacks = append(k.rollbacks, cutRollback{
			nonce: b.Nonce, revision: b.Revision, time: b.Time, leaveOut: b.LeaveOut, instance: b.Instance, reason: b.Reason, made: b.Made,
		})
	}
	return k
}

// Describe describes the cut in an archive item as [Cuts.List] does.
func Describe(item *snapshot.Cut) hawser.Cut { return recordOf(item).info() }

// importHold protects a version of a cut from retention, unless the version was deleted with its
// agent.
func (c Cuts) importHold(id hawser.AgentID, number uint64) (refusal, err error) {
	a, err := c.Agent(id)
	if err != nil || number <= a.Floor {
		return nil, err
	}
	rec, err := c.Record(id, number)
	if err != nil {
		return nil, err
	}
	if rec == nil || rec.State == hawser.VersionGone || rec.Cuts >= table.MaxCuts {
		return fmt.Errorf("version %d of agent %q is in a cut and not in the archive, or in too many cuts", number, id), nil
	}
	c.holdVersion(id, rec, 1)
	return nil, nil
}
