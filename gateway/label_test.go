// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: every route that filters by label finds exactly the version with that label, whatever
// characters the key and the value contain. The parameter label keeps its literal meaning.
func TestLabelFilter_AcceptsEveryCharacter(t *testing.T) {
	pairs := [][2]string{
		{"a=b", "c"},
		{"a", "b=c"},
		{"a%3Db", "c"},
		{"a", "b%3Dc"},
		{"dXNlcg==", "seen"},
		{"=", "="},
		{"a=b", ""},
		{"a", "100%"},
		{"a+b", "c+d"},
		{"a b", "c d"},
		{" a= ", " b "},
		{"a,b=c", "d, e=f"},
		{"ä=日本", "😀&;#?"},
	}
	encode := func(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		waits := func(query string) bool {
			start := time.Now()
			a.call("GET", "/v1/wait/a?wait_ms=5000&"+query, "").want(t, 200, "")
			return time.Since(start) >= 5*time.Second
		}
		queries := make([][]string, len(pairs))
		for i, pair := range pairs {
			encoded := encode(pair[0]) + "=" + encode(pair[1])
			queries[i] = []string{"encoded_label=" + url.QueryEscape(encoded)}
			if !strings.Contains(pair[0], "=") {
				queries[i] = append(queries[i], "label="+url.QueryEscape(pair[0]+"="+pair[1]))
			}
			a.call("PUT", "/v1/state/a", fmt.Sprint(i), "Hawser-Label: all=yes, "+encoded).want(t, 201, "")
			for _, query := range queries[i] {
				if !waits(query) {
					t.Errorf("%s does not wait while the newest version has the label %q", query, pair)
				}
			}
			if i > 0 && waits(queries[i-1][0]) {
				t.Errorf("%s waits although the newest version has the label %q", queries[i-1][0], pair)
			}
		}
		a.call("PUT", "/v1/state/a", "newest").want(t, 201, "")
		for i := range pairs {
			number := aged.Version(uint64(i + 1))
			for _, query := range queries[i] {
				query += "&label=all=yes"
				if got := a.call("GET", "/v1/state/a?"+query, "").want(t, 200, "").body; got != fmt.Sprint(i) {
					t.Errorf("%s loads %q, want %d", query, got, i)
				}
				if got := a.call("HEAD", "/v1/state/a?"+query, "").want(t, 200, "").Header.Get("ETag"); got != fmt.Sprintf(`"%d"`, number) {
					t.Errorf("%s has the ETag %s, want %d", query, got, number)
				}
				list := a.call("GET", "/v1/versions/a?"+query, "").want(t, 200, "").body
				if strings.Count(list, `"version":`) != 1 || !strings.Contains(list, fmt.Sprintf(`"version":%d,`, number)) {
					t.Errorf("%s lists %s, want only version %d", query, list, number)
				}
			}
		}
		if got := a.call("GET", "/v1/state/a?"+queries[0][0], "").want(t, 200, "").body; got != "0" {
			t.Errorf("%s alone loads %q", queries[0][0], got)
		}
		for _, route := range []string{"state", "versions", "wait"} {
			for _, query := range []string{"label=a=1&encoded_label=a=2", "encoded_label=a=100%25", "encoded_label=a"} {
				a.call("GET", "/v1/"+route+"/a?"+query, "").want(t, 400, "invalid")
			}
		}
		a.call("GET", "/v1/state/a?version=<v1>&encoded_label=a=1", "").want(t, 400, "invalid")
	})
}
