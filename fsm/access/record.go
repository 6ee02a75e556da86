// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package access

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/auth"
)

// TokenID identifies a token. It is not secret.
type TokenID [8]byte

// Token is the stored form of a token, which omits the secret.
type Token struct {
	ID       TokenID
	Hash     auth.Hash
	Identity string
	// Created and Expires are in Unix nanoseconds of machine time. Expires is 0 if the token never
	// expires.
	Created, Expires int64
}

// IsLive reports whether the token is valid at machine time now.
func (t *Token) IsLive(now int64) bool { return t.Expires == 0 || now < t.Expires }

// Record holds all access control data.
type Record struct {
	// Enforced is set if every call needs a rule that allows it.
	Enforced bool
	// Tokens is sorted by ID, and Rules by identity, namespace and prefix.
	Tokens []Token
	Rules  []auth.Rule
}

// Fields implements [table.Record].
func (r *Record) Fields(f *table.Fields) {
	f.Format()
	f.Bool(&r.Enforced)
	for i := range table.Items(f, len(TokenID{})+len(auth.Hash{})+3, &r.Tokens) {
		t := &r.Tokens[i]
		f.Raw(t.ID[:])
		f.Raw(t.Hash[:])
		f.String(&t.Identity)
		f.Int63(&t.Created, &t.Expires)
	}
	for i := range table.Items(f, 4, &r.Rules) {
		ruleFields(f, &r.Rules[i])
	}
}

func ruleFields(f *table.Fields, r *auth.Rule) {
	f.String(&r.Identity)
	f.Byte((*byte)(&r.Role))
	f.String(&r.Namespace, &r.Prefix)
}

// Read returns the stored access tokens and rules, including the pending changes of tx.
func Read(tx *table.Tx) (*Record, error) {
	value, err := tx.Get(table.AccessKey())
	if err != nil || value == nil {
		return &Record{}, err
	}
	r, err := table.Parse[Record](value)
	if err != nil {
		return nil, table.Damaged("access control", err)
	}
	return r, nil
}

// put stores the access control record. It does not advance the revision, because a cluster could
// then no longer restore an archive, which is possible only at revision 0.
func (r *Record) put(tx *table.Tx) { tx.Put(table.AccessKey(), table.Encode(nil, r)) }

func (r *Record) token(id TokenID) (place int, there bool) {
	return slices.BinarySearchFunc(r.Tokens, id, func(t Token, id TokenID) int { return bytes.Compare(t.ID[:], id[:]) })
}

// rule searches for the rule with the same identity and agents, and returns its index or insertion
// point.
func (r *Record) rule(of auth.Rule) (place int, there bool) {
	return slices.BinarySearchFunc(r.Rules, of, func(a, b auth.Rule) int {
		return cmp.Or(cmp.Compare(a.Identity, b.Identity), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Prefix, b.Prefix))
	})
}

// hasAdmin reports whether any identity has the admin role.
func (r *Record) hasAdmin() bool {
	return slices.ContainsFunc(r.Rules, func(rule auth.Rule) bool { return rule.Role == auth.Admin })
}
