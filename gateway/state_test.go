// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

type version struct {
	Agent      string
	Version    uint64
	Size       int64
	StoredSize int64 `json:"stored_size"`
	Labels     map[string]string
	Instance   string
	Schema     string
}

func digestOf(state string) string {
	sum := sha256.Sum256([]byte(state))
	return "sha-256=:" + base64.StdEncoding.EncodeToString(sum[:]) + ":"
}

// Claim: a new agent cannot have a name that ends with a space or a line break. An existing agent
// with such a name is distinct from the agent without the whitespace. A save never reaches an agent
// that the path does not name.
func TestState_WhitespaceAtTheEndOfNames(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		a.call("PUT", "/v1/state/writer", "short").want(t, 201, "")
		a.call("PUT", "/v1/state/writer%20", "long").want(t, 400, "invalid")
		a.call("PUT", "/v1/state/writer%20", "old", "Hawser-Label: hawser.archive=a", "If-None-Match: *").want(t, 201, "")
		a.call("PUT", "/v1/state/writer%20", "long", "If-Match: <v1>").want(t, 201, "")
		a.call("PUT", "/v1/state/writer%0A", "long").want(t, 400, "invalid")
		if got := a.call("GET", "/v1/state/writer", "").want(t, 200, ""); got.body != "short" {
			t.Errorf("writer has %q", got.body)
		}
	})
}

// Claim: a state and its metadata round-trip under a name with slashes, spaces and non-Latin
// characters.
func TestState_RoundTrip(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		const path, state = "/v1/state/crew/r%C3%A4t%20%3F/x", "{\"step\":1}\x00\xff"
		saved := a.call("PUT", path, state, "Content-Type: application/json", "Repr-Digest: "+digestOf(state), "Hawser-Schema: s1",
			"Hawser-Instance: pod-1", "Hawser-Label: step=1", "Hawser-Label: who=a%2Cb%3D%C3%A4, empty=").want(t, 201, "")
		var v version
		saved.decode(t, &v)
		if v.Agent != "crew/rät ?/x" || v.Version != aged.Version(1) || v.Size != int64(len(state)) || v.Instance != "pod-1" || v.Schema != "s1" ||
			fmt.Sprint(v.Labels) != fmt.Sprint(map[string]string{"step": "1", "who": "a,b=ä", "empty": ""}) {
			t.Errorf("saved %+v", v)
		}
		for _, method := range []string{"GET", "HEAD"} {
			got := a.call(method, path, "").want(t, 200, "")
			for name, want := range map[string]string{
				"ETag": aged.Expand(`"<v1>"`), "Repr-Digest": digestOf(state), "Content-Type": "application/json", "Hawser-Schema": "s1", "Hawser-Instance": "pod-1",
				"Hawser-Label": "empty=, step=1, who=a%2Cb%3D%C3%A4", "Hawser-Seen": saved.Header.Get("Hawser-Seen"), "Content-Length": fmt.Sprint(len(state)),
			} {
				if got.Header.Get(name) != want || want == "" {
					t.Errorf("%s: %s is %q, want %q", method, name, got.Header.Get(name), want)
				}
			}
			if method == "GET" && got.body != state {
				t.Errorf("restored %q", got.body)
			}
		}
		a.call("GET", path, "", `If-None-Match: "<v1>"`).want(t, http.StatusNotModified, "")
		a.call("PUT", path, "", `If-Match: "<v1>"`).want(t, 201, "") // an empty state is valid
		if got := a.call("GET", path, "", `If-None-Match: "<v1>"`).want(t, 200, ""); got.body != "" {
			t.Errorf("restored %q, want nothing", got.body)
		}
		if got := a.call("GET", path+"?version=<v1>", "").want(t, 200, ""); got.body != state {
			t.Errorf("version 1 is %q", got.body)
		}
		if got := a.call("GET", path+"?label=who=a,b%3D%C3%A4", "").want(t, 200, ""); got.body != state {
			t.Errorf("the version with the label is %q", got.body)
		}
		a.call("GET", path+"?label=who=other", "").want(t, 404, "not_found")
		a.call("DELETE", path, "", `If-Match: "<v1>"`).want(t, 412, "conflict")
		a.call("DELETE", path, "", `If-Match: "<v2>"`).want(t, 204, "")
		a.call("GET", path, "").want(t, 404, "not_found")
		if got := a.call("HEAD", path, "").want(t, 404, ""); got.Header.Get("Hawser-Error") != "not_found; retry=never" {
			t.Errorf("HEAD says %q", got.Header.Get("Hawser-Error"))
		}
	})
}

// Claim: preconditions are enforced, all attempts with one key create one version, and
// contradictory or misspelled requests are rejected before any change.
func TestSave_Conditions(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, c, 0)
		const key = "Idempotency-Key: 000102030405060708090a0b0c0d0e0f"
		a.call("PUT", "/v1/state/x", "one", "If-None-Match: *", key).want(t, 201, "")
		a.call("PUT", "/v1/state/x", "one", "If-None-Match: *", key).want(t, 201, "")
		a.call("PUT", "/v1/state/x", "other", "If-None-Match: *", key).want(t, 400, "request_mismatch")
		refused := a.call("PUT", "/v1/state/x", "two", "If-None-Match: *").want(t, 412, "conflict")
		if !strings.Contains(refused.body, aged.Expand(`"head":<v1>`)) {
			t.Errorf("the conflict does not name the head: %s", refused.body)
		}
		second := a.call("PUT", "/v1/state/x", "two", "If-Match: <v1>").want(t, 201, "")
		seen := "Hawser-Seen: " + second.Header.Get("Hawser-Seen")
		const key2 = "Idempotency-Key: 100102030405060708090a0b0c0d0e0f"
		for attempt := 1; attempt <= 3; attempt++ {
			got := a.call("PUT", "/v1/state/x", "three", key2, seen, fmt.Sprintf("Hawser-Attempt: %d", attempt)).want(t, 201, "")
			if got.Header.Get("ETag") != aged.Expand(`"<v3>"`) {
				t.Errorf("attempt %d made version %s", attempt, got.Header.Get("ETag"))
			}
		}
		for _, headers := range [][]string{
			{key}, // an idempotency key without a precondition is rejected, because another node could not recognize the retry
			{"Idempotency-Key: 12", "If-Match: <v3>"},
			{"If-Match: three"},
			{"If-Match: "},
			{"Hawser-Fense: 1"},
			{"Hawser-Fence: -1"},
			{"Hawser-Label: nothing"},
			{"Repr-Digest: " + digestOf("another")},
			{"Content-Encoding: gzip"},
		} {
			a.call("PUT", "/v1/state/x", "four", headers...).want(t, 400, "invalid")
		}
		a.call("PUT", "/v1/state/x?if_match=<v3>", "four").want(t, 400, "invalid")
		a.call("PUT", "/v1/state/x/../y", "four").want(t, 400, "invalid")
		a.call("PUT", "/v1/state/x//y", "four").want(t, 400, "invalid")
		a.call("PUT", "/v1/state/", "four").want(t, 400, "invalid")
		a.call("GET", "/v1/stat/x", "").want(t, 501, "unimplemented")
		if got := a.call("POST", "/v1/state/x", "").want(t, 501, "unimplemented"); got.Header.Get("Allow") == "" {
			t.Error("the refusal of a method does not name the others")
		}
		if v, err := c.Client().Agent("x").Show(t.Context()); err != nil || v.Head != aged.Version(3) {
			t.Errorf("head %d, %v", v.Head, err)
		}
	})
}

// Claim: paginated lists omit no item, and versions can be found by their labels.
func TestLists(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		for i := range 7 {
			a.call("PUT", "/v1/state/many", fmt.Sprint(i), fmt.Sprintf("Hawser-Label: even=%t", i%2 == 0)).want(t, 201, "")
			a.call("PUT", fmt.Sprintf("/v1/state/crew/%d?namespace=other", i), "x").want(t, 201, "")
		}
		list := func(path string) (all []string) {
			for next := ""; ; {
				var page struct {
					Agents, Versions []struct {
						Agent   string
						Version any
					}
					Next string
				}
				a.call("GET", path+"&limit=3&page="+next, "").want(t, 200, "").decode(t, &page)
				for _, x := range page.Agents {
					all = append(all, x.Agent)
				}
				for _, x := range page.Versions {
					all = append(all, fmt.Sprint(x.Version))
				}
				if next = page.Next; next == "" {
					return all
				}
			}
		}
		for path, want := range map[string]string{
			"/v1/versions/many?":                  aged.Expand("[<v7> <v6> <v5> <v4> <v3> <v2> <v1>]"),
			"/v1/versions/many?label=even=true":   aged.Expand("[<v7> <v5> <v3> <v1>]"),
			"/v1/versions/many?label=even=never":  "[]",
			"/v1/agents?":                         "[many]",
			"/v1/agents?namespace=other":          "[crew/0 crew/1 crew/2 crew/3 crew/4 crew/5 crew/6]",
			"/v1/agents?namespace=other&prefix=x": "[]",
		} {
			if got := fmt.Sprint(list(path)); got != want {
				t.Errorf("%s: %s, want %s", path, got, want)
			}
		}
		var shown struct {
			Head    uint64
			Version version
		}
		if a.call("GET", "/v1/agents/many", "").want(t, 200, "").decode(t, &shown); shown.Head != aged.Version(7) || shown.Version.Version != aged.Version(7) {
			t.Errorf("shown %+v", shown)
		}
	})
}

// Claim: a growing state is stored as deltas, even if each save uses a different node, with or
// without a precondition.
func TestSave_ThroughAnyNode(t *testing.T) {
	c := hawsertest.StartCluster(t, 3)
	nodes := []*api{serve(t, c, 0), serve(t, c, 1), serve(t, c, 2)}
	random := rand.New(rand.NewPCG(1, 2))
	history := strings.Repeat("x", 10)
	for range 2000 {
		history += fmt.Sprintf("%x\n", random.Uint64())
	}
	for i := 1; i <= 12; i++ {
		condition := []string{fmt.Sprintf(`If-Match: "<v%d>"`, i-1)}
		if i == 1 || i > 6 {
			condition = nil
		}
		history += fmt.Sprintf("step %d\n", i)
		var v version
		nodes[i%3].call("PUT", "/v1/state/x", history, condition...).want(t, 201, "").decode(t, &v)
		if i > 1 && v.StoredSize > 200 {
			t.Errorf("version %d of %d bytes takes %d", i, v.Size, v.StoredSize)
		}
	}
}
