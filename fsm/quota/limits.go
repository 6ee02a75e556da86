// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxLimited limits the number of identities and namespaces with limits. It is frozen at
// [table.Level2].
const maxLimited = 1_000

// Limited names an identity or a namespace, and holds the limits that apply to it.
type Limited struct {
	// Exactly one of Identity and Namespace is set.
	Identity, Namespace string
	hawser.Limits
}

// Fields implements [table.Record]. It omits the field Saves, because the list that contains l
// encodes that field after all of its entries.
func (l *Limited) Fields(f *table.Fields) {
	f.String(&l.Identity, &l.Namespace)
	f.Uint(&l.Bytes, &l.Agents, &l.Versions, &l.Requests, &l.Traffic, &l.Streams)
}

func (l *Limited) compare(other Limited) int {
	return cmp.Or(cmp.Compare(l.Namespace, other.Namespace), cmp.Compare(l.Identity, other.Identity))
}

// list is the stored form of the limits of all identities and namespaces, sorted by namespace and
// then identity.
type list struct{ limited []Limited }

// Fields implements [table.Record].
func (l *list) Fields(f *table.Fields) {
	f.Format()
	for i := range table.Items(f, 8, &l.limited) {
		l.limited[i].Fields(f)
	}
	if f.More(l.hasSaves()) { // the limits on saves were added in table.Level3, so they come last
		for i := range l.limited {
			f.Uint(&l.limited[i].Saves)
		}
		f.Check(l.hasSaves())
	}
}

func (l *list) hasSaves() bool {
	return slices.ContainsFunc(l.limited, func(l Limited) bool { return l.Saves != 0 })
}

func listKey() []byte { return []byte("mlimits") }

func parseList(value []byte) ([]Limited, error) {
	if value == nil {
		return nil, nil
	}
	l, err := table.Parse[list](value)
	if err != nil {
		return nil, table.Damaged("limits", err)
	}
	return l.limited, nil
}

// SetLimits sets the limits of an identity or a namespace, or removes them if all are 0.
type SetLimits struct{ Limited }

// Fields implements [table.Record].
func (s *SetLimits) Fields(f *table.Fields) {
	if s.Limited.Fields(f); f.More(s.Saves != 0) {
		f.Uint(&s.Saves)
		f.Check(s.Saves != 0)
	}
}

// FieldLevel returns the feature level of the newest field that is set.
func (s *SetLimits) FieldLevel() uint32 {
	if s.Saves == 0 {
		return 0
	}
	return table.Level3
}

// Note implements [audit.Noted].
func (s *SetLimits) Note() *audit.Note {
	n := &audit.Note{Action: "set limits", Subject: hawser.AgentID{Namespace: s.Namespace}, Detail: s.text()}
	if s.Identity != "" {
		n.Detail = "of " + s.Identity + ": " + n.Detail
	}
	return n
}

func (s *SetLimits) text() string {
	var text []string
	for _, limit := range []struct {
		n    uint64
		what string
	}{
		{s.Bytes, "bytes"},
		{s.Agents, "agents"},
		{s.Versions, "versions"},
		{s.Requests, "requests a second"},
		{s.Traffic, "bytes a second"},
		{s.Streams, "streams"},
		{s.Saves, "saves a second for each agent"},
	} {
		if limit.n > 0 {
			text = append(text, fmt.Sprintf("%d %s", limit.n, limit.what))
		}
	}
	if len(text) == 0 {
		return "none"
	}
	return strings.Join(text, ", ")
}

func (s *SetLimits) check() error {
	switch {
	case (s.Identity == "") == (s.Namespace == ""):
		return table.Invalid("limits", "specify either an identity or a namespace")
	case s.Identity != "" && s.StoresLess():
		return table.Invalid("limits", "storage limits apply to namespaces, not to identities: an agent counts toward its namespace, whoever saves it")
	case s.Identity != "" && !table.ValidPart(s.Identity), s.Namespace != "" && !table.ValidPart(s.Namespace):
		return table.Invalid("limits", "invalid namespace or name")
	}
	return nil
}

// Apply changes the limits, without changing the revision. For a namespace it starts counting the
// usage, and sets Result.More if [Count] must continue.
func (s *SetLimits) Apply(tx *table.Tx) (table.Result, error) {
	if err := s.check(); err != nil {
		return tx.Refuse(err)
	}
	value, err := tx.Get(listKey())
	if err != nil {
		return table.Result{}, err
	}
	stored, err := parseList(value)
	if err != nil {
		return table.Result{}, err
	}
	limited := slices.Clone(stored)
	i, there := slices.BinarySearchFunc(limited, s.Limited, func(l, s Limited) int { return l.compare(s) })
	switch {
	case s.Limits == (hawser.Limits{}) && there:
		limited = slices.Delete(limited, i, i+1)
	case s.Limits == (hawser.Limits{}):
	case there:
		limited[i] = s.Limited
	case len(limited) == maxLimited:
		return tx.Refuse(hawser.Errorf(hawser.CodeRefused, "limits", "", "%d identities and namespaces already have limits, which is the maximum; remove some limits", maxLimited))
	default:
		limited = slices.Insert(limited, i, s.Limited)
	}
	tx.Put(listKey(), table.Encode(nil, &list{limited}))
	tx.State.Limits++
	if s.Namespace == "" {
		return tx.Result(), nil
	}
	return count(tx, s.Namespace, s.Limits)
}
