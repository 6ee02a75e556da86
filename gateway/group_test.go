// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: agents are grouped by the next segment of their names, even if a group's names are not
// adjacent in sort order. With detail=true, the agent list also includes each agent's inbox length
// and recent state sizes.
func TestGroups(t *testing.T) {
	aged.Exempt(t, "the test lists all namespaces")
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		for _, name := range []string{"crew", "crew-2", "crew/a", "crew/b/1", "crew/b/2", "lone"} {
			a.call("PUT", "/v1/state/"+name, "1").want(t, 201, "")
		}
		a.call("PUT", "/v1/state/crew/a", "333").want(t, 201, "")
		a.call("POST", "/v1/messages/crew/a", "hello").want(t, 201, "")

		var got struct {
			Groups []struct {
				Name       string
				IsAgent    bool `json:"is_agent"`
				Agents     int
				StoredSize int `json:"stored_size"`
			}
			Largest []struct{ Agent string }
			Next    string
		}
		groups := func(prefix string) string {
			got.Groups = nil
			a.call("GET", "/v1/groups?prefix="+prefix, "").want(t, 200, "").decode(t, &got)
			var words []string
			for _, g := range got.Groups {
				words = append(words, fmt.Sprint(g.Name, ":", g.Agents, ":", g.IsAgent))
			}
			slices.Sort(words)
			return strings.Join(words, " ")
		}
		if found := groups(""); found != "crew-2:1:true crew:4:true lone:1:true" || len(got.Largest) != 6 || got.Largest[0].Agent != "crew/a" {
			t.Errorf("groups are %s, the largest %v", found, got.Largest)
		}
		if found := groups("crew"); found != "crew/a:1:true crew/b:2:false crew:1:true" {
			t.Errorf("groups below crew are %s", found)
		}
		if found := groups("crew/b"); found != "crew/b/1:1:true crew/b/2:1:true" {
			t.Errorf("groups below crew/b are %s", found)
		}

		var list struct {
			Agents []struct {
				Agent string
				Inbox int
				Sizes []int
			}
		}
		a.call("GET", "/v1/agents?prefix=crew&contains=/A&detail=true", "").want(t, 200, "").decode(t, &list)
		if found := fmt.Sprint(list); found != "{[{crew/a 1 [1 3]}]}" {
			t.Errorf("the list is %s", found)
		}
		// No page exceeds the limit, and each agent appears exactly once.
		for limit := 1; limit <= 4; limit++ {
			var found []string
			for next, pages := "", 0; pages == 0 || next != ""; pages++ {
				var page struct {
					Agents []struct{ Agent string }
					Next   string
				}
				a.call("GET", fmt.Sprintf("/v1/agents?contains=CREW&limit=%d&page=%s", limit, next), "").want(t, 200, "").decode(t, &page)
				if len(page.Agents) > limit || pages > 6 {
					t.Fatalf("page %d has %v, at most %d were asked for", pages, page.Agents, limit)
				}
				for _, agent := range page.Agents {
					found = append(found, agent.Agent)
				}
				next = page.Next
			}
			if len(found) != 5 || len(slices.Compact(slices.Sorted(slices.Values(found)))) != 5 {
				t.Errorf("the pages of %d have %q", limit, found)
			}
		}
		if names := a.call("GET", "/v1/namespaces", "").want(t, 200, ""); !strings.Contains(names.body, `["default"]`) {
			t.Errorf("the namespaces are %s", names.body)
		}
		if sizes := a.call("GET", "/v1/namespaces?sizes=true", "").want(t, 200, ""); !strings.Contains(sizes.body, `"sizes":[{"namespace":"default","agents":6,"versions":7,`) {
			t.Errorf("the sizes are %s", sizes.body)
		}
	})
}

// Claim: a client can read a byte range of a state, list versions starting from a given number, and
// list the effects within a time range.
func TestParts_OfStatesAndHistories(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		for _, state := range []string{"", "0123456789", "abc"} {
			a.call("PUT", "/v1/state/x", state).want(t, 201, "")
		}
		for _, tt := range []struct {
			version, asked string
			status         int
			body, says     string
		}{
			{"<v2>", "bytes=0-3", http.StatusPartialContent, "0123", "bytes 0-3/10"},
			{"<v2>", "bytes=8-", http.StatusPartialContent, "89", "bytes 8-9/10"},
			{"<v2>", "bytes=8-99", http.StatusPartialContent, "89", "bytes 8-9/10"},
			{"<v2>", "bytes=10-", http.StatusRequestedRangeNotSatisfiable, "", "bytes */10"},
			{"<v2>", "bytes=-3", http.StatusOK, "0123456789", ""},
			{"<v2>", "bytes=3-1", http.StatusOK, "0123456789", ""},
			{"<v2>", "lines=1-2", http.StatusOK, "0123456789", ""},
			{"<v1>", "bytes=0-3", http.StatusOK, "", ""},
		} {
			got := a.call("GET", "/v1/state/x?version="+tt.version, "", "Range: "+tt.asked)
			if got.StatusCode != tt.status || got.body != tt.body || got.Header.Get("Content-Range") != tt.says {
				t.Errorf("%s of version %s: %s %q, %q", tt.asked, tt.version, got.Status, got.body, got.Header.Get("Content-Range"))
			}
		}
		var list struct {
			Versions []struct{ Version int }
			Next     string
		}
		a.call("GET", "/v1/versions/x?before=<v3>&limit=1", "").want(t, 200, "").decode(t, &list)
		if fmt.Sprint(list.Versions) != aged.Expand("[{<v2>}]") || list.Next == "" {
			t.Errorf("before 3 are %v", list)
		}
		a.call("GET", "/v1/versions/x?before=<v3>&page="+list.Next, "").want(t, 200, "").decode(t, &list)
		if fmt.Sprint(list) != aged.Expand("{[{<v1>}] }") {
			t.Errorf("the next page is %v", list)
		}

		for _, id := range []string{"done", "open"} {
			a.call("POST", "/v1/effects/x?id="+id, "").want(t, 200, "")
		}
		a.call("PUT", "/v1/effects/x?id=done", "").want(t, 200, "")
		for query, want := range map[string]string{
			"since=2026-01-01T00:00:00Z": "[{done} {open}]", "since=9999-01-01T00:00:00Z": "[{open}]", "until=2020-01-01T00:00:00Z": "[]",
		} {
			var effects struct{ Effects []struct{ ID string } }
			a.call("GET", "/v1/effects/x?"+query, "").want(t, 200, "").decode(t, &effects)
			if found := fmt.Sprint(effects.Effects); found != want {
				t.Errorf("the effects %s are %s, want %s", query, found, want)
			}
		}
	})
}
