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
	Agent     string            `json:"agent" doc:"the recipient"`
	Number    uint64            `json:"number" doc:"the message's number in the inbox; a save consumes the message by this number"`
	ID        string            `json:"id,omitempty"`
	From      *Ref              `json:"from,omitempty" doc:"the version whose save sent the message"`
	Instance  string            `json:"instance" doc:"the process that sent the message"`
	Labels    map[string]string `json:"labels"`
	SentAt    time.Time         `json:"sent_at"`
	Revision  uint64            `json:"revision"`
	Size      int               `json:"size" doc:"payload size in bytes"`
	Payload
}

// OfMessage returns the JSON form of a message.
func OfMessage(m hawser.Message) Message {
	return Message{
		Namespace: m.Agent.Namespace, Agent: m.Agent.Name, Number: m.Number, ID: m.ID.String(), From: optionalRef(m.From), Instance: m.Instance,
		Labels: labelsOf(m.Labels), SentAt: m.SentAt.UTC(), Revision: uint64(m.Revision), Size: len(m.Payload), Payload: OfPayload(m.Payload),
	}
}

// Payload is the body of a message or transaction, in a request or response.
type Payload struct {
	Text  *string `json:"payload,omitempty" doc:"the payload, if it is text"`
	Bytes []byte  `json:"payload_base64,omitempty" doc:"the payload, if it is not text"`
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
	Kind      string    `json:"kind" enum:"question,message,effect,transaction,quarantine,crash,inbox"`
	Agent     string    `json:"agent"`
	ID        string    `json:"id,omitempty" doc:"id of the effect or transaction"`
	Number    uint64    `json:"number,omitempty" doc:"number of the message, or of the version that has the question"`
	Since     time.Time `json:"since"`
	Text      string    `json:"text,omitempty" doc:"one-line summary"`
	Key       string    `json:"key,omitempty" doc:"idempotency key by which the external system recognizes a repeated call"`
	Instance  string    `json:"instance,omitempty" doc:"the instance that began the effect or waits for the answer"`
	Attempt   uint32    `json:"attempt,omitempty" doc:"the effect's attempt whose outcome is unknown"`
	Namespace string    `json:"namespace"`
}

// OfWaiting returns the JSON form of an item that waits for a person.
func OfWaiting(w hawser.Waiting) Waiting {
	return Waiting{
		Kind: w.Kind.String(), Namespace: w.Agent.Namespace, Agent: w.Agent.Name, ID: w.ID, Number: w.Number, Since: w.Since.UTC(),
		Text: w.Text, Key: w.Key, Instance: w.Instance, Attempt: w.Attempt,
	}
}
