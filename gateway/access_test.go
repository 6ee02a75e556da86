// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

const (
	sampleID     = "00000000-0000-4000-8000-000000000001"
	sampleRecord = layout.Threads + "/" + sampleID
	sampleGraph  = layout.Checkpoints + "/" + sampleID
)

// situation describes the agents that a route is called on. The administrator owns the agent claimed.
type situation struct {
	target           string
	saved            []string
	claimed, deleted string
	// isManaged lets the target ask a question, quarantines it, and makes a cut with its name.
	isManaged bool
}

var situations = []situation{
	{target: "plain", saved: []string{"plain", "plain"}, isManaged: true},
	{target: "owned", saved: []string{"owned"}, claimed: "owned"},
	{target: sampleGraph, saved: []string{sampleRecord, sampleGraph + "/sub", sampleGraph, sampleGraph + "/sub", sampleGraph}},
	{target: sampleRecord, saved: []string{sampleRecord, layout.Work + "/" + sampleID}, claimed: sampleGraph},
	{target: sampleRecord, saved: []string{sampleRecord, layout.Work + "/" + sampleID, sampleGraph}, deleted: sampleRecord},
}

// sample has the input that a route needs to reach its node.
type sample struct {
	query, body string
	headers     []string
	// denied is the situation in which the route needs its role, if that is not the first.
	denied *situation
}

const sampleDigest = "sha-256=:RBNvo1WzZ4oRRq0W9+hknpT7T8If536DEMBg9hyq/4o=:" // of {}

var samples = map[string]sample{
	"POST /v1/append/{name}":        {query: "base=1", headers: []string{"Hawser-Base-Digest: " + sampleDigest, "Repr-Digest: " + sampleDigest}},
	"POST /v1/states":               {body: `{"get": [{"agent": "plain"}]}`},
	"POST /v1/rollback-plan":        {body: `{"agents": [{"agent": "plain", "version": 1}]}`},
	"POST /v1/rollback/{name}":      {body: `{"version": 1}`},
	"POST /v1/fork/{name}":          {body: `{"from": {"agent": "plain"}}`},
	"POST /v1/pin/{name}":           {body: `{"version": 1, "pinned": true}`},
	"POST /v1/remove/{name}":        {body: `{"versions": [1]}`},
	"GET /v1/diff/{name}":           {query: "from=1&to=2"},
	"POST /v1/diff/{name}":          {query: "from=1&to=1&split=2", body: "{}[]"},
	"PUT /v1/retention":             {body: `{"keep_last": 5}`},
	"POST /v1/clock/advance":        {body: `{"by_ms": 1}`},
	"PUT /v1/limits":                {body: `{"agents": 100}`},
	"PUT /v1/leases/{id}":           {query: "ttl_ms=60000&instance=w"},
	"DELETE /v1/sessions":           {query: "identity=x"},
	"POST /v1/renew":                {body: `{"leases": ["LEASE"]}`},
	"POST /v1/claims/{name}":        {query: "lease=LEASE"},
	"DELETE /v1/claims/{name}":      {query: "lease=LEASE"},
	"POST /v1/locks/{name}":         {query: "lease=LEASE"},
	"DELETE /v1/locks/{name}":       {query: "lease=LEASE"},
	"POST /v1/queues/claim":         {body: `{"prefix": "plain", "leases": ["LEASE"]}`},
	"POST /v1/step-errors":          {body: `{"agent": "plain", "fence": "1"}`},
	"POST /v1/queues/postpone":      {body: `{"agent": "plain", "fence": "1"}`},
	"POST /v1/queues/admit":         {body: `{"agent": "plain", "fence": "1", "prefix": "plain"}`},
	"DELETE /v1/queues":             {query: "prefix=plain"},
	"POST /v1/handover/{name}":      {body: `{"to": "b"}`},
	"POST /v1/effects/{name}":       {query: "id=e"},
	"PUT /v1/effects/{name}":        {query: "id=e"},
	"POST /v1/resolve/{name}":       {body: `{"id": "e", "reason": "r", "state": "done"}`, headers: []string{"If-Attempt: 1"}},
	"PUT /v1/cuts/{name}":           {body: `{"agents": ["plain"]}`},
	"POST /v1/transactions":         {body: `{"participants": [{"agent": "plain"}]}`},
	"POST /v1/transactions/{id}":    {body: `{"agent": "plain", "reason": "r"}`},
	"PUT /v1/transaction-log":       {body: `{"keep_ms": 86400000}`},
	"POST /v1/votes":                {query: "sequence=1&session=" + strings.Repeat("a", 32), body: `{"messages": [{"type": "attach", "agent": "plain"}]}`},
	"PUT /v1/votes/{name}":          {query: "txn=t", body: "{}", headers: []string{`If-Match: "2"`}},
	"POST /v1/votes/{name}":         {query: "txn=t", body: `{"yes": true}`},
	"DELETE /v1/votes/{name}":       {query: "txn=t"},
	"POST /v1/vote-failures/{name}": {query: "txn=t", body: `{"reason": "r"}`},
	"POST /v1/metrics/{name}":       {body: `{"metrics": {"m": 1}}`},
	"POST /v1/answers/{name}":       {body: `{"answer": true, "version": 3}`, denied: &situation{target: "plain", saved: situations[0].saved, claimed: "plain", isManaged: true}},
	"POST /v1/streams/{name}":       {body: appendBody("1", "")},
	"POST /v1/stream-appends":       {body: part(`"agent":"plain"`, appendBody("1", ""))},
	"POST /v1/save-each":            {body: part(`"agent":"new"`, "{}")},
	"POST /v1/save-all":             {body: part(`"agent":"new"`, "{}")},
	"PUT /v1/access/rules":          {body: `{"identity": "x", "role": "read", "namespace": "x"}`},
	"DELETE /v1/access/rules":       {query: "identity=x"},
	"POST /v1/access/tokens":        {body: `{"identity": "x"}`},
	"DELETE /v1/access/tokens":      {query: "identity=x"},
	"GET /v1/access/explain":        {query: "action=save&identity=x"},
	"PUT /v1/access/enforced":       {body: `{"enforced": true}`},
}

// roleTrial calls routes on a node with access control. Each call has its own namespace and identity.
type roleTrial struct {
	*api
	admin string // the header with the administrator's token
	calls int
}

func (r *roleTrial) token(body string, headers ...string) string {
	var out struct{ Token string }
	r.call("POST", "/v1/access/tokens", body, headers...).want(r.t, 201, "").decode(r.t, &out)
	return "Authorization: Bearer " + out.Token
}

// prepare creates a situation in a namespace.
func (r *roleTrial) prepare(s situation, namespace string) {
	query := "?namespace=" + namespace
	for _, name := range s.saved {
		contentType := layout.JSONType
		if strings.HasPrefix(name, sampleGraph) {
			contentType = layout.CheckpointType
		}
		r.call("PUT", "/v1/state/"+name+query, "{}", r.admin, "Content-Type: "+contentType).want(r.t, 201, "")
	}
	if s.isManaged {
		r.call("PUT", "/v1/state/"+s.target+query, "{}", r.admin, "Hawser-Label: hawser.asks=ready").want(r.t, 201, "")
		r.call("PUT", "/v1/quarantine/"+s.target+query, `{"reason": "r"}`, r.admin)
		r.call("PUT", "/v1/cuts/"+s.target+query, `{"agents": ["`+s.target+`"]}`, r.admin)
	}
	if s.claimed != "" {
		lease := fmt.Sprintf("a%031x", r.calls)
		r.call("PUT", "/v1/leases/"+lease+"?ttl_ms=60000&instance=w", "", r.admin).want(r.t, 204, "")
		r.call("POST", "/v1/claims/"+s.claimed+query+"&lease="+lease, "", r.admin).want(r.t, 200, "")
	}
	if s.deleted != "" {
		r.call("DELETE", "/v1/state/"+s.deleted+query, "", r.admin).want(r.t, 204, "")
	}
}

// isDenied calls a route as an identity that has only one role, and reports whether any part of the call is denied.
func (r *roleTrial) isDenied(route, role string, isEverywhere bool, s situation) (bool, string) {
	r.calls++
	name := fmt.Sprint("n", r.calls)
	r.prepare(s, name)
	token := r.token(`{"identity": "`+name+`"}`, r.admin)
	scope := name
	if isEverywhere {
		scope = ""
	}
	if role != "none" {
		r.call("PUT", "/v1/access/rules", fmt.Sprintf(`{"identity": %q, "role": %q, "namespace": %q}`, name, role, scope), r.admin).want(r.t, 204, "")
	}
	id, in := fmt.Sprintf("b%031x", r.calls), samples[route]
	fill := strings.NewReplacer("{name}", s.target, "{id}", id, "LEASE", id).Replace
	method, address, _ := strings.Cut(fill(route+"?"+in.query), " ")
	headers := append([]string{token}, in.headers...)
	ctx, cancel := context.WithTimeout(r.t.Context(), 2*time.Second)
	defer cancel()
	got, err := r.try(ctx, method, address+"&namespace="+name, fill(in.body), headers...)
	if err == nil && got.StatusCode == http.StatusBadRequest { // routes for the whole cluster take no namespace
		if again, err := r.try(ctx, method, address, fill(in.body), headers...); err == nil && strings.Contains(got.body, "namespace") {
			got = again
		}
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return false, "the route waits for events"
	} else if err != nil {
		r.t.Fatal(err)
	}
	return got.StatusCode == http.StatusForbidden || strings.Contains(got.body, `"code":"permission_denied"`), got.Status + " " + got.body
}

// Claim: each route needs exactly the role in docs/reference/roles.md, also if it makes several calls for a
// thread. No part of the route is denied with that role in any situation, and the next lower role is denied.
func TestAccess_EveryRouteNeedsExactlyItsRole(t *testing.T) {
	testutil.Medium(t)
	page, err := os.ReadFile("../docs/reference/roles.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile("(?m)^\\| `(\\w+ /v1/\\S+)` \\| (\\w+) \\| (\\w*) \\|$").FindAllStringSubmatch(string(page), -1)
	if len(rows) != len(gateway.Routes()) {
		t.Fatalf("the page has %d of %d routes", len(rows), len(gateway.Routes()))
	}
	lowerRoles := map[string]string{"read": "none", "write": "read", "operate": "write", "admin": "operate"}
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		r := roleTrial{api: serve(t, c, 0)}
		r.admin = r.token(`{"identity": "root", "admin": true}`)
		r.call("PUT", "/v1/access/enforced", `{"enforced": true}`, r.admin).want(t, 204, "")
		for _, row := range rows {
			route, role, call := row[1], row[2], row[3]
			isEverywhere := strings.Contains(string(page), "/"+call+"` | "+role+" | the whole cluster")
			tried := situations[:1]
			if strings.Contains(route, "{name}") {
				tried = situations
			}
			for _, s := range tried {
				if isDenied, got := r.isDenied(route, role, isEverywhere, s); isDenied {
					t.Errorf("%s is denied to the role %s in %+v: %s", route, role, s, got)
				}
			}
			if lower, ok := lowerRoles[role]; ok {
				if isDenied, got := r.isDenied(route, lower, true, *cmp.Or(samples[route].denied, &situations[0])); !isDenied {
					t.Errorf("%s is not denied to the role %s, or needs an entry in samples: %s", route, lower, got)
				}
			}
		}
	})
}
