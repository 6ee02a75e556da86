// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// apiServer is a fake API server that returns canned responses and records mutations.
type apiServer struct {
	mu                            sync.Mutex
	pods, replicasets, deployment string
	did                           []string
	// asked counts the requests that list pods. onChange, if not nil, is called for each mutation.
	// onAsked, if not nil, is called for each request that lists pods.
	asked             int
	onChange, onAsked func()
}

func (a *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != "Bearer secret" {
		http.Error(w, `{"message":"Unauthorized"}`, http.StatusUnauthorized)
		return
	}
	body, _ := io.ReadAll(r.Body)
	a.mu.Lock()
	defer a.mu.Unlock()
	selected := r.URL.Query().Get("labelSelector") == "app=reader"
	switch path := r.Method + " " + r.URL.Path; {
	case path == "GET /api/v1/namespaces/crew/pods" && selected:
		if a.asked++; a.onAsked != nil {
			a.onAsked()
		}
		fmt.Fprintf(w, `{"items":[%s]}`, a.pods)
	case path == "GET /apis/apps/v1/namespaces/crew/replicasets" && selected:
		fmt.Fprintf(w, `{"items":[%s]}`, a.replicasets)
	case path == "GET /apis/apps/v1/namespaces/crew/deployments/reader":
		fmt.Fprint(w, a.deployment)
	case strings.HasPrefix(path, "DELETE /api/v1/namespaces/crew/pods/"), path == "PATCH /apis/apps/v1/namespaces/crew/deployments/reader":
		a.did = append(a.did, strings.TrimSpace(r.Method+" "+r.Header.Get("Content-Type")+" "+r.URL.Path+" "+string(body)))
		if a.onChange != nil {
			a.onChange()
		}
		fmt.Fprint(w, "{}")
	default:
		http.NotFound(w, r)
	}
}

func cluster(t *testing.T, a *apiServer) *Kubernetes {
	t.Helper()
	return &Kubernetes{
		Server: simtest.Serve(t, a), Namespace: "crew", Deployment: "reader", Selector: "app=reader",
		Token: func() (string, error) { return "secret\n", nil },
	}
}

func (a *apiServer) done() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.did)
}

// replica returns a replicaset that stores one revision of the deployment.
func replica(revision int, image string) string {
	return fmt.Sprintf(`{"metadata":{"name":%q,"annotations":{%q:"%d"}},"spec":{"template":{"metadata":{"labels":{"app":"reader","pod-template-hash":"x"}},"spec":{"image":%q}}}}`,
		"reader-"+image, revisionLabel, revision, image)
}

func podOf(name, created, status string) string {
	return fmt.Sprintf(`{"metadata":{"name":%q,"creationTimestamp":%q},"status":{"containerStatuses":[%s]}}`, name, created, status)
}

// Claim: the status of the newest pod yields the same kinds of evidence as a process.
func TestKubernetes_Observe(t *testing.T) {
	const t0, t1 = "2026-01-01T10:00:00Z", "2026-01-01T10:01:00Z"
	terminated := func(code int, reason string) string {
		return fmt.Sprintf(`{"terminated":{"exitCode":%d,"reason":%q,"startedAt":%q,"finishedAt":%q}}`, code, reason, t0, t1)
	}
	for name, c := range map[string]struct {
		status string
		kind   Failure
		ready  bool
	}{
		"it runs":              {`{"name":"main","ready":true,"state":{"running":{}}}`, None, true},
		"it starts":            {`{"name":"main","ready":false,"state":{"waiting":{"reason":"ContainerCreating"}}}`, None, false},
		"it has crashed":       {`{"name":"main","restartCount":0,"state":` + terminated(1, "Error") + `}`, Crash, false},
		"it crashes":           {`{"name":"main","restartCount":3,"state":{"waiting":{"reason":"CrashLoopBackOff"}},"lastState":` + terminated(1, "Error") + `}`, FailedDeployment, false},
		"it ran well for long": {`{"name":"main","restartCount":3,"state":` + strings.Replace(terminated(1, "Error"), t1, "2026-01-02T10:00:00Z", 1) + `}`, Crash, true},
		"it has no memory":     {`{"name":"main","restartCount":3,"state":{"waiting":{"reason":"CrashLoopBackOff"}},"lastState":` + terminated(137, "OOMKilled") + `}`, ExhaustedResources, false},
		"no such image":        {`{"name":"main","state":{"waiting":{"reason":"ImagePullBackOff","message":"not found"}}}`, FailedDeployment, false},
		"the state is bad":     {`{"name":"main","state":` + terminated(ExitCorruptState, "Error") + `}`, CorruptState, false},
		"it is done":           {`{"name":"main","state":` + terminated(0, "Completed") + `}`, None, false},
		"nothing is known":     {``, None, false},
		"it has no state":      {`{"name":"main","state":{"waiting":null}}`, None, false},
		"another container":    {`{"name":"proxy","state":` + terminated(1, "Error") + `},{"name":"main","ready":true}`, None, true},
	} {
		t.Run(name, func(t *testing.T) {
			k := cluster(t, &apiServer{pods: podOf("old", t0, `{"name":"main","state":`+terminated(9, "")+`}`) + "," + podOf("new", t1, c.status)})
			k.Container = "main"
			e, err := k.Observe(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if kind, evidence := Classify(e, Limits{}); kind != c.kind || e.Ready != c.ready {
				t.Errorf("%v (ready %t) from %q, want %v", kind, e.Ready, evidence, c.kind)
			}
		})
	}
	k := cluster(t, &apiServer{})
	if e, err := k.Observe(t.Context()); err != nil || e.Exit != nil {
		t.Errorf("without a pod: %+v, %v", e, err)
	}
	k.Token, k.next = nil, time.Time{}
	if _, err := k.Observe(t.Context()); err == nil || !strings.Contains(err.Error(), "401") {
		t.Errorf("without a token: %v", err)
	}
}

// Claim: each action sends the matching request to the API server.
func TestKubernetes_Act(t *testing.T) {
	const deployment = "/apis/apps/v1/namespaces/crew/deployments/reader"
	for action, want := range map[Action]string{
		Restart:  "DELETE application/json /api/v1/namespaces/crew/pods/new",
		HandOver: "DELETE application/json /api/v1/namespaces/crew/pods/new",
		Stop:     `PATCH application/strategic-merge-patch+json ` + deployment + ` {"spec":{"replicas":0}}`,
		Shed:     `PATCH application/strategic-merge-patch+json ` + deployment + ` {"spec":{"template":{"spec":{"containers":[{"env":[{"name":"HAWSER_SHED","value":"3"}],"name":"main"}]}}}}`,
		Redeploy: `PATCH application/json-patch+json ` + deployment + ` [{"op":"replace","path":"/spec/template","value":{"metadata":{"labels":{"app":"reader"}},"spec":{"image":"42"}}}]`,
	} {
		t.Run(action.String(), func(t *testing.T) {
			a := &apiServer{
				pods:        podOf("old", "2026-01-01T10:00:00Z", "") + "," + podOf("new", "2026-01-01T11:00:00Z", ""),
				replicasets: replica(9, "41") + "," + replica(11, "43") + "," + replica(10, "42"),
				deployment:  `{"spec":{"template":{"spec":{"containers":[{"name":"proxy"},{"name":"main","env":[{"name":"OTHER","value":"1"},{"name":"HAWSER_SHED","value":"2"}]}]}}}}`,
			}
			k := cluster(t, a)
			k.Container = "main"
			if err := k.Act(t.Context(), action, agent.Decision{}); err != nil {
				t.Fatal(err)
			}
			if !slices.Equal(a.did, []string{want}) {
				t.Errorf("did %q\nwant %q", a.did, want)
			}
		})
	}
	only := &apiServer{replicasets: `{}`}
	if err := cluster(t, only).Act(t.Context(), Redeploy, agent.Decision{}); err == nil || len(only.did) != 0 {
		t.Errorf("redeployed without an older revision: %v, %q", err, only.did)
	}
}

// Claim: the supervisor rolls a crashing build back once, even though the build's pod still exists
// for a while. If the previous build also crashes, the deployment moves to an even older build, and
// not back to the newest build.
func TestKubernetes_RedeploysTheLastGood(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const crashes = `{"restartCount":3,"state":{"waiting":{"reason":"CrashLoopBackOff"}},"lastState":{"terminated":{"exitCode":1}}}`
		a := &apiServer{
			pods:        podOf("pod-43", "2026-01-01T10:00:00Z", crashes),
			replicasets: replica(9, "41") + "," + replica(10, "42") + "," + replica(11, "43"),
		}
		changed := 0
		a.onChange = func() { changed = a.asked }
		a.onAsked = func() {
			if len(a.did) == 0 || a.asked < changed+2 {
				return // simulate the delay with which Kubernetes applies a change
			}
			switch len(a.did) {
			case 1: // after a rollback, Kubernetes renumbers the old revision and records its earlier number
				again := strings.Replace(replica(12, "42"), `"annotations":{`, `"annotations":{"`+revisionHistory+`":"10",`, 1)
				a.replicasets = replica(9, "41") + "," + again + "," + replica(11, "43")
				a.pods = podOf("pod-42", "2026-01-01T11:00:00Z", crashes)
			case 2:
				a.pods = podOf("pod-41", "2026-01-01T12:00:00Z", `{"ready":true,"state":{"running":{}}}`)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		outcomes := []string{}
		err := Supervise(ctx, Config{
			Agent: "reader", Client: simtest.Start(t), Subject: cluster(t, a), Pause: time.Millisecond, VerifyWithin: 8 * time.Second, Logger: slog.New(slog.DiscardHandler),
			OnDecision: func(d agent.Decision) {
				if d.Outcome != "" {
					outcomes = append(outcomes, d.Outcome)
				}
				if len(outcomes) == 2 {
					cancel()
				}
			},
		})
		if err != nil {
			t.Error(err)
		}
		if did := a.done(); len(did) != 2 || !strings.Contains(did[0], `"image":"42"`) || !strings.Contains(did[1], `"image":"41"`) {
			t.Errorf("did %q", did)
		}
		if len(outcomes) != 2 || !strings.HasPrefix(outcomes[0], "failed: failed deployment") || !strings.HasPrefix(outcomes[1], "not known: it runs") {
			t.Errorf("outcomes %q", outcomes)
		}
	})
}

// Claim: an agent that hangs in its pod is detected from the store's data about the instance named
// after the pod.
func TestKubernetes_Stuck(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		store := simtest.StartCluster(t, 1, simtest.InMemory)
		inPod, err := simtest.Client(client.Config{Endpoints: []string{store.Endpoint(0)}, Instance: "pod-1-77-abc"})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = inPod.Close() }()
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		var running sync.WaitGroup
		defer running.Wait()
		running.Go(func() {
			cfg := agent.Config[int]{Name: "reader", Grace: time.Millisecond, Logger: slog.New(slog.DiscardHandler)}
			_ = agent.Run(ctx, inPod, cfg, func(ctx context.Context, _ *agent.Turn[int]) error {
				<-ctx.Done()
				return ctx.Err()
			})
		})
		a := &apiServer{pods: podOf("pod-1", "2026-01-01T10:00:00Z", `{"ready":true,"state":{"running":{}}}`)}
		err = Supervise(ctx, Config{
			Agent: "reader", Client: store.Client(), Subject: cluster(t, a), Limits: Limits{IdleAfter: time.Second}, Logger: slog.New(slog.DiscardHandler),
			OnDecision: func(agent.Decision) { cancel() },
		})
		if did := a.done(); err != nil || len(did) != 1 || !strings.HasPrefix(did[0], "DELETE") {
			t.Errorf("did %q, %v", did, err)
		}
	})
}

// Claim: a container that exits after a successful start is classified as a crash, and an
// unavailable registry is not. The agent's container is the first in the pod's spec, regardless of
// the order of the statuses.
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

// Claim: an agent that is asked to stop, for example by a liveness probe, exits with code 0 but has
// not finished. Its deployment keeps its replicas until the agent's last step.
func TestKubernetes_StoppedIsNotFinished(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const created = "2026-01-01T10:00:00Z"
		runs := podOf("new", created, `{"name":"reader","ready":true,"state":{"running":{}}}`)
		ended := podOf("new", created, `{"name":"reader","state":{"terminated":{"exitCode":0}}}`)
		store := simtest.StartCluster(t, 1, simtest.InMemory)
		c, err := simtest.Client(client.Config{Endpoints: []string{store.Endpoint(0)}, Instance: "new"})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		a := &apiServer{pods: runs}
		set := func(pods string) {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.pods = pods
		}
		asked := func(more int) {
			t.Helper()
			count := func() int {
				a.mu.Lock()
				defer a.mu.Unlock()
				return a.asked
			}
			for from := count(); count() < from+more; time.Sleep(10 * time.Millisecond) {
				if t.Context().Err() != nil {
					t.Fatal("the supervisor does not look")
				}
			}
		}
		var last atomic.Bool
		run := func(ctx context.Context) error {
			return agent.Run(ctx, c, agent.Config[int]{Name: "reader", Logger: slog.New(slog.DiscardHandler)}, func(ctx context.Context, turn *agent.Turn[int]) error {
				if last.Load() {
					return agent.Done
				}
				*turn.State++
				select {
				case <-ctx.Done():
				case <-time.After(100 * time.Millisecond):
				}
				return nil
			})
		}
		supervised := make(chan error, 1)
		go func() {
			supervised <- Supervise(t.Context(), Config{Agent: "reader", Client: store.Client(), Subject: cluster(t, a), Logger: slog.New(slog.DiscardHandler)})
		}()
		ctx, tell := context.WithCancel(t.Context())
		stopped := make(chan error, 1)
		go func() { stopped <- run(ctx) }()
		for {
			list, err := store.Client().Agent("reader").Health(t.Context())
			if err == nil && len(list) > 0 && list[0].Report.Steps > 0 {
				break
			}
			time.Sleep(10 * time.Millisecond)
		}
		asked(6)
		tell()
		if err := <-stopped; err != nil {
			t.Fatal(err)
		}
		set(ended)
		asked(3)
		if did := a.done(); len(did) != 0 {
			t.Fatalf("an agent that was told to end is taken for done: %q", did)
		}
		last.Store(true)
		set(runs)
		asked(1)
		if err := run(t.Context()); err != nil {
			t.Fatal(err)
		}
		set(ended)
		if err := <-supervised; err != nil {
			t.Fatal(err)
		}
		if did := a.done(); len(did) != 1 || !strings.HasSuffix(did[0], `{"spec":{"replicas":0}}`) {
			t.Errorf("did %q", did)
		}
	})
}
