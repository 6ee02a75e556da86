// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"time"

	"github.com/hawserdb/hawser/client"
)

// AccessRule gives an identity a role.
type AccessRule struct {
	Identity  string `json:"identity"`
	Role      string `json:"role" enum:"read,write,operate,admin"`
	Namespace string `json:"namespace" doc:"empty for the whole cluster"`
	Prefix    string `json:"prefix" doc:"the first segments of the agents' names; empty for all of the namespace"`
}

// OfAccessRule returns the view of a rule.
func OfAccessRule(r client.AccessRule) AccessRule {
	return AccessRule{r.Identity, r.Role, r.Namespace, r.Prefix}
}

// AccessToken is a token without its secret.
type AccessToken struct {
	ID        string    `json:"id"`
	Identity  string    `json:"identity"`
	CreatedAt time.Time `json:"created_at"`
	ExpiresAt time.Time `json:"expires_at,omitzero" doc:"missing for never"`
}

// OfAccessToken returns the view of a token.
func OfAccessToken(t client.AccessToken) AccessToken {
	return AccessToken{t.ID, t.Identity, t.CreatedAt.UTC(), t.ExpiresAt.UTC()}
}

// Explanation reports whether a call is allowed, and by which rule.
type Explanation struct {
	Identity     string      `json:"identity"`
	Allowed      bool        `json:"allowed"`
	Needed       string      `json:"needed" enum:"none,read,write,operate,admin"`
	WholeCluster bool        `json:"whole_cluster" doc:"the role is needed for the whole cluster"`
	Rule         *AccessRule `json:"rule,omitempty" doc:"the rule that allows it"`
	Enforced     bool        `json:"enforced" doc:"false: everybody may do everything"`
}

// OfExplanation returns the view of an explanation.
func OfExplanation(x client.AccessExplanation) Explanation {
	return Explanation{
		Identity: x.Identity, Allowed: x.Allowed, Needed: x.Needed, WholeCluster: x.WholeCluster, Rule: Optional(x.Rule, OfAccessRule), Enforced: x.Enforced,
	}
}

// Stranger is a caller that the access rules would reject.
type Stranger struct {
	Address  string    `json:"address"`
	Instance string    `json:"instance"`
	Identity string    `json:"identity" doc:"empty for a caller that has not proved who it is"`
	Action   string    `json:"action" doc:"the newest call that would be refused"`
	Needed   string    `json:"needed" doc:"the role that it takes"`
	At       time.Time `json:"at"`
	Node     string    `json:"node"`
}

// OfStranger returns the view of a caller.
func OfStranger(x client.Stranger) Stranger {
	return Stranger{x.Address, x.Instance, x.Identity, x.Action, x.Needed, x.At.UTC(), x.Node}
}

// LimitValues holds limits or the usage counted against them, in a request or response.
type LimitValues struct {
	Bytes    uint64 `json:"bytes" doc:"what the versions of the namespace may store"`
	Agents   uint64 `json:"agents" doc:"how many agents it may have"`
	Versions uint64 `json:"versions" doc:"how many versions they may have together"`
	Requests uint64 `json:"requests" doc:"calls that a node takes in a second"`
	Traffic  uint64 `json:"traffic" doc:"bytes that a node moves in a second"`
	Streams  uint64 `json:"streams" doc:"streams that a node keeps open"`
	Saves    uint64 `json:"saves" doc:"saves a second of each agent"`
}

// Limited is a namespace or an identity with its limits.
type Limited struct {
	Namespace string      `json:"namespace,omitempty"`
	Identity  string      `json:"identity,omitempty"`
	Limits    LimitValues `json:"limits" doc:"0 is no limit"`
	Used      LimitValues `json:"used" doc:"what the namespace has stored, where that is limited"`
	Counting  bool        `json:"counting" doc:"whether that is still being counted, and not limited yet"`
}

// OfLimited returns the view of a namespace or an identity.
func OfLimited(l client.Limited) Limited {
	return Limited{l.Namespace, l.Identity, LimitValues(l.Limits), LimitValues(l.Used), l.Counting}
}
