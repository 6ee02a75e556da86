// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	manual "github.com/hawserdb/hawser/internal/app/answer"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

type answerRequest struct {
	named
	Instance string `header:"Hawser-Instance" doc:"name of the calling process"`
	Reply    struct {
		Message  uint64          `json:"message,omitempty" doc:"the number of a question in the agent's inbox"`
		Question string          `json:"question,omitempty" doc:"the exact text of a durable run's question"`
		Version  uint64          `json:"version,omitempty" doc:"the version of the LangGraph thread that has the question"`
		Answer   json.RawMessage `json:"answer" schema:"required" doc:"a string or any other JSON value. A message gets a string as text, or as a JSON string if the question is JSON and the text is not"`
	} `body:"json"`
}

// answer records a person's answer to a question that an agent has asked.
func (s *Server) answer(ctx context.Context, in *answerRequest) (*nothing, error) {
	named := 0
	for _, isNamed := range []bool{in.Reply.Message != 0, in.Reply.Question != "", in.Reply.Version != 0} {
		if isNamed {
			named++
		}
	}
	switch {
	case len(in.Reply.Answer) == 0:
		return nil, invalid("answer", "is missing")
	case named != 1:
		return nil, invalid("question", "specify exactly one of question, message and version")
	case in.Reply.Version != 0 && string(in.Reply.Answer) == "null":
		return nil, invalid("answer", "must not be null, because LangGraph treats null as no answer")
	case in.Reply.Version != 0:
		return nil, answerThread(ctx, in.client, in.Name, in.Reply.Version, in.Reply.Answer)
	case in.Reply.Question != "":
		return nil, answerRun(ctx, in.client, in.Name, in.Reply.Question, in.Reply.Answer)
	}
	payload := []byte(in.Reply.Answer)
	if text, ok := decoded(payload).(string); ok {
		payload = []byte(text)
	}
	return nil, manual.Send(ctx, in.client, in.Name, in.Reply.Message, payload)
}

// answerRun records an answer in the state of a durable run, as hawserdb.durable does, and marks
// the run as open so that a worker resumes it.
func answerRun(ctx context.Context, c *client.Client, name, question string, answer json.RawMessage) error {
	own, err := c.Agent(name).Claim(ctx, client.NoWait())
	if err != nil {
		return err
	}
	defer func() { _ = own.Release(context.WithoutCancel(ctx)) }() // if the release fails, the claim expires with its lease
	cp, err := own.Restore(ctx, client.WithoutMessages())
	if err != nil {
		return err
	}
	refuse := func(code hawser.Code, format string, args ...any) error {
		return hawser.Errorf(code, "answer", name, format, args...)
	}
	var run map[string]json.RawMessage // preserves the bytes of all other fields
	var questions map[string]map[string]json.RawMessage
	if json.Unmarshal(cp.State, &run) != nil || run["steps"] == nil || json.Unmarshal(run["questions"], &questions) != nil {
		return refuse(hawser.CodeRefused, "the agent is not a durable run")
	}
	asked, is := questions[question]
	if _, answered := asked["answer"]; !is || answered {
		return refuse(hawser.CodeNotFound, "the run is not waiting for an answer to this question")
	}
	if choices := asked["choices"]; choices != nil && !isAllowedValue(answer, choices) {
		return refuse(hawser.CodeInvalid, "the answer must be one of %s", choices)
	}
	maps.DeleteFunc(asked, func(field string, _ json.RawMessage) bool { return field != "kind" && field != "missing" }) // the worker needs these with the answer
	questions[question] = map[string]json.RawMessage{"answer": answer}
	maps.Copy(questions[question], asked)
	if run["questions"], err = json.Marshal(questions); err != nil {
		return fmt.Errorf("answer: %w", err)
	}
	state, err := json.Marshal(run)
	if err != nil {
		return fmt.Errorf("answer: %w", err)
	}
	labels := map[string]string{}
	maps.Copy(labels, cp.Version.Labels)
	labels["run"] = "open"
	_, err = own.Save(ctx, state, client.Labels(labels), client.ContentType(cp.Version.ContentType), client.Schema(cp.Version.Schema))
	return err
}

// isAllowedValue reports whether a JSON value is in a JSON list. An empty list accepts every value.
func isAllowedValue(value, list json.RawMessage) bool {
	one, all := decoded(value), decoded(list)
	choices, _ := all.([]any)
	return len(choices) == 0 || slices.ContainsFunc(choices, func(choice any) bool { return reflect.DeepEqual(choice, one) })
}

// decoded parses JSON and keeps numbers as written. It returns nil for invalid JSON.
func decoded(text json.RawMessage) (value any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&value) != nil {
		return nil
	}
	return value
}

// scanTimeout limits how long one request scans for work that waits for a person. After the
// timeout, the request returns the items found so far.
const scanTimeout = time.Second

type waitingRequest struct {
	space
	paged
	reading
	Prefix string `query:"prefix" doc:"agent name prefix, in whole path segments"`
}

type waitingAnswer struct {
	Waiting  []jsonview.Waiting `json:"waiting" doc:"sorted by agent name"`
	Next     string             `json:"next" doc:"token for the next page; empty on the last page. Earlier pages may be short or empty"`
	LookedTo string             `json:"looked_to,omitempty" doc:"the last agent that was scanned, if another page follows"`
}

// waits lists the items that wait for a person.
func (s *Server) waits(ctx context.Context, in *waitingRequest) (*waitingAnswer, error) {
	answer, begun := &waitingAnswer{Next: in.Page}, time.Now()
	scanned := client.Looked(func(to string) bool {
		answer.LookedTo = to
		return time.Since(begun) < scanTimeout
	})
	var err error
	answer.Waiting, err = collect(in.client.Waiting(ctx, in.Prefix, append(in.listOptions(in.paged, &answer.Next), scanned)...), jsonview.OfWaiting)
	if answer.Next == "" {
		answer.LookedTo = ""
	}
	return answer, err
}
