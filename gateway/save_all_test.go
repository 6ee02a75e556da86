// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// deltaPart is like part, but sends the delta from base to state.
func deltaPart(line, base, state string) string {
	line += fmt.Sprintf(`,"delta":true,"sha256":"%x"`, sha256.Sum256([]byte(state)))
	return part(aged.Expand(line), string(delta.Encode([]byte(base), []byte(state))))
}

// Claim: a part that is a delta consumes and sends messages like a whole one. A retry at another node, in
// either form, executes nothing again.
func TestSaveAll_DeltaWithMessages(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3, simtest.InMemory)
		nodes := []*api{serve(t, c, 0), serve(t, c, 1), serve(t, c, 2)}
		state := strings.Repeat("a long history ", 1000)
		nodes[0].call("PUT", "/v1/state/x", state).want(t, 201, "")
		nodes[0].call("PUT", "/v1/state/y", "").want(t, 201, "")
		for i := 1; i <= 2; i++ {
			nodes[0].call("POST", "/v1/messages/x", "work").want(t, 201, "")
			next := state + fmt.Sprint("step ", i)
			line := fmt.Sprintf(`"agent":"x","if_match":<v%d>,"consume":[<m%d>],"send":[{"agent":"y","payload":"done"}]`, i, i)
			forms := []string{deltaPart(line, state, next), part(line, next)}
			for attempt, node := range nodes {
				key := fmt.Sprintf("Idempotency-Key: %032x", i)
				node.call("POST", "/v1/save-all", forms[(i+attempt)%2], key, fmt.Sprint("Hawser-Attempt: ", attempt+1)).want(t, 201, "")
			}
			if got := nodes[1].call("GET", "/v1/state/x", "").want(t, 200, "").body; got != next {
				t.Errorf("step %d stored %d other bytes", i, len(got))
			}
			if got := strings.Count(nodes[1].call("GET", "/v1/messages/y", "").body, `"done"`); got != i {
				t.Errorf("%d messages arrived, want %d", got, i)
			}
			state = next
		}
	})
}

// Claim: deltas and whole states mix in one request. One unusable part saves nothing, and the error asks for
// whole states only if they can help.
func TestSaveAll_RefusesUnusableDeltas(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		base := strings.Repeat("a long history ", 1000)
		a.call("PUT", "/v1/state/x", base).want(t, 201, "")
		first := part(`"agent":"y","if_match":0`, "whole")
		line := aged.Expand(`"agent":"x","if_match":<v1>`)
		change := string(delta.Encode([]byte(base), []byte(base+"!")))
		otherHash := fmt.Sprintf(`,"sha256":"%x"`, sha256.Sum256(nil))
		for _, bad := range []string{
			deltaPart(`"agent":"x","if_match":<v7>`, base, base+"!"),
			deltaPart(line, base+"?", base+"?!"),
			part(line+`,"delta":true`+otherHash, change),
		} {
			a.call("POST", "/v1/save-all", first+bad).want(t, 409, "keyframe_needed")
		}
		for _, bad := range []string{
			deltaPart(`"agent":"x"`, base, base+"!"),
			deltaPart(`"agent":"x","if_match":0`, base, base+"!"),
			part(line+`,"delta":true`, change),
			part(line+`,"delta":true,"sha256":"abc"`, change),
			part(line+`,"delta":true`+otherHash, "no delta"),
			part(line+otherHash, "whole"),
		} {
			a.call("POST", "/v1/save-all", first+bad).want(t, 400, "invalid")
		}
		a.call("POST", "/v1/save-all", first+deltaPart(line, base, base+"!")).want(t, 201, "")
		if got := a.call("GET", "/v1/state/x", "").want(t, 200, "").body; got != base+"!" {
			t.Errorf("the delta stored %d other bytes", len(got))
		}
	})
}

// Claim: a delta counts as one request toward a limit, like a whole state. Only the node's own HTTP API can
// mark a call as counted.
func TestSaveAll_DeltaIsOneRequest(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, c, 0)
		base := strings.Repeat("a long history ", 1000)
		a.call("PUT", "/v1/state/x", base).want(t, 201, "")
		for _, name := range []string{"y", "first", "second"} {
			a.call("PUT", "/v1/state/"+name, base).want(t, 201, "")
		}
		if err := c.Client().Cluster().LimitNamespace(t.Context(), hawser.DefaultNamespace, hawser.Limits{Requests: 1}); err != nil {
			t.Fatal(err)
		}
		saves := map[string]func(){
			"save-all": func() {
				a.call("POST", "/v1/save-all", deltaPart(`"agent":"x","if_match":<v1>`, base, base+"!")).want(t, 201, "")
			},
			"save-all with two parts": func() {
				body := deltaPart(`"agent":"first","if_match":<v1>`, base, base+"!") + deltaPart(`"agent":"second","if_match":<v1>`, base, base+"!")
				a.call("POST", "/v1/save-all", body).want(t, 201, "")
			},
			"PUT": func() {
				sum := sha256.Sum256([]byte(base + "!"))
				digest := "Repr-Digest: sha-256=:" + base64.StdEncoding.EncodeToString(sum[:]) + ":"
				change := string(delta.Encode([]byte(base), []byte(base+"!")))
				a.call("PUT", "/v1/state/y", change, "Content-Type: application/vnd.hawser.delta", `If-Match: "<v1>"`, digest).want(t, 201, "")
			},
		}
		for route, save := range saves {
			time.Sleep(time.Minute)
			began := time.Now()
			save()
			if took := time.Since(began); took > time.Second/2 {
				t.Errorf("%s: the save has waited for the limit, for %v of virtual time", route, took)
			}
			if _, err := c.Client().Agent("x").Restore(wire.AlreadyCounted(t.Context())); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took < time.Second {
				t.Errorf("%s: two requests have passed in %v of virtual time", route, took)
			}
		}
	})
}

// Claim: a save waits for a full inbox, unless its header forbids that. The refusal names the recipient.
func TestSaveAll_FullInbox(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, c, 0)
		a.call("PUT", "/v1/state/hub", "").want(t, 201, "")
		sends := slices.Repeat([]client.SaveOption{client.Emit("hub", nil)}, hawser.MaxEmitted)
		filler := c.Client().Agent("filler")
		for range hawser.MaxInbox / hawser.MaxEmitted {
			if _, err := filler.Save(t.Context(), nil, sends...); err != nil {
				t.Fatal(err)
			}
		}
		body := part(`"agent":"x","send":[{"agent":"hub"}]`, "{}")
		for header, wantsWait := range map[string]bool{"Inbox-Wait: false": false, "Hawser-Instance: plain": true} {
			var problem struct {
				Agent  string
				Reason string `json:"reason_code"`
			}
			began := time.Now()
			a.call("POST", "/v1/save-all", body, header).want(t, 429, "overloaded").decode(t, &problem)
			if took := time.Since(began); (took > time.Second) != wantsWait {
				t.Errorf("%s: refused after %v of virtual time", header, took)
			}
			if problem.Agent != "hub" || problem.Reason != "inbox_full" {
				t.Errorf("%s: the problem is %+v, want the reason inbox_full and the agent hub", header, problem)
			}
		}
	})
}
