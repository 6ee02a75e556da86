// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// part returns one entry of a multi-state body: a JSON line with the given fields and the state's
// size, followed by the state.
func part(line, state string) string {
	return fmt.Sprintf("{%s,\"size\":%d}\n%s", line, len(state), state)
}

// Claim: one request saves several agents atomically, together with the messages that the saves
// consume and send and the effects that they finish. A retry of the request saves nothing again.
// One response returns many states, byte for byte.
func TestParts(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		const key = "Idempotency-Key: 000102030405060708090a0b0c0d0e0f"
		both := part(`"agent":"x","if_match":0,"labels":{"n":"1"}`, "one\n{}\xff") + part(`"agent":"y","if_match":0`, "")
		for attempt := 1; attempt <= 2; attempt++ {
			var saved struct{ Versions []version }
			a.call("POST", "/v1/save-all", both, key, fmt.Sprint("Hawser-Attempt: ", attempt)).want(t, 201, "").decode(t, &saved)
			if len(saved.Versions) != 2 || saved.Versions[0].Version != aged.Version(1) || saved.Versions[1].Agent != "y" || saved.Versions[0].Labels["n"] != "1" {
				t.Errorf("attempt %d saved %+v", attempt, saved)
			}
		}
		a.call("POST", "/v1/save-all", part(`"agent":"x"`, "2")+part(`"agent":"y","if_match":<v7>`, "2")).want(t, 412, "conflict")
		a.call("POST", "/v1/messages/x", "work").want(t, 201, "")
		a.call("POST", "/v1/effects/x?id=pay", "").want(t, 200, "")
		step := part(`"agent":"x","if_match":<v1>,"consume":[<m1>],"send":[{"agent":"y","payload":"done"}],"effects":[{"id":"pay","result":"receipt"}]`, "two")
		a.call("POST", "/v1/save-all", step).want(t, 201, "")
		a.call("POST", "/v1/save-all", strings.Replace(step, `"if_match":<v1>`, `"if_match":<v2>`, 1)).want(t, 409, "message_gone")
		for path, want := range map[string]string{"/v1/messages/x": `"messages":[]`, "/v1/messages/y": `"payload":"done"`} {
			if got := a.call("GET", path, "").want(t, 200, ""); !strings.Contains(got.body, want) {
				t.Errorf("%s: %s", path, got.body)
			}
		}
		if got := a.call("POST", "/v1/effects/x?id=pay", "").want(t, 200, ""); !strings.Contains(got.body, `"result":"receipt"`) {
			t.Errorf("the effect: %s", got.body)
		}
		for _, bad := range []string{"", "{", `{"agent":"x","size":3}` + "\nab", `{"agent":"x","size":-1}` + "\nab", `{"agent":"x","sise":2}` + "\nab"} {
			a.call("POST", "/v1/save-all", bad).want(t, 400, "invalid")
		}

		got := a.call("POST", "/v1/states", `{"get":[{"agent":"x","version":<v1>},{"agent":"nobody"},{"agent":"y"},{"agent":"x"}]}`).want(t, 200, "")
		all := ""
		for _, r := range restored(t, got.body) {
			all += fmt.Sprintf("%s@%d %q %s, ", r.Agent, r.Version, r.body, r.Problem.Code)
		}
		if want := aged.Expand(`x@<v1> "one\n{}\xff" , nobody@0 "" not_found, y@<v1> "" , x@<v2> "two" , `); all != want {
			t.Errorf("restored %s\nwant     %s", all, want)
		}
	})
}

// restoredState is one part of a response with several states.
type restoredState struct {
	Agent                string
	Version, Size, Delta int
	Problem              struct{ Code string }
	body                 string
}

func restored(t *testing.T, answer string) (all []restoredState) {
	t.Helper()
	for answer != "" {
		line, after, _ := strings.Cut(answer, "\n")
		var r restoredState
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		size := cmp.Or(r.Delta, r.Size)
		r.body, answer = after[:size], after[size:]
		all = append(all, r)
	}
	return all
}

// Claim: if a request for many states accepts deltas, an agent's first state is sent whole, and
// each later version as one delta from the previously sent version. A version older than the
// previous one, or a state that differs too much, is sent whole.
func TestStates_Deltas(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		first := ""
		for i := range 500 {
			first += fmt.Sprint(i*i, " ")
		}
		states := []string{first, first + "four", first + "four five", strings.Repeat("something else ", 100)}
		for _, agent := range []string{"x", "y"} {
			for _, state := range states {
				a.call("PUT", "/v1/state/"+agent, state).want(t, 201, "")
			}
		}
		ask := `{"deltas":true,"get":[{"agent":"x","version":<v1>},{"agent":"x","version":<v3>},{"agent":"x","version":<v2>},{"agent":"y","version":<v2>},{"agent":"y","version":<v9>},{"agent":"y","version":<v3>},{"agent":"y"}]}`
		last, whole := "", ""
		for _, r := range restored(t, a.call("POST", "/v1/states", ask).want(t, 200, "").body) {
			if r.Problem.Code != "" {
				continue
			}
			state := r.body
			if r.Delta == 0 {
				whole += fmt.Sprintf("%s@%d ", r.Agent, r.Version)
			} else {
				made, err := delta.Apply([]byte(last), []byte(r.body), 1<<20)
				if err != nil {
					t.Fatal(err)
				}
				state = string(made)
			}
			if state != states[uint64(r.Version)-aged.Version(1)] {
				t.Errorf("version %d of %s is %q", r.Version, r.Agent, state)
			}
			last = state
		}
		if whole != aged.Expand("x@<v1> x@<v2> y@<v2> y@<v4> ") {
			t.Errorf("sent whole: %s", whole)
		}
	})
}
