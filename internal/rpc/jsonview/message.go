// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"time"

	"github.com/hawserdb/hawser"
)

// Message is a message in an inbox.
type Message struct {
	Namespace string            `json:"namespace"`
	Agent     string            `json:"agent" doc:"the agent that gets it"`
	Number    uint64            `json:"number" doc:"its place in the inbox; a save consumes it by this"`
	ID        string            `json:"id,omitempty"`
	From      *Ref              `json:"from,omitempty" doc:"the version that was saved with it"`
	Instance  string            `json:"instance" doc:"the process that sent it"`
	Labels    map[string]string `json:"labels"`
	SentAt    time.Time         `json:"sent_at"`
	Revision  uint64            `json:"revision"`
	Size      int               `json:"size" doc:"of the payload"`
	Payload
}

// OfMessage returns the view of a message.
func OfMessage(m hawser.Message) Message {
	return Message{
		Namespace: m.Agent.Namespace, Agent: m.Agent.Name, Number: m.Number, ID: m.ID.String(), From: optionalRef(m.From), Instance: m.Instance,
		Labels: labelsOf(m.Labels), SentAt: m.SentAt.UTC(), Revision: uint64(m.Revision), Size: len(m.Payload), Payload: OfPayload(m.Payload),
	}
}

// Payload is the body of a message or transaction, in a request or response.
type Payload struct {
	Text  *string `json:"payload,omitempty" doc:"what it says, if that is text"`
	Bytes []byte  `json:"payload_base64,omitempty" doc:"what it says, if that is no text"`
}

// OfPayload returns b as text if it is UTF-8, and otherwise as bytes.
func OfPayload(b []byte) (p Payload) {
	p.Text, p.Bytes = textOr(b)
	return p
}

// Data returns the bytes of the payload.
func (p Payload) Data() []byte { return bytesOf(p.Text, p.Bytes) }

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
