// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// appendAll sends a shared request, and returns "ok" or the error code of each part.
func (a *api) appendAll(body string, headers ...string) string {
	a.t.Helper()
	var out struct {
		Results []struct {
			Last    string
			Problem struct{ Code string }
		}
		Pause int `json:"pause_ms"`
	}
	a.call("POST", "/v1/stream-appends", body, headers...).want(a.t, 200, "").decode(a.t, &out)
	var codes []string
	for i, r := range out.Results {
		if isStored := r.Problem.Code == ""; isStored != (r.Last != "") || isStored && out.Pause == 0 {
			a.t.Errorf("part %d: got %+v and the pause %d", i, r, out.Pause)
		}
		codes = append(codes, cmp.Or(r.Problem.Code, "ok"))
	}
	return strings.Join(codes, " ")
}

// wantChunks fails the test unless the stream of an agent has n chunks.
func (a *api) wantChunks(name string, n int, headers ...string) {
	a.t.Helper()
	if got := a.call("GET", "/v1/streams/"+name+"?offset=-1", "", headers...).want(a.t, 200, ""); strings.Count(got.body, `"chunk"`) != n {
		a.t.Errorf("the stream of %s is %.200s, want %d chunks", name, got.body, n)
	}
}

// Claim: each append of a request has its own fence, limits, access rules and errors. A retry on
// either route appends nothing again.
func TestStreamAppends_AreIndependent(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, c, 0)
		var claim held
		a.call("PUT", "/v1/state/free", "1").want(t, 201, "")
		a.call("POST", "/v1/claims/owned?lease="+a.lease("60000"), "").want(t, 200, "").decode(t, &claim)
		first := appendBody("1, 2", "")
		body := part(`"agent":"free","fence":null`, first) +
			part(`"agent":"owned","fence":"`+claim.Fence+`"`, appendBody("3", "")) +
			part(`"agent":"owned"`, appendBody("4", "")) +
			part(`"agent":"missing"`, appendBody("5", "")) +
			part(`"agent":"//"`, appendBody("6", "")) +
			part(`"agent":"free"`, appendBody("NaN", "")) +
			part(`"agent":"free"`, "") +
			part(`"agent":"free"`, appendBody(`"`+strings.Repeat("x", 65<<10)+`"`, ""))
		for range 2 {
			if got, want := a.appendAll(body), "ok ok fenced not_found invalid invalid invalid too_large"; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		a.call("POST", "/v1/streams/free", first).want(t, 200, "")
		good := part(`"agent":"free"`, appendBody("7", ""))
		for _, bad := range []string{"", good + "{", good + part(`"agent":"free","fence":"x"`, first), strings.Repeat(good, 65)} {
			a.call("POST", "/v1/stream-appends", bad).want(t, 400, "invalid")
		}
		a.wantChunks("free", 2)
		a.wantChunks("owned", 1)

		token := func(body string) string {
			var out struct{ Token string }
			a.call("POST", "/v1/access/tokens", body).want(t, 201, "").decode(t, &out)
			return "Authorization: Bearer " + out.Token
		}
		admin, backend := token(`{"identity": "root", "admin": true}`), token(`{"identity": "backend"}`)
		a.call("PUT", "/v1/access/rules", `{"identity": "backend", "role": "write", "namespace": "default", "prefix": "free"}`).want(t, 204, "")
		a.call("PUT", "/v1/access/enforced", `{"enforced": true}`, admin).want(t, 204, "")
		denied := part(`"agent":"owned","fence":"`+claim.Fence+`"`, appendBody("8", ""))
		if got, want := a.appendAll(denied+good, backend), "permission_denied ok"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		a.wantChunks("free", 3, admin)
		a.wantChunks("owned", 1, admin)
	})
}

// Claim: a request cannot reorder the appends of one writer, which would lose the earlier one.
func TestStreamAppends_RejectASecondPartOfAWriter(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, c, 0)
		a.call("PUT", "/v1/state/a", "1").want(t, 201, "")
		a.call("PUT", "/v1/state/b", "1").want(t, 201, "")
		first := appendBody("1", "")
		second := strings.Replace(first, `"sequence": 1`, `"sequence": 2`, 1)
		body := part(`"agent":"a"`, first) + part(`"agent":"a"`, second) + part(`"agent":"b"`, first)
		if got, want := a.appendAll(body), "ok invalid ok"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		a.wantChunks("a", 1)
		a.call("POST", "/v1/streams/a", second).want(t, 200, "")
		a.wantChunks("a", 2)
	})
}

// Claim: the appends of a request share one log entry, at the leader and through a follower.
func TestStreamAppends_ShareAnEntry(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const streams, rounds = 20, 10
		c := simtest.StartCluster(t, 3, simtest.InMemory)
		leader, follower := serve(t, c, c.Leader()), serve(t, c, (c.Leader()+1)%3)
		for i := range streams {
			leader.call("PUT", fmt.Sprint("/v1/state/", i), "1").want(t, 201, "")
		}
		applied := func() uint64 {
			var status struct {
				Applied uint64 `json:"applied_index"`
			}
			leader.call("GET", "/v1/cluster", "").want(t, 200, "").decode(t, &status)
			return status.Applied
		}
		for _, a := range []*api{leader, follower} {
			before := applied()
			for range rounds {
				body := ""
				for i := range streams {
					body += part(fmt.Sprintf(`"agent":"%d"`, i), appendBody("1", ""))
				}
				a.appendAll(body)
			}
			if entries := applied() - before; entries < rounds || entries > rounds*3/2 { // the leader also writes entries of its own
				t.Errorf("%d requests made %d log entries", rounds, entries)
			}
		}
		leader.wantChunks("0", 2*rounds)
	})
}
