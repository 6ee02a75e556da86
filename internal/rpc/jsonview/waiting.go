// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"time"

	"github.com/hawserdb/hawser"
)

// Waiting is an item that needs action from a person.
type Waiting struct {
	Kind      string    `json:"kind" enum:"question,message,effect,transaction,quarantine"`
	Agent     string    `json:"agent"`
	ID        string    `json:"id,omitempty" doc:"the effect or transaction"`
	Number    uint64    `json:"number,omitempty" doc:"the message, or the version that asks"`
	Since     time.Time `json:"since"`
	Text      string    `json:"text,omitempty" doc:"what it is, as far as a line can say that"`
	Key       string    `json:"key,omitempty" doc:"by which the other side of an effect recognises the call"`
	Instance  string    `json:"instance,omitempty" doc:"who began the effect, or waits for the answer"`
	Namespace string    `json:"namespace"`
}

// OfWaiting returns the view of a waiting item.
func OfWaiting(w hawser.Waiting) Waiting {
	return Waiting{
		Kind: w.Kind.String(), Namespace: w.Agent.Namespace, Agent: w.Agent.Name, ID: w.ID, Number: w.Number, Since: w.Since.UTC(),
		Text: w.Text, Key: w.Key, Instance: w.Instance,
	}
}
