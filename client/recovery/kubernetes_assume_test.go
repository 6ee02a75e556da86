// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a crash after a successful start is a crash, and an unavailable registry is not. The
// agent's container is the pod's first, whatever the order of the statuses.
func TestKubernetes_Evidence(t *testing.T) {
	const t0 = "2026-01-01T10:00:00Z"
	loop := func(count int, end string) string {
		return fmt.Sprintf(`{"name":"reader","restartCount":%d,"state":{"waiting":{"reason":"CrashLoopBackOff"}},
			"lastState":{"terminated":{"exitCode":1,"startedAt":%q,"finishedAt":%q}}}`, count, t0, end)
	}
	pull := func(message string) string {
		return fmt.Sprintf(`{"name":"reader","state":{"waiting":{"reason":"ErrImagePull","message":%q}}}`, message)
	}
	for name, c := range map[string]struct {
		before, status string
		kind           Failure
	}{
		"after nine minutes":   {"", loop(1, "2026-01-01T10:09:00Z"), Crash},
		"after it was ready":   {`{"name":"reader","ready":true,"restartCount":1,"state":{"running":{}}}`, loop(1, "2026-01-01T10:00:30Z"), Crash},
		"never ready":          {"", loop(1, "2026-01-01T10:00:30Z"), FailedDeployment},
		"the registry is away": {"", pull("failed to pull image: dial tcp 10.0.0.9:443: i/o timeout"), None},
		"there is no image":    {"", pull("failed to pull image: reader:44: not found"), FailedDeployment},
		"beside a sidecar":     {"", `{"name":"proxy","ready":true,"state":{"running":{}}},{"name":"reader","state":{"terminated":{"exitCode":1}}}`, Crash},
	} {
		t.Run(name, func(t *testing.T) {
			a := &apiServer{}
			k := cluster(t, a)
			var e Evidence
			for _, status := range []string{c.before, c.status} {
				a.pods = strings.Replace(podOf("new", t0, status), `"status"`, `"spec":{"containers":[{"name":"reader"},{"name":"proxy"}]},"status"`, 1)
				k.next = time.Time{}
				var err error
				if e, err = k.Observe(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if kind, evidence := Classify(e, Limits{}); kind != c.kind {
				t.Errorf("%v from %q, want %v", kind, evidence, c.kind)
			}
		})
	}
}

// Claim: a redeploy switches to another build, not to a revision of the same build with a lower
// HAWSER_SHED.
func TestKubernetes_RedeployAfterShed(t *testing.T) {
	of := func(name string, revision int, image, env string) string {
		return fmt.Sprintf(`{"metadata":{"name":%q,"annotations":{%q:"%d"}},"spec":{"template":{"spec":{"containers":[{"name":"reader","image":%q%s}]}}}}`,
			name, revisionLabel, revision, image, env)
	}
	a := &apiServer{replicasets: strings.Join([]string{
		of("a", 10, "reader:42", ""), of("b", 11, "reader:43", ""), of("c", 12, "reader:43", `,"env":[{"name":"HAWSER_SHED","value":"1"}]`),
	}, ",")}
	if err := cluster(t, a).Act(t.Context(), Redeploy, agent.Decision{}); err != nil {
		t.Fatal(err)
	}
	if did := a.done(); len(did) != 1 || !strings.Contains(did[0], "reader:42") {
		t.Errorf("did %q", did)
	}
}

// Claim: a finished agent is scaled to zero, because its deployment would restart it. The API
// server is polled once per second.
func TestKubernetes_Done(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := &apiServer{pods: podOf("new", "2026-01-01T10:00:00Z", `{"name":"reader","ready":true,"state":{"running":{}}}`)}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		began := time.Now()
		a.onAsked = func() {
			if a.asked == 4 {
				a.pods = podOf("new", "2026-01-01T10:00:00Z", `{"name":"reader","state":{"terminated":{"exitCode":0}}}`)
			}
		}
		if err := Supervise(ctx, Config{Agent: "reader", Client: simtest.Start(t), Subject: cluster(t, a), Logger: slog.New(slog.DiscardHandler)}); err != nil {
			t.Fatal(err)
		}
		if did := a.done(); len(did) != 1 || !strings.HasSuffix(did[0], `{"spec":{"replicas":0}}`) || time.Since(began) < 3*time.Second {
			t.Errorf("after %v and %d questions: did %q", time.Since(began), a.asked, did)
		}
	})
}
