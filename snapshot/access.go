// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/auth"
)

// maxAccess limits the number of tokens in an archive, and separately the number of rules.
const maxAccess = 1 << 14

// Token is an access token without its secret, so it cannot be used to call the cluster.
type Token struct {
	ID [8]byte
	// SHA256 is the hash of the secret.
	SHA256   hawser.Hash
	Identity string
	// Expires is unix nanoseconds, 0 for never.
	Expires int64
}

// Rule grants an identity a role on a set of agents.
type Rule struct {
	Identity string
	// Role is 1 for read, 2 for write, 3 for operate and 4 for admin.
	Role uint8
	// Namespace is empty for all namespaces, and Prefix for all agents of the namespace.
	Namespace, Prefix string
}

// Enforcement records that the cluster enforced its access rules.
type Enforcement struct{}

// Access holds a cluster's tokens and rules. Its items come first in archives whose [Header] has
// Access set.
type Access struct {
	Tokens   []Token
	Rules    []Rule
	Enforced bool
}

// IsZero reports whether a has no tokens, has no rules and is not enforced.
func (a Access) IsZero() bool { return a.Equal(Access{}) }

// Equal reports whether a and b have the same items in the same order.
func (a Access) Equal(b Access) bool {
	return a.Enforced == b.Enforced && slices.Equal(a.Tokens, b.Tokens) && slices.Equal(a.Rules, b.Rules)
}

// Each calls yield with the items in their order. It stops at the first error and returns it.
func (a Access) Each(yield func(Item) error) error {
	for i := range a.Tokens {
		if err := yield(&a.Tokens[i]); err != nil {
			return err
		}
	}
	for i := range a.Rules {
		if err := yield(&a.Rules[i]); err != nil {
			return err
		}
	}
	if a.Enforced {
		return yield(&Enforcement{})
	}
	return nil
}

// Add adds item to a if it is a token, a rule or an [Enforcement], and reports whether it was.
// Errors match hawser.ErrCorrupt.
func (a *Access) Add(item Item) (bool, error) {
	switch item := item.(type) {
	case *Token:
		a.Tokens = append(a.Tokens, *item)
	case *Rule:
		a.Rules = append(a.Rules, *item)
	case *Enforcement:
		a.Enforced = true
	default:
		return false, nil
	}
	return true, checkAccess(uint64(len(a.Tokens)), uint64(len(a.Rules)))
}

func checkAccess(tokens, rules uint64) error {
	if max(tokens, rules) > maxAccess {
		return corruptItem("there are more than %d tokens or rules", maxAccess)
	}
	return nil
}

// Access returns the archive's tokens and rules. The result is empty unless the [Header] has Access
// set. Errors match hawser.ErrCorrupt or come from the underlying reader.
func (a *Archive) Access() (found Access, err error) {
	s := a.scan(frameCluster, a.begin, a.trailer.agents)
	for isAccess := a.header.Access; isAccess; {
		item, _, err := s.nextItem()
		if errors.Is(err, errEnd) {
			break
		}
		if err == nil {
			isAccess, err = found.Add(item)
		}
		if err != nil {
			return Access{}, err
		}
	}
	read := a.summary
	read.Tokens, read.Rules = uint64(len(found.Tokens)), uint64(len(found.Rules))
	if err := a.checkCounts(read); err != nil {
		return Access{}, err
	}
	return found, nil
}

// addAccess counts an access item. It fails if header h does not allow such items.
func (s *Summary) addAccess(h Header, item Item) error {
	if !h.Access {
		return corruptItem("a %s item requires archive format %d", item.itemType(), accessFormat)
	}
	switch item.(type) {
	case *Token:
		s.Tokens++
	case *Rule:
		s.Rules++
	}
	return checkAccess(s.Tokens, s.Rules)
}

func (t itemType) isAccess() bool { return t >= typeToken && t <= typeEnforcement }

func (*Token) itemType() itemType       { return typeToken }
func (*Rule) itemType() itemType        { return typeRule }
func (*Enforcement) itemType() itemType { return typeEnforcement }

func (t *Token) fields(f *fields) {
	f.Raw(t.ID[:])
	f.Raw(t.SHA256[:])
	f.names(&t.Identity)
	f.Int63(&t.Expires)
	f.check(t.ID != [8]byte{} && t.SHA256 != hawser.Hash{}, "it has no id or no hash")
}

func (u *Rule) fields(f *fields) {
	f.names(&u.Identity)
	f.Byte(&u.Role)
	f.optionalNames(&u.Namespace, &u.Prefix)
	role := auth.Role(u.Role)
	f.check(role >= auth.Read && role <= auth.Admin, "its role is unknown")
	f.check((role != auth.Admin || u.Namespace == "") && (u.Prefix == "" || u.Namespace != ""), "its role and its agents do not fit together")
}

func (*Enforcement) fields(*fields) {}
