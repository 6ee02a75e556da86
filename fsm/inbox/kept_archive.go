// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"encoding/binary"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// keptRef is a parsed key with the prefix [table.PrefixKept]. cut is 0 in the key of a [keptRecord].
type keptRef struct {
	agent       hawser.AgentID
	cut, number uint64
}

func parseKeptKey(key []byte) (keptRef, error) {
	if ref, rest, ok := table.SplitRef(key[1:]); ok && len(rest) == 8 {
		return keptRef{ref.Agent, ref.Number, binary.BigEndian.Uint64(rest)}, nil
	}
	id, _ := table.SplitAgentKey(key)
	if !table.ValidAgent(id) {
		return keptRef{}, table.Damaged("kept inboxes", table.ErrMalformed)
	}
	return keptRef{agent: id}, nil
}

// item converts the stored value of the key to an archive item.
func (r keptRef) item(value []byte) (snapshot.Item, error) {
	if r.cut != 0 {
		m, err := table.Parse[messageRecord](value)
		if err != nil {
			return nil, table.DamagedKey("kept message", r.agent, r.number)
		}
		return &snapshot.KeptMessage{Cut: r.cut, Message: snapshot.Message{Message: m.message(r.agent, r.number)}}, nil
	}
	kept, err := table.Parse[keptRecord](value)
	if err != nil {
		return nil, table.DamagedKey("kept inboxes", r.agent, 0)
	}
	item := &snapshot.KeptInboxes{Agent: r.agent}
	for _, k := range kept.cuts {
		item.Cuts = append(item.Cuts, snapshot.KeptInbox(k))
	}
	return item, nil
}

// ExportKept yields what cuts keep of the selected agents' inboxes. yield must not retain the items.
func (c Inboxes) ExportKept(s table.Selection, yield func(snapshot.Item) error) error {
	export := func(key, value []byte) (bool, error) {
		ref, err := parseKeptKey(key)
		if err != nil {
			return false, err
		}
		item, err := ref.item(value)
		if err != nil {
			return false, err
		}
		return true, yield(item)
	}
	return s.Within(table.PrefixKept, func(lower, upper []byte) error { return c.Scan(lower, upper, export) })
}

// ExportChangedKept is like [Inboxes.ExportChanged] for a key with the prefix [table.PrefixKept].
func (c Inboxes) ExportChangedKept(key []byte, put increment.Put) error {
	ref, err := parseKeptKey(key)
	if err != nil {
		return err
	}
	recordKey, users := increment.KeptKey(ref.agent), []hawser.AgentID{ref.agent}
	if ref.cut != 0 {
		recordKey = increment.KeptMessageKey(ref.agent, ref.cut, ref.number)
	}
	value, err := c.Get(key)
	if err != nil {
		return err
	}
	if value == nil {
		return put(recordKey, users)
	}
	item, err := ref.item(value)
	if err != nil {
		return err
	}
	return put(recordKey, users, item)
}

// ImportKept restores the list of an agent's cuts.
func (c Inboxes) ImportKept(item *snapshot.KeptInboxes) (refusal, err error) {
	r, err := c.kept(item.Agent)
	if err != nil {
		return nil, err
	}
	if len(r.cuts) > 0 || len(item.Cuts) > table.MaxCuts {
		return fmt.Errorf("the kept inboxes of %q come twice, or are too many", item.Agent), nil
	}
	for _, k := range item.Cuts {
		r.cuts = append(r.cuts, Kept(k))
	}
	c.putKept(item.Agent, r)
	return nil, nil
}

// ImportKeptMessage restores a message that a cut keeps. The list of the agent's cuts must be imported
// first.
func (c Inboxes) ImportKeptMessage(item *snapshot.KeptMessage) (refusal, err error) {
	k, err := c.Kept(item.Agent, item.Cut)
	if err != nil {
		return nil, err
	}
	if k == nil || item.SentAt.IsZero() {
		return fmt.Errorf("kept message %d of %q belongs to no cut, or was never sent", item.Number, item.Agent), nil
	}
	if refusal := checkMessage("import", item.Agent, item.Labels, item.Payload); refusal != nil {
		return refusal, nil
	}
	c.PutListed(keptMessageKey(item.Agent, item.Cut, item.Number), table.Encode(nil, recordOf(&item.Message)))
	return nil, nil
}
