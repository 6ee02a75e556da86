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
	Prefix    string `json:"prefix" doc:"agent name prefix, in whole path segments; empty for the whole namespace"`
}

// OfAccessRule returns the JSON form of an access rule.
func OfAccessRule(r client.AccessRule) AccessRule {
	return AccessRule{r.Identity, r.Role, r.Namespace, r.Prefix}
}

// AccessToken is a token without its secret.
type AccessToken struct {
	ID        string    `json:"id"`
	Identity  string    `json:"identity"`
	CreatedAt time.Time `json:"created_at"`
	ExpiresAt time.Time `json:"expires_at,omitzero" doc:"omitted if the token never expires"`
}

// OfAccessToken returns the JSON form of an access token.
func OfAccessToken(t client.AccessToken) AccessToken {
	return AccessToken{t.ID, t.Identity, t.CreatedAt.UTC(), t.ExpiresAt.UTC()}
}

// Explanation reports whether a call is allowed, and by which rule.
type Explanation struct {
	Identity     string      `json:"identity"`
	Allowed      bool        `json:"allowed"`
	Needed       string      `json:"needed" enum:"none,read,write,operate,admin"`
	WholeCluster bool        `json:"whole_cluster" doc:"whether the role is required for the whole cluster"`
	Rule         *AccessRule `json:"rule,omitempty" doc:"the rule that allows the call"`
	Enforced     bool        `json:"enforced" doc:"if false, access control is disabled and all calls are allowed"`
}

// OfExplanation returns the JSON form of the explanation why a call is allowed or denied.
func OfExplanation(x client.AccessExplanation) Explanation {
	return Explanation{
		Identity: x.Identity, Allowed: x.Allowed, Needed: x.Needed, WholeCluster: x.WholeCluster, Rule: Optional(x.Rule, OfAccessRule), Enforced: x.Enforced,
	}
}

// Stranger describes a caller that would be rejected if the access rules were enforced.
type Stranger struct {
	Address  string    `json:"address"`
	Instance string    `json:"instance"`
	Identity string    `json:"identity" doc:"empty for an unauthenticated caller"`
	Action   string    `json:"action" doc:"the most recent call that would be rejected"`
	Needed   string    `json:"needed" doc:"the role that the call requires"`
	At       time.Time `json:"at"`
	Node     string    `json:"node"`
}

// OfStranger returns the JSON form of a caller that the access rules would reject.
func OfStranger(x client.Stranger) Stranger {
	return Stranger{x.Address, x.Instance, x.Identity, x.Action, x.Needed, x.At.UTC(), x.Node}
}

// LimitValues holds limits or the usage counted against them, in a request or response.
type LimitValues struct {
	Bytes    uint64 `json:"bytes" doc:"total stored size of the namespace's versions"`
	Agents   uint64 `json:"agents" doc:"number of agents in the namespace"`
	Versions uint64 `json:"versions" doc:"total number of versions in the namespace"`
	Requests uint64 `json:"requests" doc:"calls per second, per node"`
	Traffic  uint64 `json:"traffic" doc:"bytes per second, per node"`
	Streams  uint64 `json:"streams" doc:"open streams per node"`
	Saves    uint64 `json:"saves" doc:"saves per second, per agent"`
}

// Limited describes the limits and usage of a namespace or an identity.
type Limited struct {
	Namespace string      `json:"namespace,omitempty"`
	Identity  string      `json:"identity,omitempty"`
	Limits    LimitValues `json:"limits" doc:"0 means no limit"`
	Used      LimitValues `json:"used" doc:"the namespace's current usage, if it has storage limits"`
	Counting  bool        `json:"counting" doc:"whether usage is still being counted; storage limits are not enforced until the count is complete"`
}

// OfLimited returns the JSON form of the limits and usage of a namespace or an identity.
func OfLimited(l client.Limited) Limited {
	return Limited{l.Namespace, l.Identity, LimitValues(l.Limits), LimitValues(l.Used), l.Counting}
}
