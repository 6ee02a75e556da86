// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/aged"
)

// copyCluster restores an export of the cluster from into the empty cluster to.
func copyCluster(t *testing.T, from, to *client.Client) {
	t.Helper()
	start := client.ImportStart{Archive: hawser.Hash{1}}
	var items [][]byte
	err := from.Export(t.Context(), "", "", func(s client.ExportStart) error {
		start.Generation, start.Revision, start.Agents, start.Versions = s.Generation, s.Revision, s.Agents, s.Agents
		return nil
	}, func(some [][]byte) error {
		items = append(items, some...)
		return nil
	})
	if err == nil {
		_, err = to.Import(t.Context(), start, func(yield func([]byte, error) bool) {
			for i := 0; i < len(items) && yield(items[i], nil); i++ {
			}
		})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// followAll returns the types of a stream's events, as the gRPC client yields them.
func followAll(t *testing.T, a *client.Agent, opts ...client.FollowOption) (types []string, _ error) {
	t.Helper()
	for e, err := range a.FollowStream(t.Context(), opts...) {
		if err != nil {
			return types, err
		}
		types = append(types, e.Type.String())
	}
	return types, nil
}

// In every protocol, the reader of a restored agent gets "expired" first, or an error if it has a
// position from the lost cluster.
func TestStreams_AfterRestore(t *testing.T) {
	aged.Exempt(t, "a full restore needs a new cluster")
	const expired = `{"type":"expired"}`
	lost, a := startStreams(t, 1)
	a.call("PUT", "/v1/state/a", "1").want(t, 201, "")
	var old struct{ Last string }
	a.call("POST", "/v1/streams/a", appendBody(`"Do not "`, "")).want(t, 200, "").decode(t, &old)
	if _, err := lost.Client().Agent("done").Save(t.Context(), nil, client.Finish()); err != nil {
		t.Fatal(err)
	}

	restored, a := startStreams(t, 1)
	early := a.follow("/v1/streams/done")
	copyCluster(t, lost.Client(), restored.Client())
	early.want(expired, `"reason":"finished"`, "")

	sse, durable, fromNow := a.follow("/v1/streams/a"), a.follow("/v1/streams/a?offset=-1&live=sse"), a.follow("/v1/streams/a?after=now")
	sse.want(expired)
	afterExpired := sse.lastID
	expiredMessage := `[{"type":"expired","id":"` + afterExpired + `"}`
	durable.want(expiredMessage, "streamNextOffset")
	a.call("POST", "/v1/streams/a", appendBody(`"sign."`, `, "close": true`)).want(t, 200, "")
	for _, reader := range []*eventSource{sse, fromNow, a.follow("/v1/streams/a", "Last-Event-ID: "+afterExpired)} {
		reader.want(`"sign."`, `"reason":"closed"`, "")
	}
	durable.want(`"sign."`, `"streamClosed":true`, "")
	for _, query := range []string{"?offset=-1", "?offset=-1&live=long-poll"} {
		if got := a.call("GET", "/v1/streams/a"+query, "").want(t, 200, ""); !strings.HasPrefix(got.body, expiredMessage) {
			t.Errorf("%s: %s", query, got.body)
		}
	}
	for _, query := range []string{"?after=", "?offset=", "?live=sse&offset=", "?live=long-poll&offset="} {
		a.call("GET", "/v1/streams/a"+query+old.Last, "").want(t, 410, "compacted")
	}

	agent := restored.Client().Agent("a")
	if got, err := followAll(t, agent); err != nil || !slices.Equal(got, []string{"expired", "chunk", "end"}) {
		t.Errorf("gRPC: %v, %v", got, err)
	}
	position, err := hawser.ParseStreamPosition(old.Last)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := followAll(t, agent, client.StreamAfter(position)); !errors.Is(err, hawser.ErrCompacted) || len(got) != 0 {
		t.Errorf("gRPC with an old position: %v, %v", got, err)
	}

	a.call("PUT", "/v1/state/new", "1").want(t, 201, "")
	a.call("POST", "/v1/streams/new", appendBody("1", "")).want(t, 200, "")
	a.follow("/v1/streams/new").want(`"value":1`)
}

// The HTTP API shows the pause of retention after a restore, and ends it.
func TestRetention_AfterRestore(t *testing.T) {
	aged.Exempt(t, "a full restore needs a new cluster")
	lost, _ := startStreams(t, 1)
	restored, a := startStreams(t, 1)
	copyCluster(t, lost.Client(), restored.Client())
	for _, isPaused := range []bool{true, false} {
		for _, path := range []string{"/v1/retention", "/v1/cluster"} {
			if got := a.call("GET", path, "").want(t, 200, ""); strings.Contains(got.body, `paused_until"`) != isPaused {
				t.Errorf("paused: %t, but %s returns %s", isPaused, path, got.body)
			}
		}
		var got struct {
			WasPaused bool `json:"was_paused"`
		}
		if a.call("POST", "/v1/retention/resume", "").want(t, 200, "").decode(t, &got); got.WasPaused != isPaused {
			t.Errorf("was_paused is %t", got.WasPaused)
		}
	}
}
