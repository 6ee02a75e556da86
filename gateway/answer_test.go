// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: an answer to a message is marked as a person's. A string arrives as text, and any other value
// as JSON. The answer to a JSON question is always JSON.
func TestAnswers_Payload(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, cluster, 0)
		for i, tt := range []struct{ question, answer, want string }{
			{`Well?`, `"yes"`, `yes`},
			{`Well?`, `42`, `42`},
			{`Well?`, `null`, `null`},
			{`"Well?"`, `"yes"`, `"yes"`},
			{`"Well?"`, `""`, `""`},
			{`{"order":17}`, `"a < \"b\"\nc\r\n"`, `"a < \"b\"\nc"`},
			{`{"order":17}`, `"\"yes\""`, `"yes"`},
			{`{"order":17}`, `"42"`, `42`},
			{`{"order":17}`, `{"ok":true}`, `{"ok":true}`},
		} {
			answer, want := tt.answer, tt.want
			asker, person := fmt.Sprint("asker-", i), fmt.Sprint("person-", i)
			a.call("PUT", "/v1/state/"+asker, "{}").want(t, 201, "")
			a.call("PUT", "/v1/state/"+person, "{}").want(t, 201, "")
			a.call("POST", "/v1/messages/"+person, tt.question, "Hawser-Label: hawser.answer-to="+asker).want(t, 201, "")
			a.call("POST", "/v1/answers/"+person, `{"message":<m1>,"answer":`+answer+`}`).want(t, 204, "")
			cp, err := cluster.Client().Agent(asker).Restore(t.Context())
			if err != nil || len(cp.Messages) != 1 {
				t.Fatalf("%s: got %v and %v, want one message", answer, cp.Messages, err)
			}
			if got := string(cp.Messages[0].Payload); got != want {
				t.Errorf("got the payload %q, want %q", got, want)
			}
			if got := cp.Messages[0].Labels; got[hawser.LabelManualAnswer] != "true" {
				t.Errorf("got the labels %v, want %s", got, hawser.LabelManualAnswer)
			}
		}
	})
}

// Claim: a save sends and withdraws questions, and rejects malformed ones. A person's answer names its
// question, and fails after the withdrawal.
func TestAnswers_QuestionsOfASave(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, cluster, 0)
		const first, second = "0123456789abcdef0123456789abcdef", "fedcba9876543210fedcba9876543210"
		save := func(sends string, status int, code string) {
			t.Helper()
			a.call("POST", "/v1/save-all", part(`"agent":"asker","send":[`+sends+`]`, "{}")).want(t, status, code)
		}
		a.call("PUT", "/v1/state/boss", "{}").want(t, 201, "")
		save(`{"agent":"boss","question":"approval"}`, 400, "invalid")
		save(`{"agent":"asker","question":"`+first+`"}`, 400, "invalid")
		save(`{"agent":"boss","withdraw":"`+first+`","payload":"x"}`, 400, "invalid")
		save(`{"agent":"boss","question":"`+first+`","payload":"Pay?"},{"agent":"boss","question":"`+second+`"}`, 201, "")
		save(`{"agent":"boss","withdraw":"`+second+`"},{"agent":"nobody","withdraw":"`+first+`"}`, 201, "")
		a.call("POST", "/v1/answers/boss", `{"message":<m1>,"answer":"yes"}`).want(t, 204, "")
		a.call("POST", "/v1/answers/boss", `{"message":<m2>,"answer":"yes"}`).want(t, 409, "refused")
		cp, err := cluster.Client().Agent("asker").Restore(t.Context())
		if err != nil || len(cp.Messages) != 1 || !cp.Messages[0].Answers(first) {
			t.Errorf("got %+v and %v, want the first answer", cp.Messages, err)
		}
	})
}

// Claim: the response to a question has what is left of an earlier owner's timeout, until that is reported.
func TestSend_AskerTimeout(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, cluster, 0)
		a.call("PUT", "/v1/state/boss", "{}").want(t, 201, "")
		a.call("PUT", "/v1/state/asker", "{}").want(t, 201, "")
		const route, label = "/v1/messages/boss?session=0123456789abcdef0123456789abcdef&sequence=1", "Hawser-Label: hawser.answer-to=asker"
		for _, want := range []time.Duration{10 * time.Second, 4 * time.Second, 0, 10 * time.Second} {
			own, err := cluster.Client().Agent("asker").Claim(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			fence := fmt.Sprint("Asker-Fence: ", own.Fence().Token)
			var sent struct {
				Left *int64 `json:"timeout_ms"`
			}
			a.call("POST", route, "Pay?", label, fence, "Asker-Timeout: 10000").want(t, 201, "").decode(t, &sent)
			if sent.Left == nil || (time.Duration(*sent.Left)*time.Millisecond).Round(time.Second) != want {
				t.Fatalf("got %+v, want %v", sent, want)
			}
			if want == 0 {
				a.call("POST", route+"&check=true", "Pay?", label, fence, "Asker-Timed-Out: true").want(t, 201, "")
			}
			time.Sleep(6 * time.Second)
			if err := own.Release(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	})
}
