// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// lookTime is how long a request looks for what waits before it answers with what it has.
const lookTime = time.Second

type waitingRequest struct {
	space
	paged
	reading
	Prefix string `query:"prefix" doc:"the first segments of the agents' names"`
}

// waiting is something that waits for a person, as JSON.
type waiting struct {
	Kind     string    `json:"kind" enum:"question,message,effect,transaction,quarantine"`
	Agent    string    `json:"agent"`
	ID       string    `json:"id,omitempty" doc:"the effect or transaction"`
	Number   uint64    `json:"number,omitempty" doc:"the message, or the version that asks"`
	Since    time.Time `json:"since"`
	Text     string    `json:"text,omitempty" doc:"what it is, as far as a line can say that"`
	Key      string    `json:"key,omitempty" doc:"by which the other side of an effect recognises the call"`
	Instance string    `json:"instance,omitempty" doc:"who began the effect, or waits for the answer"`
}

type waitingAnswer struct {
	Waiting  []waiting `json:"waiting" doc:"by the names of the agents"`
	Next     string    `json:"next" doc:"the page to ask for next, empty after the last; a page before the last may be short or empty"`
	LookedTo string    `json:"looked_to,omitempty" doc:"the last agent that was looked at, if another page follows"`
}

// waits lists what waits for a person.
func (s *Server) waits(ctx context.Context, in *waitingRequest) (*waitingAnswer, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	answer, begun := &waitingAnswer{Next: in.Page}, time.Now()
	looked := client.Looked(func(to string) bool {
		answer.LookedTo = to
		return time.Since(begun) < lookTime
	})
	answer.Waiting, err = collect(c.Waiting(ctx, in.Prefix, append(in.listOptions(in.paged, &answer.Next), looked)...), viewWaiting)
	if answer.Next == "" {
		answer.LookedTo = ""
	}
	return answer, err
}

func viewWaiting(w hawser.Waiting) waiting {
	return waiting{
		Kind: w.Kind.String(), Agent: w.Agent.Name, ID: w.ID, Number: w.Number, Since: w.Since.UTC(), Text: w.Text, Key: w.Key, Instance: w.Instance,
	}
}
