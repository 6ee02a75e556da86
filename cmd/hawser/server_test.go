// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/tracing"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// singleNodeArgs returns the arguments for a single-node cluster on free ports.
func singleNodeArgs(dir string, more ...string) []string {
	return append([]string{
		"server", "--name", "n1", "--data-dir", dir, "--bootstrap-expect", "1", "--client-addr", "127.0.0.1:0",
		"--peer-addr", "127.0.0.1:0", "--gossip-addr", "127.0.0.1:0", "--http-addr", "127.0.0.1:0",
	}, more...)
}

// startNode starts a process that is killed when the test ends.
func startNode(t *testing.T, args ...string) *localcluster.Process {
	t.Helper()
	p, err := localcluster.Start(localcluster.Command{Path: cmdtest.Program(t), Args: args, Log: filepath.Join(t.TempDir(), "log")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Kill() })
	return p
}

// waitExit waits until a process exits, and returns its exit code.
func waitExit(t *testing.T, p *localcluster.Process) int {
	t.Helper()
	select {
	case <-p.Done():
	case <-time.After(cmdtest.CommandTimeout):
		t.Fatalf("still runs; its log:\n%s", p.Tail(4000))
	}
	return p.ExitCode()
}

// waitLog waits until the log of a process contains text.
func waitLog(t *testing.T, p *localcluster.Process, text string) {
	t.Helper()
	deadline := time.After(cmdtest.CommandTimeout)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !strings.Contains(p.Tail(1<<20), text) {
		select {
		case <-tick.C:
		case <-p.Done():
			t.Fatalf("ended with %d before it logged %q:\n%s", p.ExitCode(), text, p.Tail(4000))
		case <-deadline:
			t.Fatalf("did not log %q:\n%s", text, p.Tail(4000))
		}
	}
}

// Claim: a node whose port is taken exits with code 1 and names the address.
func TestServer_PortTaken(t *testing.T) {
	t.Parallel()
	for _, which := range []string{"client-addr", "peer-addr", "gossip-addr", "http-addr"} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		p := startNode(t, singleNodeArgs(t.TempDir(), "--"+which, l.Addr().String())...)
		if code := waitExit(t, p); code != cmdutil.ExitFailure || !strings.Contains(p.Tail(4000), l.Addr().String()) {
			t.Errorf("--%s: exit code %d\n%s", which, code, p.Tail(4000))
		}
		_ = l.Close()
	}
}

// Claim: a data directory belongs to one process and one node. A second process and a node with
// another name are rejected with the exit code for directory errors, and the first process keeps
// running.
func TestServer_DirectoryInUseAndOfAnotherNode(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	dir := f.Nodes()[0].Dir
	f.Want(t, cmdutil.ExitOK, "one", "state", "save", "a")
	second := startNode(t, singleNodeArgs(dir)...)
	if code := waitExit(t, second); code != halt.Directory.ExitCode() || !strings.Contains(second.Tail(4000), dir) {
		t.Errorf("directory in use: exit code %d\n%s", code, second.Tail(4000))
	}
	f.Want(t, cmdutil.ExitOK, "two", "state", "save", "a")
	ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
	defer cancel()
	if err := f.StopAll(ctx); err != nil {
		t.Fatal(err)
	}
	other := startNode(t, singleNodeArgs(dir, "--name", "n9", "--cluster-secret-file", f.Secret)...)
	if code := waitExit(t, other); code != halt.Directory.ExitCode() || !strings.Contains(other.Tail(4000), "n9") {
		t.Errorf("directory of another node: exit code %d\n%s", code, other.Tail(4000))
	}
	if err := f.StartAll(); err != nil {
		t.Fatal(err)
	}
	f.WaitReady(t)
	if got := f.Want(t, cmdutil.ExitOK, "", "state", "restore", "a"); got.Stdout != "two" {
		t.Errorf("restored %q", got.Stdout)
	}
}

// Claim: a node with a different secret cannot join, logs the reason, and does not disturb the
// cluster.
func TestServer_WrongSecret(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	wrong := filepath.Join(t.TempDir(), "wrong")
	if got := command(t, nil, "secret", "generate", "-f", wrong); got.Code != cmdutil.ExitOK {
		t.Fatal(got.Stderr)
	}
	stranger := startNode(t, "server", "--name", "n2", "--data-dir", t.TempDir(), "--client-addr", "127.0.0.1:0",
		"--peer-addr", "127.0.0.1:0", "--gossip-addr", "127.0.0.1:0", "--http-addr", "127.0.0.1:0",
		"--cluster-secret-file", wrong, "--join", f.Nodes()[0].Peer)
	waitLog(t, stranger, "secret")
	members := cmdtest.Decode[[]jsonview.Member](t, f.Want(t, cmdutil.ExitOK, "", "cluster", "members", "-o", "json").Stdout)
	if len(members) != 1 {
		t.Errorf("members: %+v", members)
	}
	f.Want(t, cmdutil.ExitOK, "one", "state", "save", "a")
}

// Claim: invalid flags make the server exit with a usage error that names the field.
func TestServer_InvalidFlags(t *testing.T) {
	t.Parallel()
	bin := cmdtest.Program(t)
	for _, test := range []struct {
		args []string
		text string
	}{
		{[]string{"server"}, "data directory"},
		{singleNodeArgs(""), "data directory"},
		{singleNodeArgs(t.TempDir(), "--name", "Not A Name"), "Not A Name"},
		{singleNodeArgs(t.TempDir(), "--client-addr", "nowhere"), "nowhere"},
		{singleNodeArgs(t.TempDir(), "--client-addr", "0.0.0.0:0"), "TLS"},
		{singleNodeArgs(t.TempDir(), "--peer-addr", "0.0.0.0:0"), "secret"},
		{singleNodeArgs(t.TempDir(), "--log-store", "paper"), "paper"},
		{singleNodeArgs(t.TempDir(), "--bootstrap-expect", "3"), "secret"},
		{singleNodeArgs(t.TempDir(), "--bootstrap-expect", "0"), "join"},
	} {
		got := cmdtest.Execute(t, bin, "", nil, test.args...)
		if got.Code != cmdutil.ExitUsage || !strings.Contains(got.Stderr, test.text) {
			t.Errorf("%v: exit code %d, stderr %q; want %q", test.args, got.Code, got.Stderr, test.text)
		}
	}
}

// Claim: SIGHUP does not stop a server, and SIGTERM stops it gracefully with exit code 0. The
// environment also sets flags. The log shows the configuration, but never the secret.
func TestServer_EnvironmentAndSignal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	secret := filepath.Join(t.TempDir(), "secret")
	if got := command(t, nil, "secret", "generate", "-f", secret); got.Code != cmdutil.ExitOK {
		t.Fatal(got.Stderr)
	}
	p, err := localcluster.Start(localcluster.Command{
		Path: cmdtest.Program(t), Args: []string{"server", "--name", "n7"}, Log: filepath.Join(t.TempDir(), "log"),
		Env: append(os.Environ(), "HAWSER_DATA_DIR="+dir, "HAWSER_NAME=ignored", "HAWSER_CLIENT_ADDR=127.0.0.1:0", "HAWSER_PEER_ADDR=127.0.0.1:0",
			"HAWSER_GOSSIP_ADDR=127.0.0.1:0", "HAWSER_HTTP_ADDR=127.0.0.1:0", "HAWSER_BOOTSTRAP_EXPECT=1", "HAWSER_LOG_FORMAT=json",
			"HAWSER_CLUSTER_SECRET_FILE="+secret, "HAWSER_LOG_LEVEL=debug"),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Kill() })
	waitLog(t, p, `"msg":"effective configuration"`)
	waitLog(t, p, `"name":"n7"`)
	waitLog(t, p, `"msg":"node started"`)
	if err := p.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	waitLog(t, p, "reloading the client port's certificate")
	if err := p.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := waitExit(t, p); code != cmdutil.ExitOK {
		t.Errorf("exit code %d:\n%s", code, p.Tail(4000))
	}
	value, err := os.ReadFile(secret)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(p.Tail(1<<20), strings.TrimSpace(string(value))) {
		t.Error("the log holds the secret")
	}
}

func TestProfiler_PortIsChecked(t *testing.T) {
	for _, check := range [][]string{nil, {"--check"}} {
		got := command(t, nil, append([]string{"server", "--data-dir", t.TempDir(), "--name", "n1", "--bootstrap-expect", "1", "--pprof", "70000"}, check...)...)
		if got.Code != cmdutil.ExitUsage || !strings.Contains(got.Stderr, "--pprof 70000: expected a port") {
			t.Errorf("%v: code %d, %s", check, got.Code, got.Stderr)
		}
	}
}

// Claim: a single trace covers the client, the called node, the leader and the storage engine. This
// also holds for multiplexed calls and for HTTP. Untraced calls send no spans.
func TestTraces_LeadToTheEngine(t *testing.T) {
	t.Parallel()
	seen := &cmdtest.Collector{All: map[string]cmdtest.Span{}}
	server := httptest.NewServer(seen)
	t.Cleanup(server.Close)
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, 2)
	if err != nil {
		t.Fatal(err)
	}
	f := cmdtest.StartClusterWith(t, dir, plan, nil, "--trace-to", server.URL)
	follower := f.Nodes()[1-f.Leader(t)]

	recorded := tracetest.NewInMemoryExporter()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSyncer(recorded))
	c, err := client.Dial(client.Config{Endpoints: []string{follower.Client}, OnlyEndpoints: true, DialOptions: tracing.DialOptions(provider)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if _, err := c.Agent("quiet").Save(t.Context(), []byte("0")); err != nil { // this first save opens the multiplexed stream
		t.Fatal(err)
	}
	const save = "hawser.v1.State/Save"
	var traces []string
	a := c.Agent("a")
	for _, state := range []string{"1", "2"} {
		recorded.Reset()
		ctx, turn := provider.Tracer("test").Start(t.Context(), "a turn of an agent")
		if _, err := a.Save(ctx, []byte(state)); err != nil {
			t.Fatal(err)
		}
		turn.End()
		traces = append(traces, turn.SpanContext().TraceID().String())
		if sent := recorded.GetSpans(); len(sent) != 2 || sent[0].Name != save || sent[0].Parent.SpanID() != turn.SpanContext().SpanID() {
			t.Errorf("the client has recorded %v", sent)
		}
	}

	const trace = "0af7651916cd43dd8448eb211c80319c"
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+follower.HTTP+"/v1/state/web", strings.NewReader("3"))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Traceparent", "00-"+trace+"-b7ad6b7169203331-01")
	resp, err := http.DefaultClient.Do(req)
	if err != nil || resp.StatusCode >= 300 {
		t.Fatal(resp, err)
	}
	_ = resp.Body.Close()
	for _, trace := range traces {
		for _, stage := range []string{"queue", "log and commit", "apply"} {
			// Expect three save spans: one for the node that the client called, one for the call
			// that this node forwarded, and one for the leader. The client's own span is not
			// exported.
			seen.Await(t, trace, stage, save, save, save, stage)
		}
	}
	seen.Await(t, trace, "apply", save, save, save, save, "apply") // the first save span is the call from the HTTP API to its own node
	seen.Mu.Lock()
	defer seen.Mu.Unlock()
	for _, one := range seen.All {
		if one.Parent == "" {
			t.Errorf("%+v belongs to no caller", one)
		}
	}
}
