// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// Retention describes which versions are kept.
type Retention struct {
	Rules    Rules    `json:"rules" doc:"those that hold for the prefix"`
	Source   *Policy  `json:"source,omitempty" doc:"the policy that says so; missing for the default"`
	Policies []Policy `json:"policies" doc:"all of the namespace"`
}

// OfRetention returns the view of the retention of a prefix.
func OfRetention(r client.EffectiveRetention) Retention {
	return Retention{ofRules(r.Rules), Optional(r.Source, ofPolicy), All(r.Policies, ofPolicy)}
}

// Rules holds retention rules, in a request or response.
type Rules struct {
	KeepLast    uint64 `json:"keep_last" doc:"the newest versions"`
	KeepWithin  string `json:"keep_within" doc:"what is younger, such as 720h"`
	KeepHourly  uint64 `json:"keep_hourly" doc:"the newest version of so many hours"`
	KeepDaily   uint64 `json:"keep_daily"`
	KeepWeekly  uint64 `json:"keep_weekly"`
	ExpireAfter string `json:"expire_after,omitempty" doc:"delete agents that nobody has changed for so long, such as 720h"`
}

func ofRules(r hawser.Retention) Rules {
	view := Rules{KeepLast: r.KeepLast, KeepWithin: r.KeepWithin.String(), KeepHourly: r.KeepHourly, KeepDaily: r.KeepDaily, KeepWeekly: r.KeepWeekly}
	if r.ExpireAfter > 0 {
		view.ExpireAfter = r.ExpireAfter.String()
	}
	return view
}

// Policy holds the retention rules for a prefix.
type Policy struct {
	Namespace string `json:"namespace"`
	Prefix    string `json:"prefix"`
	Rules     Rules  `json:"rules"`
}

func ofPolicy(p hawser.Policy) Policy { return Policy{p.Namespace, p.Prefix, ofRules(p.Retention)} }

// Pruning counts the versions that a retention change removes.
type Pruning struct {
	Agents   uint64 `json:"agents" doc:"how many lose versions"`
	Versions uint64 `json:"versions"`
	Bytes    int64  `json:"bytes"`
	DryRun   bool   `json:"dry_run" doc:"whether nothing was changed"`
}

// OfPruning returns the view of a change, or of its dry run.
func OfPruning(p client.Pruning, dryRun bool) Pruning {
	return Pruning{p.Agents, p.Versions, p.Bytes, dryRun}
}
