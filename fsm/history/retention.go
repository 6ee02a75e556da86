// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxPolicies limits the number of retention policies. It is frozen at [table.Level1].
const maxPolicies = 1_000

// SetRetention sets the retention policy of a namespace's agents whose names
// start with the segments of Prefix, or removes it.
type SetRetention struct {
	Namespace, Prefix string
	// Rules holds the new retention rules. If it is nil, the command removes the policy.
	Rules *hawser.Retention
}

// Fields implements [table.Record].
func (s *SetRetention) Fields(f *table.Fields) {
	f.String(&s.Namespace, &s.Prefix)
	if table.Some(f, &s.Rules) {
		rulesFields(f, s.Rules)
	}
}

// Traits implements fsm.Treated.
func (s *SetRetention) Traits() table.Traits {
	if s.Rules == nil {
		return table.Traits{}
	}
	return table.Traits{New: table.NewName{Op: "retention", ID: hawser.AgentID{Namespace: s.Namespace, Name: s.Prefix}, IsPrefix: true}}
}

// Note implements [audit.Noted].
func (s *SetRetention) Note() *audit.Note {
	return &audit.Note{Action: "set retention", Subject: hawser.AgentID{Namespace: s.Namespace, Name: s.Prefix}, Detail: rulesText(s.Rules)}
}

func rulesFields(f *table.Fields, rules *hawser.Retention) {
	f.Uint(&rules.KeepLast)
	f.Int((*int64)(&rules.KeepWithin))
	f.Uint(&rules.KeepHourly, &rules.KeepDaily, &rules.KeepWeekly)
	if f.More(expires(*rules)) {
		f.Int63((*int64)(&rules.ExpireAfter))
		if f.More(rules.ExpireFinishedAfter != 0) {
			f.Int63((*int64)(&rules.ExpireFinishedAfter))
			f.Check(rules.ExpireFinishedAfter != 0)
		}
		f.Check(expires(*rules))
	}
}

// FieldLevel returns the feature level of the newest field that is set.
func (s *SetRetention) FieldLevel() uint32 { return rulesLevel(s.Rules) }

// rulesLevel returns the feature level that the rules require, or 0 if every level supports them.
func rulesLevel(rules *hawser.Retention) uint32 {
	switch {
	case rules == nil || !expires(*rules):
		return 0
	case rules.ExpireFinishedAfter != 0:
		return table.Level4
	}
	return table.Level2
}

// expires reports whether the rules can delete agents.
func expires(rules hawser.Retention) bool {
	return rules.ExpireAfter != 0 || rules.ExpireFinishedAfter != 0
}

// policyRecord is the stored form of a retention policy.
type policyRecord struct{ hawser.Retention }

// Fields implements [table.Record].
func (p *policyRecord) Fields(f *table.Fields) {
	f.Format()
	rulesFields(f, &p.Retention)
}

// Apply sets or removes a policy, and is idempotent. It removes no versions. It updates the
// retention stamp, the revision of the last change, which invalidates prunes that were planned
// under the old policies.
func (s *SetRetention) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if err := s.check(); err != nil {
		return c.Refuse(err)
	}
	key := policyKey(nil, s.Namespace, strings.TrimSuffix(s.Prefix, "/"))
	have, err := c.Get(key)
	if err != nil {
		return table.Result{}, err
	}
	var want []byte
	if s.Rules != nil {
		want = table.Encode(nil, &policyRecord{*s.Rules})
	}
	if bytes.Equal(have, want) {
		return c.Result(), nil
	}
	if refusal, err := c.putPolicy(key, have, want); err != nil {
		return table.Result{}, err
	} else if refusal != nil {
		return c.Refuse(refusal)
	}
	c.Revise()
	c.State.Retention = c.State.Revision
	return c.Result(), nil
}

func (s *SetRetention) check() error {
	prefix := strings.TrimSuffix(s.Prefix, "/")
	switch {
	case !table.ValidPart(s.Namespace) || s.Prefix != "" && !table.ValidPart(prefix):
		return table.Invalid("retention", "invalid namespace or name")
	case s.Rules != nil && s.Rules.KeepWithin < 0:
		return table.Invalid("retention", "keep-within is negative")
	case s.Rules != nil && s.Rules.ExpireAfter < 0:
		return table.Invalid("retention", "expire-after is negative")
	case s.Rules != nil && s.Rules.ExpireFinishedAfter < 0:
		return table.Invalid("retention", "expire-finished-after is negative")
	}
	return nil
}

// putPolicy replaces the stored policy have with want. A nil value means no policy.
func (c Histories) putPolicy(key, have, want []byte) (refusal, err error) {
	n, err := c.policyCount()
	if err != nil {
		return nil, err
	}
	switch {
	case have == nil && n >= maxPolicies:
		return hawser.Errorf(hawser.CodeRefused, "retention", "", "the limit of %d policies is reached; remove a policy", n), nil
	case have == nil:
		n++
	case want == nil:
		n--
	}
	if want == nil {
		c.Drop(key)
	} else {
		c.Put(key, want)
	}
	c.Put([]byte{table.PrefixPolicy}, binary.AppendUvarint(nil, n))
	return nil, nil
}

func (c Histories) policyCount() (n uint64, err error) {
	value, err := c.Get([]byte{table.PrefixPolicy})
	if err != nil || value == nil {
		return 0, err
	}
	f := table.Decoder(value)
	if f.Uint(&n); f.End() != nil {
		return 0, table.Damaged("number of retention policies", table.ErrMalformed)
	}
	return n, nil
}

// policyKey appends the key of a policy. The prefix byte alone is the key of the number of
// policies.
func policyKey(dst []byte, namespace, prefix string) []byte {
	return table.AgentKey(dst, table.PrefixPolicy, hawser.AgentID{Namespace: namespace, Name: prefix})
}

// policies holds the policies of one or all namespaces, by namespace and prefix.
type policies map[hawser.AgentID]hawser.Retention

// of returns the retention rules that apply to an agent, and the policy that sets them. The policy
// is nil if the default rules apply. An empty name means the namespace.
func (p policies) of(id hawser.AgentID) (hawser.Retention, *hawser.Policy) {
	for more := len(p) > 0; more; {
		if rules, ok := p[id]; ok {
			return rules, &hawser.Policy{Namespace: id.Namespace, Prefix: id.Name, Retention: rules}
		}
		more = id.Name != ""
		id.Name = id.Name[:max(0, strings.LastIndexByte(id.Name, '/'))]
	}
	return hawser.DefaultRetention(), nil
}

// Policies lists the retention policies of a namespace in ascending order of
// their prefixes, or of all namespaces if it is empty.
func (v *View) Policies(namespace string) ([]hawser.Policy, error) {
	lower, upper := []byte{table.PrefixPolicy, 1}, []byte{table.PrefixPolicy + 1}
	if namespace != "" {
		lower = policyKey(nil, namespace, "")
		upper = table.KeyAfter(lower)
	}
	it, err := v.Snap.Iter(lower, upper)
	if err != nil {
		return nil, err
	}
	var found []hawser.Policy
	for err == nil && it.Next() {
		id, ok := table.SplitAgentKey(it.Key())
		rec, malformed := table.Parse[policyRecord](it.Value())
		found = append(found, hawser.Policy{Namespace: id.Namespace, Prefix: id.Name, Retention: rec.Retention})
		if !ok || malformed != nil {
			err = table.Damaged(fmt.Sprintf("retention policy of %q", id), table.ErrMalformed)
		}
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return nil, err
	}
	return found, nil
}

func (v *View) policies(namespace string) (policies, error) {
	found, err := v.Policies(namespace)
	all := make(policies, len(found))
	for _, p := range found {
		all[hawser.AgentID{Namespace: p.Namespace, Name: p.Prefix}] = p.Retention
	}
	return all, err
}

// RetentionOf returns the retention rules that apply to an agent, and the policy that sets them.
// The policy is nil if the default rules apply. The agent need not exist. The name may also be a
// prefix, or empty for the namespace.
func (v *View) RetentionOf(id hawser.AgentID) (hawser.Retention, *hawser.Policy, error) {
	all, err := v.policies(id.Namespace)
	if err != nil {
		return hawser.Retention{}, nil, err
	}
	id.Name = strings.TrimSuffix(id.Name, "/")
	rules, source := all.of(id)
	return rules, source, nil
}

// RetentionStamp returns a value that changes whenever a policy changes or a version is marked bad.
// A [Prune] with an outdated stamp is rejected.
func (v *View) RetentionStamp() uint64 { return v.State.Retention }

// rulesText describes a retention policy for the audit log.
func rulesText(r *hawser.Retention) string {
	if r == nil {
		return "none"
	}
	var text []string
	for _, rule := range []struct {
		what string
		n    uint64
	}{{"last", r.KeepLast}, {"hourly", r.KeepHourly}, {"daily", r.KeepDaily}, {"weekly", r.KeepWeekly}} {
		if rule.n > 0 {
			text = append(text, fmt.Sprintf("%s %d", rule.what, rule.n))
		}
	}
	if r.KeepWithin > 0 {
		text = append(text, "within "+r.KeepWithin.String())
	}
	if len(text) == 0 {
		text = []string{"all"}
	}
	if r.ExpireAfter > 0 {
		text = append(text, "expire after "+r.ExpireAfter.String())
	}
	if r.ExpireFinishedAfter > 0 {
		text = append(text, "expire finished after "+r.ExpireFinishedAfter.String())
	}
	return "keep " + strings.Join(text, ", ")
}
