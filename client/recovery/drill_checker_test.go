// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package recovery_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"testing"
	"time"
)

// work is the state of an agent in the drill: a hash chain over the checker's responses.
type work struct {
	N    int
	Hash string
}

func (w *work) add(answer string) {
	sum := sha256.Sum256([]byte(w.Hash + answer))
	w.N, w.Hash = w.N+1, hex.EncodeToString(sum[:])
}

// undisturbed returns the final state of an agent that suffers no faults.
func undisturbed(name string, steps int) (w work) {
	for n := range steps {
		w.add(answerTo(name, n))
	}
	return w
}

func answerTo(name string, n int) string { return fmt.Sprintf("answer %d to %s", n, name) }

// checker is the external resource that the agents use. It runs in its own process, records every
// step, prints each new step to standard output, and reports all violations at the end.
type checker struct {
	steps int // steps per agent

	mu     sync.Mutex
	told   *json.Encoder
	done   map[string]map[int]string // the idempotency key, by agent and step number
	keys   map[string]bool           // the idempotency keys that were accepted
	tokens map[string]uint64
	orders map[string]string // the instruction for each agent's next step
	result verdict
}

// notice is one line of the checker's output. It holds the checker's address, an agent's step
// count, or the time at which a new process began its first step.
type notice struct {
	URL   string
	Agent string
	Steps int
	Began bool
	At    time.Time
}

// verdict holds the checker's findings.
type verdict struct {
	Broken []string
	// Repeats counts the requests whose idempotency key was already accepted. Old counts the
	// requests with a stale fence.
	Repeats, Old int
}

// runChecker is the main function of the checker's process. It returns when standard input closes.
func runChecker() error {
	steps, err := strconv.Atoi(os.Getenv(envSteps))
	if err != nil {
		return err
	}
	j := &checker{
		steps: steps, told: json.NewEncoder(os.Stdout),
		done: map[string]map[int]string{}, keys: map[string]bool{}, tokens: map[string]uint64{}, orders: map[string]string{},
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /begin", j.begin)
	mux.HandleFunc("POST /step", j.step)
	mux.HandleFunc("POST /order", j.order)
	mux.HandleFunc("GET /verdict", j.verdict)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: time.Second}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		_ = server.Close()
	}()
	if err := j.told.Encode(notice{URL: "http://" + listener.Addr().String()}); err != nil {
		return err
	}
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// begin records that an agent's new process is about to run its first step, which the previous
// process may have left unfinished.
func (j *checker) begin(_ http.ResponseWriter, r *http.Request) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := j.told.Encode(notice{Agent: r.FormValue("agent"), Began: true, At: time.Now()}); err != nil {
		j.object("the first step of a process could not be told: %v", err)
	}
}

func (j *checker) step(w http.ResponseWriter, r *http.Request) {
	name, key := r.FormValue("agent"), r.FormValue("key")
	n, _ := strconv.Atoi(r.FormValue("n"))
	token, _ := strconv.ParseUint(r.FormValue("token"), 10, 64)
	j.mu.Lock()
	defer j.mu.Unlock()
	if token < j.tokens[name] {
		j.result.Old++
		http.Error(w, "the fence is over", http.StatusConflict)
		return
	}
	j.tokens[name] = token
	if j.done[name] == nil {
		j.done[name] = map[int]string{}
	}
	steps := j.done[name]
	before, again := steps[n]
	switch {
	case again && before != key:
		j.object("%s step %d was accepted with the keys %s and %s", name, n, before, key)
	case again:
		j.result.Repeats++
	case j.keys[key]:
		j.object("the key %s was accepted for two steps", key)
	case n != len(steps):
		j.object("%s does step %d after %d", name, n, len(steps))
	}
	steps[n], j.keys[key] = key, true
	if !again {
		if err := j.told.Encode(notice{Agent: name, Steps: len(steps), At: time.Now()}); err != nil {
			j.object("step %d of %s could not be told: %v", n, name, err)
		}
	}
	if order := j.orders[name]; order != "" {
		delete(j.orders, name)
		w.Header().Set("Order", order)
	}
	_, _ = io.WriteString(w, answerTo(name, n))
}

func (j *checker) object(format string, args ...any) {
	j.result.Broken = append(j.result.Broken, fmt.Sprintf(format, args...))
}

func (j *checker) order(_ http.ResponseWriter, r *http.Request) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.orders[r.FormValue("agent")] = r.FormValue("order")
}

// verdict responds with the checker's findings. It first checks the agents' final states in the
// store.
func (j *checker) verdict(w http.ResponseWriter, r *http.Request) {
	c, err := dialStore()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer func() { _ = c.Close() }()
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, name := range r.URL.Query()["agent"] {
		var state work
		cp, err := c.Agent(name).Restore(r.Context())
		if err == nil {
			err = json.Unmarshal(cp.State, &state)
		}
		if want := undisturbed(name, j.steps); err != nil || state != want {
			j.object("%s came to %+v (%v), want %+v", name, state, err, want)
		}
		if n := len(j.done[name]); n != j.steps {
			j.object("%s did %d steps of %d", name, n, j.steps)
		}
	}
	if err := json.NewEncoder(w).Encode(j.result); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// checkerClient is the drill's handle on the checker.
type checkerClient struct {
	url string

	mu    sync.Mutex
	steps map[string]notice    // the newest notice of each agent
	began map[string]time.Time // when each agent's newest process began its first step
}

// startChecker starts the checker's process, which ends with the test.
func startChecker(t *testing.T, env []string) *checkerClient {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(cmd.Environ(), append(env, envRole+"=judge")...)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	c := &checkerClient{steps: map[string]notice{}, began: map[string]time.Time{}}
	lines := json.NewDecoder(out)
	var first notice
	err = lines.Decode(&first)
	c.url = first.URL
	var reading sync.WaitGroup
	reading.Go(func() { c.listen(lines) })
	t.Cleanup(func() {
		_ = in.Close()
		reading.Wait()
		if err := cmd.Wait(); err != nil {
			t.Errorf("the judge: %v", err)
		}
	})
	if err != nil {
		t.Fatalf("the judge does not say where it is: %v", err)
	}
	return c
}

// listen reads the checker's output until it ends.
func (c *checkerClient) listen(lines *json.Decoder) {
	for {
		var n notice
		if lines.Decode(&n) != nil {
			return
		}
		c.mu.Lock()
		if n.Began {
			c.began[n.Agent] = n.At
		} else {
			c.steps[n.Agent] = n
		}
		c.mu.Unlock()
	}
}

// count returns the number of an agent's steps and the time of the last one.
func (c *checkerClient) count(name string) (n int, last time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.steps[name].Steps, c.steps[name].At
}

// successor returns how long after the given time a new process of the agent began its first step.
// It returns 0 if no new process has begun a step.
func (c *checkerClient) successor(name string, then time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(c.began[name].Sub(then), 0)
}

// order sets the instruction for an agent's next step.
func (c *checkerClient) order(ctx context.Context, name, order string) error {
	_, _, err := post(ctx, c.url+"/order", url.Values{"agent": {name}, "order": {order}})
	return err
}

func (c *checkerClient) verdict(ctx context.Context, names []string) (v verdict, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.url+"/verdict?"+url.Values{"agent": names}.Encode(), http.NoBody)
	if err != nil {
		return v, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return v, err
	}
	defer func() { _ = resp.Body.Close() }()
	return v, json.NewDecoder(resp.Body).Decode(&v)
}

func post(ctx context.Context, address string, query url.Values) (body []byte, order string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address+"?"+query.Encode(), http.NoBody)
	if err != nil {
		return nil, "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, "", err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err = io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("the judge says %s: %s", resp.Status, body)
	}
	return body, resp.Header.Get("Order"), err
}
