// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"time"

	"github.com/hawserdb/hawser"
)

// Effect is a call that must not happen twice.
type Effect struct {
	Namespace   string    `json:"namespace"`
	Agent       string    `json:"agent"`
	ID          string    `json:"id"`
	State       string    `json:"state" enum:"open,done,failed,retry"`
	Policy      string    `json:"policy" enum:"ask,retry,skip"`
	Key         string    `json:"key" doc:"idempotency key by which the external system recognizes a repeated call"`
	Description string    `json:"description"`
	Attempts    uint32    `json:"attempts"`
	Instance    string    `json:"instance" doc:"the instance that last began the effect"`
	BegunAt     time.Time `json:"begun_at"`
	FinishedAt  time.Time `json:"finished_at,omitzero"`
	Version     uint64    `json:"version" doc:"the version with which the outcome was recorded, or 0 for none"`
	Reason      string    `json:"reason" doc:"why the effect failed, or how its outcome was determined"`
	Resolved    bool      `json:"resolved" doc:"whether the outcome was recorded later, by resolving the effect"`
	Inherited   bool      `json:"inherited" doc:"whether a fork inherited the effect from its source"`
	ResultGone  bool      `json:"result_gone,omitempty" doc:"whether the effect is done but its result is not in the journal"`
	ResultSize  int64     `json:"result_size"`
	InputSHA256 string    `json:"input_sha256,omitempty"`
	Epoch       uint64    `json:"epoch" doc:"the ownership epoch in which the effect began, or 0 for none"`
	Head        uint64    `json:"head" doc:"the agent's newest version when the effect began"`
	Revision    uint64    `json:"revision"`
	Result
}

// OfEffect returns the JSON form of an effect, without its result.
func OfEffect(e hawser.Effect) Effect {
	view := Effect{
		Namespace: e.Agent.Namespace, Agent: e.Agent.Name, ID: e.ID, State: e.State.String(), Policy: e.Policy.String(), Key: e.Key,
		Description: e.Description, Attempts: e.Attempts, Instance: e.Instance, BegunAt: e.BegunAt.UTC(), FinishedAt: e.FinishedAt.UTC(),
		Version: e.Version, Reason: e.Reason, Resolved: e.Resolved, Inherited: e.Inherited, ResultGone: e.ResultGone, ResultSize: e.ResultSize,
		Epoch: e.Epoch, Head: e.Head, Revision: uint64(e.Revision),
	}
	if e.Input != (hawser.Hash{}) {
		view.InputSHA256 = e.Input.String()
	}
	return view
}

// OfEffectWithResult returns the JSON form of an effect, with its result if it has one.
func OfEffectWithResult(e hawser.Effect) Effect {
	view := OfEffect(e)
	if e.State == hawser.EffectDone && !e.ResultGone {
		view.Text, view.Bytes = textOr(e.Result)
	}
	return view
}

// Result is the return value of an effect, in a request or response.
type Result struct {
	Text  *string `json:"result,omitempty" doc:"the recorded result, if it is text"`
	Bytes []byte  `json:"result_base64,omitempty" doc:"the recorded result, if it is not text"`
}

// Data returns the bytes of the result.
func (r Result) Data() []byte { return bytesOf(r.Text, r.Bytes) }
