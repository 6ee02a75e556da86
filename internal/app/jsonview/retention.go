// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// Retention describes which versions are kept.
type Retention struct {
	Rules    Rules    `json:"rules" doc:"the rules in effect for the prefix"`
	Source   *Policy  `json:"source,omitempty" doc:"the policy that defines the rules; omitted if the default applies"`
	Policies []Policy `json:"policies" doc:"all policies of the namespace"`

	PausedUntil time.Time `json:"paused_until,omitzero" doc:"when retention resumes after a restore; omitted if it is not paused"`
}

// OfRetention returns the JSON form of the retention rules that apply to a prefix.
func OfRetention(r client.EffectiveRetention) Retention {
	return Retention{ofRules(r.Rules), Optional(r.Source, ofPolicy), All(r.Policies, ofPolicy), r.PausedUntil}
}

// Rules holds retention rules, in a request or response.
type Rules struct {
	KeepLast    uint64 `json:"keep_last" doc:"number of newest versions to keep"`
	KeepWithin  string `json:"keep_within" doc:"keep versions younger than this duration, such as 720h"`
	KeepHourly  uint64 `json:"keep_hourly" doc:"number of hours for which to keep the newest version of each hour"`
	KeepDaily   uint64 `json:"keep_daily"`
	KeepWeekly  uint64 `json:"keep_weekly"`
	ExpireAfter string `json:"expire_after,omitempty" doc:"delete agents that have not changed for this duration, such as 720h"`

	ExpireFinishedAfter string `json:"expire_finished_after,omitempty" doc:"like expire_after, but only for finished agents, such as durable runs that are done or cancelled"`
}

func ofRules(r hawser.Retention) Rules {
	view := Rules{KeepLast: r.KeepLast, KeepWithin: r.KeepWithin.String(), KeepHourly: r.KeepHourly, KeepDaily: r.KeepDaily, KeepWeekly: r.KeepWeekly}
	if r.ExpireAfter > 0 {
		view.ExpireAfter = r.ExpireAfter.String()
	}
	if r.ExpireFinishedAfter > 0 {
		view.ExpireFinishedAfter = r.ExpireFinishedAfter.String()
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
	Agents   uint64 `json:"agents" doc:"number of agents that lose versions"`
	Versions uint64 `json:"versions"`
	Bytes    int64  `json:"bytes"`
	DryRun   bool   `json:"dry_run" doc:"whether this was a dry run that changed nothing"`

	PausedUntil time.Time `json:"paused_until,omitzero" doc:"when retention resumes after a restore; omitted if it is not paused"`
}

// OfPruning returns the JSON form of a retention change, or of its dry run.
func OfPruning(p client.Pruning, dryRun bool) Pruning {
	return Pruning{p.Agents, p.Versions, p.Bytes, dryRun, p.PausedUntil}
}

// Resumed is the result of resuming retention.
type Resumed struct {
	WasPaused bool `json:"was_paused" doc:"whether retention was paused before the request"`
}
