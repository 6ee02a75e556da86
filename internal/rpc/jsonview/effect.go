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
	Key         string    `json:"key" doc:"by which the other side recognises a second call"`
	Description string    `json:"description"`
	Attempts    uint32    `json:"attempts"`
	Instance    string    `json:"instance" doc:"who began it last"`
	BegunAt     time.Time `json:"begun_at"`
	FinishedAt  time.Time `json:"finished_at,omitzero"`
	Version     uint64    `json:"version" doc:"the version with which its end was recorded, 0 for none"`
	Reason      string    `json:"reason" doc:"why it failed, or how somebody found out"`
	Resolved    bool      `json:"resolved" doc:"whether somebody found out later how it ended"`
	Inherited   bool      `json:"inherited" doc:"whether a fork has it of its source"`
	ResultGone  bool      `json:"result_gone,omitempty" doc:"whether it is done and the journal does not have its result"`
	ResultSize  int64     `json:"result_size"`
	InputSHA256 string    `json:"input_sha256,omitempty"`
	Epoch       uint64    `json:"epoch" doc:"the ownership under which it was begun, 0 for none"`
	Head        uint64    `json:"head" doc:"the agent's newest version when it was begun"`
	Revision    uint64    `json:"revision"`
	Result
}

// OfEffect returns the view of an effect, without its result.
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

// OfEffectWithResult returns the view of an effect, with its result if it has one.
func OfEffectWithResult(e hawser.Effect) Effect {
	view := OfEffect(e)
	if e.State == hawser.EffectDone && !e.ResultGone {
		view.Text, view.Bytes = textOr(e.Result)
	}
	return view
}

// Result is the return value of an effect, in a request or response.
type Result struct {
	Text  *string `json:"result,omitempty" doc:"what was recorded, if that is text"`
	Bytes []byte  `json:"result_base64,omitempty" doc:"what was recorded, if that is no text"`
}

// Data returns the bytes of the result.
func (r Result) Data() []byte { return bytesOf(r.Text, r.Bytes) }
