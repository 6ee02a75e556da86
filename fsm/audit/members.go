// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Member is a node of the cluster.
type Member struct {
	Node  string
	Voter bool
}

// members is the last reported list of the cluster's nodes.
type members []Member

// Fields implements [table.Record].
func (m *members) Fields(f *table.Fields) {
	f.Format()
	m.fields(f)
}

func (m *members) fields(f *table.Fields) {
	for i := range table.Items(f, 2, (*[]Member)(m)) {
		f.String(&(*m)[i].Node)
		f.Bool(&(*m)[i].Voter)
	}
}

// compare stores the member list m, and returns a fact for each difference from the previously
// stored list. If no list was stored before, it returns no facts.
func (m members) compare(tx *table.Tx) (facts []Fact, err error) {
	key := append(metadataKey(), 'm')
	value, err := tx.Get(key)
	if err != nil {
		return nil, err
	}
	tx.Put(key, table.Encode(nil, &m))
	if value == nil {
		return nil, nil
	}
	before, err := table.Parse[members](value)
	if err != nil {
		return nil, table.Damaged("members in the cluster history", err)
	}
	for _, now := range m {
		switch i := slices.IndexFunc(*before, now.is); {
		case i < 0:
			facts = append(facts, Fact{Kind: hawser.MomentNodeJoined, Node: now.Node})
		case now.Voter && !(*before)[i].Voter:
			facts = append(facts, Fact{Kind: hawser.MomentNodePromoted, Node: now.Node})
		case !now.Voter && (*before)[i].Voter && tx.State.Level >= table.Level7:
			facts = append(facts, Fact{Kind: hawser.MomentNodeDemoted, Node: now.Node})
		}
	}
	for _, was := range *before {
		if !slices.ContainsFunc(m, was.is) {
			facts = append(facts, Fact{Kind: hawser.MomentNodeRemoved, Node: was.Node})
		}
	}
	return facts, nil
}

func (m Member) is(other Member) bool { return m.Node == other.Node }
