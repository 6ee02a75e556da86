// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package recovery_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/recovery"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// envRole is the environment variable that selects the role of a child process of this test binary.
const envRole = "RECOVERY_ROLE"

// roles maps each role to its main function.
var roles = map[string]func() error{
	"judge":   runChecker,
	"drilled": drilled,
	"waits": func() error { // waits for messages forever
		return playAgent(1, func(ctx context.Context, t *agent.Turn[work]) error {
			_, err := t.Message(ctx)
			return err
		})
	},
	"rare": func() error { // saves only once in several hours
		return playAgent(1_000_000, func(ctx context.Context, _ *agent.Turn[work]) error {
			sleepUnless(ctx, 50*time.Millisecond)
			return nil
		})
	},
	"hangs": func() error { // hangs in its first step
		return playAgent(1, func(ctx context.Context, _ *agent.Turn[work]) error {
			<-ctx.Done()
			return ctx.Err()
		})
	},
	"picky": picky,
	"supervises": func() error { // runs a script that records its identity and the request to exit
		c, err := dialStore()
		if err != nil {
			return err
		}
		script := `exec 2>/dev/null; trap 'echo > "$FILE.told"; exit' TERM; echo "$HAWSER_INSTANCE" > "$FILE.new"; mv "$FILE.new" "$FILE"; i=0; while [ $i -lt 600 ]; do sleep 0.1; i=$((i+1)); done`
		_, err = recovery.StartProcess(context.Background(), recovery.Process{
			Agent: os.Getenv(recovery.EnvAgent), Client: c, Builds: []recovery.Build{{Name: "1", Command: []string{"sh", "-c", script}}},
		})
		if err == nil {
			time.Sleep(time.Hour) // until the test kills it
		}
		return err
	},
}

func TestMain(m *testing.M) {
	if play := roles[os.Getenv(envRole)]; play != nil {
		go endWithParent(os.Getppid())
		err := play()
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		os.Exit(recovery.ExitCode(err))
	}
	os.Exit(m.Run())
}

// endWithParent exits a child process if the test was killed before it could stop the child.
func endWithParent(parent int) {
	for os.Getppid() == parent {
		time.Sleep(time.Second)
	}
	os.Exit(1)
}

// dialStore connects a child process to the store under its instance name.
func dialStore() (*client.Client, error) {
	return client.Dial(client.Config{Endpoints: strings.Split(os.Getenv(envEndpoints), ","), Instance: os.Getenv(recovery.EnvInstance)})
}

func playAgent(every int, step agent.Step[work]) error {
	c, err := dialStore()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	ctx, stop := signalContext()
	defer stop()
	cfg := agent.Config[work]{Name: os.Getenv(recovery.EnvAgent), Every: every, TTL: drillTTL, Grace: 100 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)}
	return agent.Run(ctx, c, cfg, step)
}

// picky runs an agent that exits with an error unless its newest state is "good". The agent does
// not roll back by itself, so its supervisor must do that.
func picky() error {
	c, err := dialStore()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	cp, err := c.Agent(os.Getenv(recovery.EnvAgent)).Restore(context.Background())
	if err == nil && string(cp.State) != "good" {
		err = fmt.Errorf("%q: %w", cp.State, hawser.ErrCorrupt)
	}
	return err
}

// as returns a build that runs this test binary in the given role.
func as(role string, c *hawsertest.Cluster, env ...string) recovery.Build {
	var endpoints []string
	for i := range c.Size() {
		endpoints = append(endpoints, c.Endpoint(i))
	}
	env = append(env, envRole+"="+role, envEndpoints+"="+strings.Join(endpoints, ","))
	return recovery.Build{Name: role, Command: []string{os.Args[0]}, Env: env}
}

// supervised is a process under supervision.
type supervised struct {
	*recovery.Child

	mu        sync.Mutex
	decisions []agent.Decision
	ended     chan error
}

// superviseProcess supervises a process until the test ends.
func superviseProcess(t *testing.T, p recovery.Process, cfg recovery.Config) *supervised {
	t.Helper()
	child, err := recovery.StartProcess(t.Context(), p)
	if err != nil {
		t.Fatal(err)
	}
	w := &supervised{Child: child, ended: make(chan error, 1)}
	cfg.Agent, cfg.Client, cfg.Subject, cfg.Logger = p.Agent, p.Client, child, slog.New(slog.DiscardHandler)
	cfg.OnDecision = func(d agent.Decision) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.decisions = append(w.decisions, d)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { w.ended <- recovery.Supervise(ctx, cfg) })
	t.Cleanup(func() {
		cancel()
		running.Wait()
		_ = child.Close()
	})
	return w
}

func (w *supervised) made() []agent.Decision {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.decisions)
}

// outcomes returns the decisions whose outcome is known.
func (w *supervised) outcomes() []agent.Decision {
	return slices.DeleteFunc(w.made(), func(d agent.Decision) bool { return d.Outcome == "" })
}

// Claim: an agent does not count as stuck while it waits for messages or for ownership, or if it
// saves rarely. A hanging agent does count as stuck, and merely owning the agent does not make its
// restart successful. Method: watch the waiting agents until the hang has been detected twice.
func TestSupervise_DeclaredWaits(t *testing.T) {
	testutil.Long(t)
	cluster := hawsertest.StartCluster(t, 1)
	c := cluster.Client()
	if _, err := c.Agent("passive").Claim(t.Context()); err != nil {
		t.Fatal(err)
	}
	wards := map[string]*supervised{}
	for name, role := range map[string]string{"waits": "waits", "rare": "rare", "passive": "rare", "hangs": "hangs"} {
		p := recovery.Process{Agent: name, Client: c, Builds: []recovery.Build{as(role, cluster)}, Grace: time.Second}
		wards[name] = superviseProcess(t, p, recovery.Config{
			Limits: recovery.Limits{IdleAfter: 3 * time.Second}, Pause: time.Millisecond, VerifyWithin: time.Second,
		})
	}
	cluster.Eventually("the one that hangs is found twice", func() error {
		if d := wards["hangs"].outcomes(); len(d) < 2 {
			return fmt.Errorf("decisions %+v", d)
		}
		return nil
	})
	for _, d := range wards["hangs"].outcomes() {
		if d.Failure != "stuck" || d.Outcome == "recovered" {
			t.Errorf("the one that hangs: %v", d)
		}
	}
	for _, name := range []string{"waits", "rare", "passive"} {
		if d := wards[name].made(); len(d) > 0 {
			t.Errorf("%s: %v", name, d)
		}
	}
}

// Claim: if a standby is killed repeatedly, the supervisor counts crashes and does not roll back to
// an older build.
func TestSupervise_PassiveIsKilled(t *testing.T) {
	cluster := hawsertest.StartCluster(t, 1, simtest.Alone)
	c := cluster.Client()
	if _, err := c.Agent("a").Claim(t.Context()); err != nil {
		t.Fatal(err)
	}
	older := as("rare", cluster)
	older.Name = "older"
	w := superviseProcess(t, recovery.Process{
		Agent: "a", Client: c, Builds: []recovery.Build{as("rare", cluster), older}, ReadyAfter: 100 * time.Millisecond,
	}, recovery.Config{Pause: time.Millisecond, VerifyWithin: 200 * time.Millisecond})
	for killed := 1; killed <= 3; killed++ {
		cluster.Eventually("it is ready", func() error {
			if e, err := w.Observe(t.Context()); err != nil || !e.Ready || e.Exit != nil {
				return fmt.Errorf("%+v, %w", e, err)
			}
			return nil
		})
		if err := syscall.Kill(w.PID(), syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		cluster.Eventually("it is started again", func() error {
			if d := w.outcomes(); len(d) < killed {
				return fmt.Errorf("decisions %+v", d)
			}
			return nil
		})
	}
	for _, d := range w.made() {
		if d.Failure != "crash" || d.Action != "restart" {
			t.Errorf("decided %v", d)
		}
	}
	if w.Build() != "rare" {
		t.Errorf("it runs build %q", w.Build())
	}
}

// Claim: if a program rejects its state, the supervisor tries each older state once, until the
// program resumes.
func TestSupervise_RollsBackToTheLastGood(t *testing.T) {
	cluster := hawsertest.StartCluster(t, 1, simtest.Alone)
	c := cluster.Client()
	for _, state := range []string{"older", "good", "bad", "worse", "bad"} {
		if _, err := c.Agent("a").Save(t.Context(), []byte(state), client.Overwrite()); err != nil {
			t.Fatal(err)
		}
	}
	w := superviseProcess(t, recovery.Process{Agent: "a", Client: c, Builds: []recovery.Build{as("picky", cluster)}}, recovery.Config{Pause: time.Millisecond})
	select {
	case err := <-w.ended:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(30 * time.Second):
		t.Fatalf("it is not done; decisions %v", w.made())
	}
	cp, err := c.Agent("a").Restore(t.Context())
	if err != nil || string(cp.State) != "good" || cp.Version.Number != aged.Version(7) {
		t.Errorf("version %d is %q, %v; want 7, after one of the worse state", cp.Version.Number, cp.State, err)
	}
}

// Claim: if a program rejects a state that another process is using, the supervisor waits for the
// other process and does not disturb it.
func TestSupervise_RefusesWhatOthersUse(t *testing.T) {
	cluster := hawsertest.StartCluster(t, 1, simtest.Alone)
	c := cluster.Client()
	claim, err := c.Agent("a").Claim(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, state := range []string{"good", "newer"} {
		if _, err := claim.Save(t.Context(), []byte(state)); err != nil {
			t.Fatal(err)
		}
	}
	w := superviseProcess(t, recovery.Process{Agent: "a", Client: c, Builds: []recovery.Build{as("picky", cluster)}}, recovery.Config{Attempts: 2, Pause: time.Millisecond})
	select {
	case err := <-w.ended:
		t.Fatalf("the supervisor ended with %v; decisions %v", err, w.made())
	case <-time.After(2 * time.Second):
	}
	cp, err := c.Agent("a").Restore(t.Context())
	if err != nil || string(cp.State) != "newer" || claim.Err() != nil || agent.Allowed(t.Context(), c, "a") != nil {
		t.Errorf("version %d is %q, %v; the owner's claim: %v", cp.Version.Number, cp.State, err, claim.Err())
	}
	if _, err := claim.Save(t.Context(), []byte("good")); err != nil {
		t.Fatal(err)
	}
	if err := claim.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-w.ended:
		if err != nil {
			t.Errorf("with the state of the other one: %v", err)
		}
	case <-time.After(30 * time.Second):
		t.Errorf("it does not go on; decisions %v", w.made())
	}
}

// overlapWriter detects concurrent writes.
type overlapWriter struct {
	busy, overlaps atomic.Bool
	bytes          atomic.Int64
}

func (w *overlapWriter) Write(b []byte) (int, error) {
	if w.busy.Swap(true) {
		w.overlaps.Store(true)
	}
	time.Sleep(time.Millisecond)
	w.bytes.Add(int64(len(b)))
	w.busy.Store(false)
	return len(b), nil
}

// Claim: by the time a process's exit is reported, its children have exited too, and cannot run
// alongside the next process. Method: the child writes to a file for as long as it lives.
func TestStartProcess_LeavesNothingBehind(t *testing.T) {
	cluster := hawsertest.StartCluster(t, 1, simtest.Alone)
	file := filepath.Join(t.TempDir(), "beats")
	script := `while :; do echo >> ` + file + `; sleep 0.01; done & wait`
	child, err := recovery.StartProcess(t.Context(), recovery.Process{
		Agent: "a", Client: cluster.Client(), Builds: []recovery.Build{{Name: "1", Command: []string{"sh", "-c", script}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = child.Close() }()
	cluster.Eventually("it works", func() error { _, err := os.Stat(file); return err })
	if err := syscall.Kill(child.PID(), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	cluster.Eventually("its end is known", func() error {
		if e, err := child.Observe(t.Context()); err != nil || e.Exit == nil {
			return fmt.Errorf("%+v, %w", e, err)
		}
		return nil
	})
	before, err := os.ReadFile(file)
	time.Sleep(200 * time.Millisecond)
	if after, _ := os.ReadFile(file); err != nil || len(after) != len(before) {
		t.Errorf("what it has left behind goes on, %v", err)
	}
}

// Claim: writes from a process's stdout and stderr are serialized.
func TestStartProcess_Output(t *testing.T) {
	c := hawsertest.Start(t)
	var out overlapWriter
	script := `i=0; while [ $i -lt 200 ]; do echo out; echo err >&2; i=$((i+1)); done`
	child, err := recovery.StartProcess(t.Context(), recovery.Process{
		Agent: "a", Client: c, Output: &out, Builds: []recovery.Build{{Name: "1", Command: []string{"sh", "-c", script}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = child.Close() }()
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		if e, err := child.Observe(t.Context()); err != nil || e.Exit != nil || time.Now().After(end) {
			break
		}
	}
	if out.overlaps.Load() || out.bytes.Load() != 200*8 {
		t.Errorf("%d bytes, two at once: %t", out.bytes.Load(), out.overlaps.Load())
	}
}

// Claim: a new supervisor stops the orphans of a killed supervisor and releases their claims. It
// leaves the processes of live supervisors alone.
func TestStartProcess_EndsOrphans(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells who has started a process")
	}
	cluster := hawsertest.StartCluster(t, 1, simtest.Alone)
	dir := t.TempDir()
	// supervisor starts a supervisor, and returns it with the instance name of its process.
	supervisor := func(name string) (cmd *exec.Cmd, instance string) {
		t.Helper()
		file := filepath.Join(dir, name)
		build := as("supervises", cluster, recovery.EnvAgent+"=a", "FILE="+file)
		cmd = exec.Command(build.Command[0])
		cmd.Env = append(os.Environ(), build.Env...)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
		cluster.Eventually("its process runs", func() error {
			text, err := os.ReadFile(file)
			instance = strings.TrimSpace(string(text))
			return err
		})
		return cmd, instance
	}
	_, _ = supervisor("lives")
	dead, instance := supervisor("dead")
	if err := dead.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = dead.Wait()
	orphan, err := client.Dial(client.Config{Endpoints: []string{cluster.Endpoint(0)}, Instance: instance})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = orphan.Close() }()
	if _, err := orphan.Agent("a").Claim(t.Context(), client.TTL(time.Minute)); err != nil {
		t.Fatal(err)
	}
	child, err := recovery.StartProcess(t.Context(), recovery.Process{
		Agent: "a", Client: cluster.Client(), Builds: []recovery.Build{{Name: "1", Command: []string{"true"}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = child.Close() }()
	if _, err := os.Stat(filepath.Join(dir, "dead.told")); err != nil {
		t.Errorf("the orphan goes on: %v", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "lives.told")); err == nil {
		t.Error("a process was ended whose supervisor lives")
	}
	if _, err := cluster.Client().Agent("a").Claim(t.Context(), client.NoWait()); err != nil {
		t.Errorf("what the orphan owned is not free: %v", err)
	}
}
