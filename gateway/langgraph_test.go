// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a person can answer the single question of a LangGraph thread, and the rest of the state
// is preserved. Unsupported cases are rejected with advice. The adapters' own tests resume graphs
// with such answers.
func TestAnswers_Thread(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		const head = `{"format":1,"thread":"a<b","ns":"","id":"7","parent":"6","labels":{"step":"1"},"newest":"7","last":"7","parts":[["checkpoint","json",2],["history","x"]%s]}`
		save := func(name, parts, values string) {
			t.Helper()
			a.call("PUT", "/v1/state/"+name, fmt.Sprintf(head, parts)+"\n{}"+values,
				"Content-Type: application/vnd.langgraph.checkpoint", "Hawser-Label: hawser.asks=Go%20on%3F", "Hawser-Label: checkpoint=7").want(t, 201, "")
		}
		const (
			asks     = `,["write","a",-3,"__interrupt__","","json",9]`
			question = `[{"v":0}]`
			answer   = `{"version":<v1>,"answer":"y"}`
		)
		save("one", asks, question)
		save("python", `,["write","a",-3,"__interrupt__","","msgpack",2]`, "\x91\xc0")
		save("answered", `,["write","00000000-0000-0000-0000-000000000000",-4,"__resume__","","json",3]`+asks, `"x"`+question)
		save("half done", asks+`,["write","b",-3,"__interrupt__","","json",9],["write","b",0,"x","","json",1]`, question+question+"1")
		save("two", asks+`,["write","b",-3,"__interrupt__","","json",9]`, question+question)
		save("secret", `,["write","a",-3,"__interrupt__","","json+aes",[4,5]]`, question)
		save("strange", `,["write","a",-3,"__interrupt__","","pickle",9]`, question)
		save("damaged", `,["write","a",-3,"__interrupt__","","json",99]`, question)
		save("negative", `,["write","a",-3,"__interrupt__","","json",-1]`, question)
		a.call("PUT", "/v1/state/other", "{}", "Hawser-Label: hawser.asks=Well%3F").want(t, 201, "")
		a.call("PUT", "/v1/state/served", fmt.Sprintf(head, asks)+"\n{}"+question,
			"Content-Type: application/vnd.langgraph.checkpoint", "Hawser-Label: hawser.asks=Well%3F", "Hawser-Label: served=true").want(t, 201, "")
		for name, says := range map[string]string{"served": "LangGraph server", "two": "2 open questions", "secret": "encrypted", "strange": "serializer", "damaged": "truncated", "negative": "truncated", "other": "not a LangGraph thread"} {
			if got := a.call("POST", "/v1/answers/"+name, answer).want(t, 409, "refused"); !strings.Contains(got.body, says) {
				t.Errorf("%s: %s", name, got.body)
			}
		}
		a.call("POST", "/v1/answers/one", `{"version":<v2>,"answer":"y"}`).want(t, 404, "not_found")
		a.call("POST", "/v1/answers/one", `{"version":<v1>,"answer":null}`).want(t, 400, "invalid")
		for name, values := range map[string]string{"one": `"y"` + question, "python": "\"y\"\x91\xc0", "answered": `"y"` + question, "half%20done": `"y"` + question + question + "1"} {
			a.call("POST", "/v1/answers/"+name, answer).want(t, 204, "")
			a.call("POST", "/v1/answers/"+name, answer).want(t, 404, "not_found")
			got := a.call("GET", "/v1/state/"+name, "").want(t, 200, "")
			parts := `,["write","00000000-0000-0000-0000-000000000000",-4,"__resume__","","json",3],["write","a"`
			if before, after, _ := strings.Cut(got.body, "\n"); !strings.HasPrefix(before, strings.Split(fmt.Sprintf(head, parts), "]}")[0]) || after != "{}"+values {
				t.Errorf("%s is %s", name, got.body)
			}
			if l := got.Header.Get("Hawser-Label"); l != "answered=true, checkpoint=7" {
				t.Errorf("%s has the labels %q", name, l)
			}
		}
		var left waitingList
		a.call("GET", "/v1/waiting", "").want(t, 200, "").decode(t, &left)
		if len(left.Waiting) != 7 || left.Waiting[0].Text != "Go on?" {
			t.Errorf("there wait %v", left)
		}
	})
}
