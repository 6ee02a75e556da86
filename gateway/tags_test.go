// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a tag is the same text in a header, in JSON and in a query, and invalid tags are refused with
// the reason.
func TestTags(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		const tag, encoded = " a,b=ä+% ", "%20a%2Cb%3D%C3%A4%2B%25%20"
		wantFound := func(want string) {
			t.Helper()
			var out struct{ Agents []struct{ Agent string } }
			a.call("GET", "/v1/agents?tag=x&tag="+url.QueryEscape(tag), "").want(t, 200, "").decode(t, &out)
			got := ""
			for _, found := range out.Agents {
				got += found.Agent
			}
			if got != want {
				t.Errorf("found %q, want %q", got, want)
			}
		}
		a.call("PUT", "/v1/state/a", "1", "Hawser-Tag: x, "+encoded, "Hawser-Order: 5").want(t, 201, "")
		a.call("POST", "/v1/save-all", part(`"agent":"a"`, "2")+part(`"agent":"b","order":6,"tags":["x","`+tag+`"]`, "")+part(`"agent":"c","tags":["x"]`, "")).want(t, 201, "")
		wantFound("ba")
		if h := a.call("GET", "/v1/state/a", "").Header; h.Get("Hawser-Tag") != encoded+", x" || h.Get("Hawser-Order") != "5" || h.Get("Hawser-Label") != "" {
			t.Errorf("the headers are %v", h)
		}
		a.call("PUT", "/v1/state/a", "3", "Hawser-Clear-Tags: true").want(t, 201, "")
		a.call("POST", "/v1/save-all", part(`"agent":"b","tags":[]`, "")).want(t, 201, "")
		wantFound("")

		for why, headers := range map[string][]string{
			"17 tags, the limit is 16":    {"Hawser-Tag: a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p,q"},
			"118 bytes, the limit is 117": {"Hawser-Tag: " + strings.Repeat("x", 118)},
			"is empty":                    {"Hawser-Tag: a,"},
			"control character":           {"Hawser-Tag: a%0Ab"},
			"is not UTF-8":                {"Hawser-Tag: %FF"},
			"is not percent-encoded":      {"Hawser-Tag: 5%"},
			"an order but no tags":        {"Hawser-Order: 1"},
			"the order is 0":              {"Hawser-Tag: a", "Hawser-Order: 0"},
			"use Unix microseconds":       {"Hawser-Tag: a", "Hawser-Order: 1800000000000000000"},
		} {
			if got := a.call("PUT", "/v1/state/a", "", headers...).want(t, 400, "invalid"); !strings.Contains(got.body, why) {
				t.Errorf("%q: got %s, want %q", headers, got.body, why)
			}
		}
		for _, query := range []string{"tag=", "tag=a&tag=b&tag=c&tag=d&tag=e"} {
			a.call("GET", "/v1/agents?"+query, "").want(t, 400, "invalid")
		}
	})
}
