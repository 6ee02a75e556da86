// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
)

// eventSource reads server-sent events.
type eventSource struct {
	t      testing.TB
	header http.Header
	lines  *bufio.Scanner
	lastID string
	close  func()
}

func (a *api) follow(path string, headers ...string) *eventSource {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), 2*time.Minute)
	a.t.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, a.base+path, nil)
	if err != nil {
		a.t.Fatal(err)
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Add(name, value)
	}
	resp, err := http.DefaultClient.Do(r) //nolint:bodyclose // canceling the context closes the connection
	if err != nil || resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Type") != "text/event-stream" {
		a.t.Fatalf("GET %s: %+v, %v", path, resp, err)
	}
	s := &eventSource{t: a.t, header: resp.Header, lines: bufio.NewScanner(resp.Body), close: cancel}
	s.lines.Buffer(nil, 1<<20)
	return s
}

// next returns the data of the next event, or "" at the end of the response.
func (s *eventSource) next() string {
	for s.lines.Scan() {
		switch field, value, _ := strings.Cut(s.lines.Text(), ":"); field {
		case "id":
			s.lastID = strings.TrimSpace(value)
		case "data":
			return strings.TrimSpace(value)
		}
	}
	if err := s.lines.Err(); err != nil {
		s.t.Fatal(err)
	}
	return ""
}

// want fails the test unless the next events contain the given texts. "" means the end of the response.
func (s *eventSource) want(texts ...string) {
	s.t.Helper()
	for _, want := range texts {
		if got := s.next(); !strings.Contains(got, want) || want == "" && got != "" {
			s.t.Fatalf("got the event %.200q, want %q", got, want)
		}
	}
}

// appendBody returns the body of a new writer's append of values to the step "s".
func appendBody(values, more string) string {
	return fmt.Sprintf(`{"writer": %q, "sequence": 1, "entries": [{"step": "s", "attempt": "1", "values": [%s]}]%s}`, hawser.NewLeaseID(), values, more)
}

// startStreams starts a cluster, and returns it with the API of its leader.
func startStreams(t *testing.T, nodes int, options ...hawsertest.Option) (*hawsertest.Cluster, *api) {
	t.Helper()
	c := hawsertest.StartCluster(t, nodes, options...)
	return c, serve(t, c, c.Leader())
}

// A reader may arrive before the agent. It resumes at another node after the leader's death without
// a gap or a duplicate, keeps line breaks as text, and learns of the end.
func TestStreams_ResumeAtAnotherNode(t *testing.T) {
	c, a := startStreams(t, 3)
	other := serve(t, c, (c.Leader()+1)%3)
	first := a.follow("/v1/streams/runs/a")
	a.call("PUT", "/v1/state/runs/a", "1").want(t, 201, "")
	body := appendBody(`"a\r\n\ndata: x\u2028", {`+"\r\n"+`"b": 2}, 3`, "")
	a.call("POST", "/v1/streams/runs/a", body).want(t, 200, "")
	first.want(`{"type":"chunk","step":"s","value":"a\r\n\ndata: x\u2028"}`, `"value":{"b":2}}`)
	c.KillLeader()
	c.Eventually("the retry", func() error {
		if got := other.call("POST", "/v1/streams/runs/a", body); got.StatusCode != http.StatusOK {
			return fmt.Errorf("got %s", got.body)
		}
		return nil
	})
	second := other.follow("/v1/streams/runs/a?after=now", "Last-Event-ID: "+first.lastID)
	other.call("POST", "/v1/streams/runs/a", appendBody("4", "")).want(t, 200, "")
	other.call("PUT", "/v1/state/runs/a", "2", "Hawser-Label: hawser.finished=true").want(t, 201, "")
	second.want(`"value":3`, `"value":4`, `{"type":"end","reason":"finished"}`, "")
	other.call("GET", "/v1/streams/runs/a", "", "Last-Event-ID: "+second.lastID).want(t, 204, "")
}

// A connected reader gets the same events and ids as a later reader, whether the appends are small
// or large, and whether it reads them one at a time or several together.
func TestStreams_LiveReaderMatchesStore(t *testing.T) {
	_, a := startStreams(t, 1)
	a.call("PUT", "/v1/state/a", "1").want(t, 201, "")
	reader := a.follow("/v1/streams/a")
	var live []string
	read := func(count int) {
		for range count {
			event := reader.next()
			live = append(live, event+reader.lastID)
		}
	}
	add := func(body string) { a.call("POST", "/v1/streams/a", body).want(t, 200, "") }
	for i, count := range []int{1, 1, 3, 600, 2, hawser.MaxAppendValues, 1} {
		body := appendBody(strings.Repeat("0,", count-1)+fmt.Sprint(i), "")
		add(body)
		add(body) // a retry adds nothing
		read(count)
	}
	add(strings.Replace(appendBody("7", ""), `"1"`, `"2"`, 1))
	read(2)
	add(appendBody("8", ""))
	add(appendBody("9", ""))
	read(3)
	add(appendBody("10", `, "close": true`))
	read(2)
	reader.want("")
	later := a.follow("/v1/streams/a")
	for i, got := range live {
		if event := later.next(); got != event+later.lastID {
			t.Fatalf("event %d: the connected reader got %s, and the later reader %s%s", i, got, event, later.lastID)
		}
	}
	later.want("")
}

// Readers learn that events have expired, or that the agent was deleted.
func TestStreams_ExpiryAndDeletion(t *testing.T) {
	c, a := startStreams(t, 1)
	a.call("PUT", "/v1/state/a", "1").want(t, 201, "")
	var old struct{ Last string }
	a.call("POST", "/v1/streams/a", appendBody("1", "")).want(t, 200, "").decode(t, &old)
	a.call("POST", "/v1/streams/a", appendBody("2", `, "ttl_ms": 1000`)).want(t, 200, "")
	c.Eventually("the expiry", func() error {
		if got := a.call("GET", "/v1/streams/a?offset="+old.Last, ""); got.StatusCode != http.StatusGone {
			return fmt.Errorf("got %s", got.body)
		}
		return nil
	})
	a.call("GET", "/v1/streams/a", "", "Last-Event-ID: "+old.Last).want(t, 410, "compacted")
	a.call("POST", "/v1/streams/a", appendBody("3", "")).want(t, 200, "")
	reader := a.follow("/v1/streams/a")
	reader.want(`{"type":"expired"}`, `"value":3`)
	a.call("DELETE", "/v1/state/a", "").want(t, 204, "")
	reader.want(`"reason":"deleted"`, "")
	a.call("PUT", "/v1/state/a", "1").want(t, 201, "")
	a.call("POST", "/v1/streams/a", appendBody("4", "")).want(t, 200, "")
	a.call("GET", "/v1/streams/a", "", "Last-Event-ID: "+reader.lastID).want(t, 410, "compacted")
}

// A signed URL reads one stream from any origin, across a restart, until it expires or its issuer's
// token is revoked. No error and no audit entry contains it.
func TestStreams_SignedURL(t *testing.T) {
	c, a := startStreams(t, 1)
	token := func(body string, headers ...string) string {
		var out struct{ Token string }
		a.call("POST", "/v1/access/tokens", body, headers...).want(t, 201, "").decode(t, &out)
		return "Authorization: Bearer " + out.Token
	}
	sign := func(body string, headers ...string) string {
		var out struct{ Path, URL string }
		if a.call("POST", "/v1/stream-urls/chat/%C3%A4%3F", body, headers...).want(t, 200, "").decode(t, &out); out.URL != a.base+out.Path {
			t.Fatalf("got %+v", out)
		}
		return out.Path
	}
	anonymous := sign("")
	admin, backend := token(`{"identity": "root", "admin": true}`), token(`{"identity": "backend"}`)
	a.call("PUT", "/v1/access/rules", `{"identity": "backend", "role": "read", "namespace": "default", "prefix": "chat"}`).want(t, 204, "")
	a.call("PUT", "/v1/access/enforced", `{"enforced": true}`, admin).want(t, 204, "")
	a.call("PUT", "/v1/state/chat/%C3%A4%3F", "1", admin).want(t, 201, "")
	a.call("POST", "/v1/streams/chat/%C3%A4%3F", appendBody("1", ""), backend).want(t, 403, "permission_denied")
	a.call("POST", "/v1/streams/chat/%C3%A4%3F", appendBody("1", ""), admin).want(t, 200, "")
	a.call("POST", "/v1/stream-urls/other", "", backend).want(t, 403, "permission_denied")
	a.call("GET", "/v1/streams/other", "", backend).want(t, 403, "permission_denied")
	path, brief := sign("", backend), sign(`{"ttl_ms": 1000}`, backend)
	bare, query, _ := strings.Cut(path, "?")

	c.Stop(0)
	c.Restart(0)
	a = serve(t, c, 0)
	reader := a.follow(path, "Origin: https://app.example", "Sec-Fetch-Site: cross-site")
	if reader.want(`"value":1`); reader.header.Get("Access-Control-Allow-Origin") != "*" {
		t.Errorf("headers: %v", reader.header)
	}
	a.call("GET", anonymous, "").want(t, 403, "permission_denied")
	for _, wrong := range []string{bare, bare + "?signature=", path + "A", path[:len(path)-4], "/v1/streams/chat/b?" + query, path + "&namespace=other"} {
		if got := a.call("GET", wrong, "").want(t, 401, "unauthenticated"); strings.Contains(got.body, query[10:40]) {
			t.Errorf("the error contains the signature: %s", got.body)
		}
	}
	a.call("GET", "/v1/state/chat/%C3%A4%3F?"+query, "").want(t, 400, "invalid")
	a.call("POST", path, appendBody("2", "")).want(t, 400, "invalid")
	c.Eventually("the expiry", func() error {
		if got := a.call("GET", brief+"&offset=-1", ""); !strings.Contains(got.body, "has expired") {
			return fmt.Errorf("got %s", got.body)
		}
		return nil
	})
	a.call("DELETE", "/v1/access/tokens?identity=backend", "", admin).want(t, 204, "")
	a.call("POST", "/v1/streams/chat/%C3%A4%3F", appendBody("2", ""), admin).want(t, 200, "")
	reader.want(`"code":"permission_denied"`, "")
	c.Eventually("the audit entry", func() error {
		got := a.call("GET", "/v1/audit?limit=1000", "", admin).want(t, 200, "")
		if !strings.Contains(got.body, "FollowStream") || strings.Contains(got.body, query[10:40]) {
			return fmt.Errorf("got %s", got.body)
		}
		return nil
	})
}

// A URL that was signed for an existing agent does not read a later agent with the same name.
func TestStreams_SignedURLEndsWithItsAgent(t *testing.T) {
	_, a := startStreams(t, 1)
	var previous string
	for _, removal := range []string{"?purge=true", "", "?purge=true"} {
		var signed struct{ Path string }
		a.call("PUT", "/v1/state/a", "1").want(t, 201, "")
		a.call("POST", "/v1/streams/a", appendBody("1", "")).want(t, 200, "")
		a.call("POST", "/v1/stream-urls/a", "").want(t, 200, "").decode(t, &signed)
		a.follow(signed.Path).want(`"value":1`)
		if previous != "" {
			a.follow(previous).want(`"reason":"deleted"`, "")
			a.call("GET", previous+"&offset=-1", "").want(t, 404, "not_found")
		}
		a.call("DELETE", "/v1/state/a"+removal, "").want(t, 204, "")
		previous = signed.Path
	}
}

// A signed URL that was escaped or joined wrongly gets an error that names the mistake, and that
// contains no part of the signature.
func TestStreams_MisplacedSignature(t *testing.T) {
	_, a := startStreams(t, 1)
	var signed struct{ Path string }
	a.call("POST", "/v1/stream-urls/a", "").want(t, 200, "").decode(t, &signed)
	_, signature, _ := strings.Cut(signed.Path, "=")
	for before, want := range map[string]string{
		"?after=now?signature=": "separate", "?offset=-1?signature=": "separate", "?namespace=b?signature=": "separate",
		"%3Fsignature%3D": "separate", "&signature=": "separate", "?signature%3D": "separate", "?after=": "expected the id",
	} {
		if got := a.call("GET", "/v1/streams/a"+before+signature, "").want(t, 400, "invalid"); !strings.Contains(got.body, want) || strings.Contains(got.body, signature[:8]) {
			t.Errorf("%s: got %s", before, got.body)
		}
	}
}

// A reader that accepts nothing delays neither the writer nor another reader. Above the connection
// limit a reader is rejected, and a closed reader frees its slot.
func TestStreams_SlowAndManyReaders(t *testing.T) {
	c, a := startStreams(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) { cfg.Tuning.HTTPConnections = 16 }))
	a.call("PUT", "/v1/state/a", "1").want(t, 201, "")
	stalled, quick := a.follow("/v1/streams/a"), a.follow("/v1/streams/a")
	large := strings.Join(slices.Repeat([]string{`"` + strings.Repeat("x", 60_000) + `"`}, 4), ",")
	for range 60 { // write more data than the stalled reader's connection can buffer
		a.call("POST", "/v1/streams/a", appendBody(large, "")).want(t, 200, "")
		quick.want("xx", "xx", "xx", "xx")
	}
	for range 11 {
		a.follow("/v1/streams/b")
	}
	a.call("GET", "/v1/streams/b", "").want(t, 429, "overloaded")
	a.follow("/v1/streams/b", "Accept: text/event-stream").want(`"code":"overloaded"`, "")
	stalled.close()
	a.call("POST", "/v1/streams/a", appendBody("1", `, "close": true`)).want(t, 200, "")
	quick.want(`"value":1`, `"reason":"closed"`, "")
	c.Eventually("a free slot", func() error {
		if got := a.call("GET", "/v1/streams/a?after=now", ""); !strings.Contains(got.body, "event: end") {
			return fmt.Errorf("got %s", got.body)
		}
		return nil
	})
}

// The read path of the Durable Streams protocol: catch-up in pages, long polls, SSE and the end.
func TestStreams_DurableStreamsProtocol(t *testing.T) {
	_, a := startStreams(t, 1)
	if got := a.call("HEAD", "/v1/streams/a", ""); got.StatusCode != http.StatusNotFound {
		t.Errorf("HEAD of a missing agent returned %d", got.StatusCode)
	}
	empty := a.call("GET", "/v1/streams/a?offset=-1", "").want(t, 200, "")
	if empty.body != "[]" || empty.Header.Get("Stream-Up-To-Date") != "true" || empty.Header.Get("Stream-Closed") != "" {
		t.Errorf("a missing agent has the events %s and the headers %v", empty.body, empty.Header)
	}
	a.call("PUT", "/v1/state/a", "1").want(t, 201, "")
	a.call("POST", "/v1/streams/a", appendBody(strings.Repeat("1,", 700)+"1", "")).want(t, 200, "")
	offset, count := empty.Header.Get("Stream-Next-Offset"), 0
	for isCurrent := false; !isCurrent; {
		var events []json.RawMessage
		got := a.call("GET", "/v1/streams/a?offset="+offset, "").want(t, 200, "")
		a.call("GET", "/v1/streams/a?offset="+offset, "", "If-None-Match: "+got.Header.Get("ETag")).want(t, 304, "")
		got.decode(t, &events)
		offset, count, isCurrent = got.Header.Get("Stream-Next-Offset"), count+len(events), got.Header.Get("Stream-Up-To-Date") == "true"
	}
	if tail := a.call("HEAD", "/v1/streams/a", "").want(t, 200, "").Header.Get("Stream-Next-Offset"); count != 701 || tail != offset {
		t.Fatalf("read %d events up to %s, and the tail is %s", count, offset, tail)
	}
	live := a.follow("/v1/streams/a?offset=now&live=sse")
	live.want(`"streamNextOffset":"` + offset)
	var appended struct{ Last string }
	a.call("POST", "/v1/streams/a", appendBody("2", `, "close": true`)).want(t, 200, "").decode(t, &appended)
	live.want(`[{"type":"chunk","id":"`+appended.Last+`","step":"s","value":2}]`, `"streamClosed":true`, "")
	got := a.call("GET", "/v1/streams/a?live=long-poll&offset="+offset, "").want(t, 200, "")
	got = a.call("GET", "/v1/streams/a?live=long-poll&offset="+got.Header.Get("Stream-Next-Offset"), "").want(t, 204, "")
	if got.Header.Get("Stream-Closed") != "true" {
		t.Errorf("headers: %v", got.Header)
	}
}

// Malformed and oversized requests are rejected. A null value is an ordinary chunk.
func TestStreams_BadRequests(t *testing.T) {
	_, a := startStreams(t, 1)
	a.call("PUT", "/v1/state/a", "1").want(t, 201, "")
	value := `"` + strings.Repeat("x", 60_000) + `",`
	for _, values := range []string{`"` + strings.Repeat("x", hawser.MaxStreamValue) + `"`, strings.Repeat(value, 5) + "1", strings.Repeat("1,", hawser.MaxAppendValues) + "1"} {
		a.call("POST", "/v1/streams/a", appendBody(values, "")).want(t, 413, "too_large")
	}
	for _, body := range []string{appendBody("", ""), appendBody("1", `, "ttl_ms": 5`), appendBody("1", `, "ttl_ms": 18446744073709551615`), strings.Replace(appendBody("1", ""), `"1"`, `""`, 1)} {
		a.call("POST", "/v1/streams/a", body).want(t, 400, "invalid")
	}
	for _, query := range []string{"after=17", "offset=", "live=sse", "offset=-1&live=yes", "offset=-1&after=now"} {
		a.call("GET", "/v1/streams/a?"+query, "").want(t, 400, "invalid")
	}
	a.call("POST", "/v1/streams/a", appendBody("null", "")).want(t, 200, "")
	a.follow("/v1/streams/a").want(`"value":null`)
}

// A node without a majority ends its readers with an error event. It answers an EventSource with
// the status 200, because the EventSource would not reconnect otherwise.
func TestStreams_NoLeader(t *testing.T) {
	testutil.Medium(t)
	c, a := startStreams(t, 3)
	reader, leader := a.follow("/v1/streams/a"), c.Leader()
	c.Kill((leader + 1) % 3)
	c.Kill((leader + 2) % 3)
	reader.want(`"code":"unavailable"`, "")
	a.follow("/v1/streams/a", "Accept: text/event-stream").want(`"status":50`, "")
	a.follow("/v1/streams/a", "Accept: text/event-stream", "Max-Body-Size: 0").want(`"status":50`, "")
}
