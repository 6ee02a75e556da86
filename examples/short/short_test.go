// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package short

import (
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/examples/internal/build"
	"github.com/hawserdb/hawser/examples/internal/fleet"
	"github.com/hawserdb/hawser/internal/proc/freeport"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: after a kill and states that fail its check, the agent resumes from its last valid state.
func TestState(t *testing.T) {
	testutil.Long(t)
	inEachLanguage(t, "state", func(w *world) {
		w.goesOn("at first", w.start()).Kill()
		notes := w.client.Agent("short/state")
		good, err := client.RestoreJSON[struct{ Notes []string }](w.t.Context(), notes)
		w.must(err)
		for _, bad := range []string{`{"notes": null}`, `{"notes": []}`} {
			_, err = notes.Save(w.t.Context(), []byte(bad), client.Overwrite(), client.Force())
			w.must(err)
		}
		// The restart may begin one note later than expected, because the killed process's last
		// save may have arrived after the test read the state.
		if first := numbers(w.goesOn("after the damage", w.start()))[0]; first <= len(good.Notes) || first > len(good.Notes)+2 {
			w.t.Errorf("it had %d notes, and goes on with note %d", len(good.Notes), first)
		}
	})
}

// Claim: the agent survives a minute in which the model responds with 503.
func TestCalls(t *testing.T) {
	testutil.Long(t)
	inEachLanguage(t, "calls", func(w *world) {
		p := w.goesOn("at first", w.start())
		w.busy.Store(true)
		time.Sleep(time.Minute)
		w.busy.Store(false)
		w.goesOn("after a minute of 503", p)
	})
}

// healthy is a running process of the example program "health".
type healthy struct {
	*fleet.Process

	work, probes string
}

func (w *world) startHealthy() healthy {
	port, err := freeport.Take(1)
	w.must(err)
	h := healthy{work: w.t.TempDir(), probes: "127.0.0.1:" + strconv.Itoa(port[0])}
	h.Process = w.run([]string{"WORK=" + h.work, "PROBES=" + h.probes}, w.program)
	return h
}

func (w *world) probe(h healthy, path string) int {
	req, err := http.NewRequestWithContext(w.t.Context(), http.MethodGet, "http://"+h.probes+path, http.NoBody)
	w.must(err)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

// Claim: the probes and the health list report a hung step, and another process takes over. A
// failing check has the same effect.
func TestHealth(t *testing.T) {
	testutil.Long(t)
	inEachLanguage(t, "health", func(w *world) {
		first := w.startHealthy()
		release := func() {}
		for hangs := false; !hangs; { // retry, because on a starved machine a lost claim may cancel the request before it hangs
			w.goesOn("at first", first.Process)
			over, end := w.hang()
			release = end
			w.until("the probes fail", func() bool {
				hangs = w.probe(first, "/health") == http.StatusServiceUnavailable && w.probe(first, "/ready") == http.StatusServiceUnavailable
				return hangs || over.Err() != nil
			})
		}
		second := w.startHealthy()
		w.goesOn("after the hang", second.Process)
		release()
		w.must(os.Remove(second.work))
		w.goesOn("after the loss of the disk", first.Process)
	})
}

// Claim: the agent resumes after its owner freezes, and after half a minute without a majority.
func TestHealth_Outages(t *testing.T) {
	testutil.Long(t)
	inEachLanguage(t, "health", func(w *world) {
		both := []*fleet.Process{w.startHealthy().Process, w.startHealthy().Process}
		owner := slices.Index(both, w.goesOn("at first", both...))
		thaw := w.freeze(both[owner])
		w.goesOn("while the owner is frozen", both[1-owner])
		thaw()
		w.loseMajority()
		w.goesOn("after the outage", both...)
	})
}

// Claim: an anomalous latency is detected even right after a restart.
func TestAnomalies(t *testing.T) {
	testutil.Long(t)
	inEachLanguage(t, "anomalies", func(w *world) {
		p := w.start()
		for len(numbers(p)) < 150 {
			w.goesOn("while it learns", p)
		}
		p.Kill()
		w.goesOn("after the kill", w.start())
		slow := w.once(func(http.ResponseWriter, *http.Request) {
			time.Sleep(4 * time.Second)
			w.busy.Store(true) // block responses, so that a detector without saved history could not learn a baseline
		})
		<-slow.Done()
		outlier := regexp.MustCompile(`latency_ms is ([4-9]|\d\d),?\d{3}`)
		w.until("the outlier is listed", func() bool { return outlier.MatchString(w.hawser("agent", "anomalies")) })
	})
}

// Claim: no call fails when one instance is killed and another one freezes.
func TestRegistry(t *testing.T) {
	testutil.Long(t)
	inEachLanguage(t, "registry", func(w *world) {
		servers := []*fleet.Process{w.start("serve"), w.start("serve"), w.start("serve")}
		w.until("all have registered", func() bool { return strings.Count(w.hawser("agent", "list", "search"), "search/") == len(servers) })
		caller := w.start("call")
		w.until("all answer", func() bool {
			return !slices.ContainsFunc(servers, func(p *fleet.Process) bool { return !slices.Contains(numbers(caller), p.Cmd.Process.Pid) })
		})
		servers[0].Kill()
		w.goesOn("after the kill", caller)
		defer w.freeze(servers[1])()
		began := time.Now()
		w.goesOn("while an instance is frozen", caller)
		if took := time.Since(began); took >= 30*time.Second {
			w.t.Errorf("a call has waited for its whole timeout: %v", took)
		}
	})
}

// Claim: no money is lost when the coordinator, a wallet and the initiator are killed.
func TestTransactions(t *testing.T) {
	testutil.Long(t)
	inEachLanguage(t, "transactions", func(w *world) {
		alice, _, mover := w.start("alice"), w.start("bob"), w.start("move")
		w.goesOn("at first", mover)
		w.killLeader()
		w.goesOn("without the coordinator", mover)
		alice.Kill()
		w.start("alice")
		w.goesOn("after the kill of a wallet", mover).Kill()
		w.goesOn("after the kill of the initiator", w.start("move")).Kill()
		w.until("the wallets have 200", w.have200)
	})
}

func (w *world) have200() bool {
	a, errA := client.RestoreJSON[int](w.t.Context(), w.client.Agent("short/alice"))
	b, errB := client.RestoreJSON[int](w.t.Context(), w.client.Agent("short/bob"))
	return errA == nil && errB == nil && a+b == 200
}

// Claim: programs in Go and in Python share one registry, and vote in the same transactions.
func TestLanguagesTogether(t *testing.T) {
	testutil.Long(t)
	programs := map[string][]string{}
	for _, l := range languages {
		programs[l.name+" registry"], programs[l.name+" transactions"] = programOf(t, "registry", l.name), programOf(t, "transactions", l.name)
	}
	w := newWorld(t, build.Program(t, "github.com/hawserdb/hawser/cmd/hawser"))
	start := func(program, role string) *fleet.Process {
		return w.run(nil, append(slices.Clip(programs[program]), role))
	}

	servers := []*fleet.Process{start("go registry", "serve"), start("python registry", "serve")}
	w.until("both have registered", func() bool { return strings.Count(w.hawser("agent", "list", "search"), "search/") == len(servers) })
	start("go transactions", "alice")
	start("python transactions", "bob")
	for _, l := range languages {
		caller := start(l.name+" registry", "call")
		w.until("both answer "+l.name, func() bool {
			return !slices.ContainsFunc(servers, func(p *fleet.Process) bool { return !slices.Contains(numbers(caller), p.Cmd.Process.Pid) })
		})
		caller.Kill()
		w.goesOn("when "+l.name+" moves the money", start(l.name+" transactions", "move")).Kill()
	}
	w.until("the wallets have 200", w.have200)
}

// Claim: the supervisor distinguishes a kill, a hang and lack of memory, and the work resumes.
func TestRecovery(t *testing.T) {
	testutil.Long(t)
	inEachLanguage(t, "recovery", func(w *world) {
		supervisor := w.run(nil, slices.Concat(
			[]string{w.Hawser, "agent", "run", "short/recovery", "--restart", "on-failure", "--", "sh", "-c", `ulimit -d 400000; exec "$@"`, "sh"}, w.program))
		// survives calls cause until the supervisor reports the named failure. It may need several
		// calls, because on an overloaded machine the process may lose its claim first, and the
		// supervisor reports no decision for that restart.
		survives := func(failure string, cause func()) {
			for isTold := false; !isTold; {
				w.goesOn("before: "+failure, supervisor)
				lost := strings.Count(supervisor.Output(), "stopping the command")
				cause()
				w.until("it is told: "+failure, func() bool {
					isTold = strings.Contains(w.hawser("agent", "decisions", "short/recovery"), failure)
					return isTold || strings.Count(supervisor.Output(), "stopping the command") > lost
				})
			}
		}
		survives("crash", func() {
			readers := regexp.MustCompile(`(?m)^page \d+ by (\d+)\n`).FindAllStringSubmatch(supervisor.Output(), -1)
			pid, err := strconv.Atoi(readers[len(readers)-1][1])
			w.must(err)
			w.must(syscall.Kill(pid, syscall.SIGKILL))
		})
		survives("stuck", func() { w.hang() })
		survives("exhausted resources", func() {
			w.once(func(to http.ResponseWriter, _ *http.Request) {
				for piece, i := make([]byte, 1<<20), 0; i < 1000; i++ {
					_, _ = to.Write(piece) // fails once the reader has died
				}
			})
		})
		w.goesOn("at last", supervisor)
		if pages := numbers(supervisor); !slices.IsSorted(pages) {
			w.t.Errorf("pages were lost: %v", pages)
		}
	})
}
