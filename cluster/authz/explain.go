// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"context"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/auth"
)

// Explanation describes whether an identity may perform an action.
type Explanation struct {
	Identity string
	Allowed  bool
	// Rule is the rule that allows the action.
	Rule auth.Rule
	// Needed is the required role. If Whole is set, it is required for the whole cluster.
	Needed auth.Role
	Whole  bool
}

// Explain reports whether an identity may perform an action on an agent. An empty identity means
// the caller.
func (g *Guard) Explain(ctx context.Context, identity, action, namespace, name string) (Explanation, error) {
	row := actions[strings.ToLower(action)]
	if row == nil {
		return Explanation{}, &hawser.Error{
			Code: hawser.CodeInvalid, Op: "explain", Key: action, Msg: "unknown action; expected a call such as save, restore, rollback-to or export",
		}
	}
	if identity == "" {
		identity = auth.From(ctx).Identity
	}
	x := Explanation{Identity: identity, Needed: row.Role, Whole: row.Whole}
	if row.Whole {
		namespace, name = "", ""
	}
	rules := g.current.Load().rules
	x.Rule, x.Allowed = rules.Decide(identity, row.Role, namespace, name)
	if parts := rules.Parts(identity, row.Role, namespace, name); !x.Allowed && row.some == ofBelow && len(parts) > 0 {
		x.Rule, x.Allowed = rules.Decide(identity, row.Role, namespace, parts[0])
	}
	if !x.Allowed && name == "" && row.some != ofNone {
		if row.some == ofAll {
			namespace = ""
		}
		x.Rule, x.Allowed = rules.Some(identity, row.Role, namespace)
	}
	x.Allowed = x.Allowed || row.isOpen()
	return x, nil
}

// CheckAdmin returns an error unless the caller is an authenticated administrator, even while rules
// are not enforced.
func (g *Guard) CheckAdmin(ctx context.Context) error {
	c, p := callerOf(ctx), g.current.Load()
	if c == nil {
		return nil // the caller is another node, which is trusted
	}
	if err := p.checkProof(c, g.cfg.Now()); err != nil {
		return err
	}
	q := permissionCheck{rules: p.rules, identity: c.Identity, row: actions["enforce"]}
	q.need(auth.Admin, "", "")
	return q.err
}
