// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"encoding/binary"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// sources calls f for each dependency of version c that belongs in the index of derived versions.
// Dependencies implied by the agent's own chain are not indexed.
func sources(c *table.VersionRecord, id hawser.AgentID, f func(source hawser.VersionRef)) {
	for _, source := range c.Derived {
		f(source)
	}
	if !c.Origin.IsZero() && c.Origin.Agent != id {
		f(c.Origin)
	}
}

// deriveFromSenders marks rec as derived from the versions of other agents that sent the messages
// it consumes. It already depends on its own agent's earlier versions.
func (c Histories) deriveFromSenders(s *Save, rec *table.VersionRecord) error {
	if c.State.Level < table.Level2 {
		return nil
	}
	for _, n := range s.Consume {
		from, err := c.Inboxes.Sender(s.Agent, n)
		if err != nil {
			return err
		}
		if !from.IsZero() && from.Agent != s.Agent && len(rec.Derived) < maxDerived && !slices.Contains(rec.Derived, from) {
			rec.Derived = append(slices.Clip(rec.Derived), from)
		}
	}
	return nil
}

func (c Histories) putDerived(id hawser.AgentID, rec *table.VersionRecord) {
	sources(rec, id, func(source hawser.VersionRef) {
		c.Key = derivedKey(c.Key[:0], source, hawser.VersionRef{Agent: id, Number: rec.Number})
		c.Set(c.Key)
	})
}

func (c Histories) dropDerived(id hawser.AgentID, rec *table.VersionRecord) {
	sources(rec, id, func(source hawser.VersionRef) {
		c.Key = derivedKey(c.Key[:0], source, hawser.VersionRef{Agent: id, Number: rec.Number})
		c.Delete(c.Key)
	})
}

// derivedFromKey appends the key prefix of all versions derived from source.
func derivedFromKey(dst []byte, source hawser.VersionRef) []byte {
	return binary.BigEndian.AppendUint64(append(table.AgentKey(dst, table.PrefixDerived, source.Agent), 0), source.Number)
}

func derivedKey(dst []byte, source, version hawser.VersionRef) []byte {
	dst = append(append(derivedFromKey(dst, source), version.Agent.Namespace...), 0)
	dst = append(append(dst, version.Agent.Name...), 0)
	return binary.BigEndian.AppendUint64(dst, version.Number)
}

// splitDerivedKey is the inverse of derivedKey.
func splitDerivedKey(key []byte) (source, version hawser.VersionRef, ok bool) {
	if len(key) == 0 || key[0] != table.PrefixDerived {
		return source, version, false
	}
	source, rest, ok := table.SplitRef(key[1:])
	if !ok {
		return source, version, false
	}
	version, rest, ok = table.SplitRef(rest)
	return source, version, ok && len(rest) == 0
}
