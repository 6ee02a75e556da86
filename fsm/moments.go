// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
)

// factsOf returns the facts that a command adds to the cluster history, such as lost claims,
// takeovers and fenced writes. A save by the owner adds none.
func factsOf(c Command, res *Result) (facts []audit.Fact) {
	if res.Err != nil {
		return refusedWrite(c, res.Err)
	}
	if _, ok := c.(*history.ImportEnd); ok {
		return []audit.Fact{{Kind: hawser.MomentArchiveRestored}}
	}
	for i := range res.Events {
		e := &res.Events[i]
		if int(e.Kind) >= len(factConverters) || factConverters[e.Kind] == nil {
			continue
		}
		fact := factConverters[e.Kind](e, res)
		last := len(facts) - 1
		switch {
		case fact.Kind == 0:
		case fact.Kind == hawser.MomentTakenOver && last >= 0 && facts[last].Kind == hawser.MomentClaimLost && facts[last].Agent == e.Name:
			facts[last].Other = fact.Instance // a waiting instance took over the lost claim immediately, so record it as the new owner
		default:
			fact.Agent = e.Name
			facts = append(facts, fact)
		}
	}
	return facts
}

// factConverters converts an event to a fact, by event kind. A zero Fact means that the event is not
// recorded.
var factConverters = [...]func(e *hawser.Event, res *Result) audit.Fact{
	hawser.EventClaimEnded: func(e *hawser.Event, res *Result) audit.Fact {
		if e.Reason == claim.ReasonReleased || e.Reason == claim.ReasonDeleted {
			return audit.Fact{}
		}
		fact := audit.Fact{Kind: hawser.MomentClaimLost, Instance: e.Instance, Reason: e.Reason}
		if res.Silent > 0 {
			fact.Since = max(res.Time.UnixNano()-int64(res.Silent), 0)
		}
		return fact
	},
	hawser.EventClaimGranted: func(e *hawser.Event, _ *Result) audit.Fact {
		return audit.Fact{Kind: hawser.MomentTakenOver, Instance: e.Instance}
	},
	hawser.EventHealthChanged: func(e *hawser.Event, _ *Result) audit.Fact {
		fact := audit.Fact{Kind: hawser.MomentHealthy, Instance: e.Instance, Reason: e.Reason}
		if hawser.HealthState(e.Number) == hawser.HealthUnhealthy {
			fact.Kind = hawser.MomentUnhealthy
		}
		return fact
	},
	hawser.EventRuntimeRecovery: func(e *hawser.Event, _ *Result) audit.Fact {
		return audit.Fact{Kind: hawser.MomentDecision, Instance: e.Instance, Reason: e.Reason}
	},
	hawser.EventRuntimeStateBad: func(e *hawser.Event, _ *Result) audit.Fact {
		return audit.Fact{Kind: hawser.MomentStateBad, Instance: e.Instance, Number: e.Number, Reason: e.Reason}
	},
	hawser.EventVersionBad: func(e *hawser.Event, _ *Result) audit.Fact {
		return audit.Fact{Kind: hawser.MomentStateBad, Number: e.Number}
	},
}

// refusedWrite returns a fact if err shows that a fence rejected a write to an agent.
func refusedWrite(c Command, err error) []audit.Fact {
	fenced, ok := errors.AsType[*hawser.FencedError](err)
	if !ok {
		return nil
	}
	t := TraitsOf(c)
	if t.Write == "" {
		return nil
	}
	return []audit.Fact{{Kind: hawser.MomentWriteRefused, Agent: fenced.Agent, Instance: t.Instance, Other: fenced.Owner, Name: t.Write}}
}
