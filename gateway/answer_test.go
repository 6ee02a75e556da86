// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"testing"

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
