// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"errors"
	"flag"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/lossy"
)

var operatorProgram = flag.String("operator.program", "", "the program that TestOperator_Commands tests, instead of this checkout's")

// operatorRoundTrip is the round trip between the operator and the node.
const operatorRoundTrip = 100 * time.Millisecond

// chore is a command that changes an agent, with the promise of its help.
type chore struct {
	// line is the command. [workingAgent.command] replaces its upper-case words.
	line string
	// prepare, if not nil, runs before the command.
	prepare func(*workingAgent)
	// does checks the result of a command that has succeeded. If it is nil, the command must refuse.
	does func(*workingAgent)
	// refusal matches the cause that the command must name if it refuses. If it is empty, the command
	// must succeed.
	refusal string
}

// chores lists the commands that change an agent. Each gets a new agent.
var chores = []chore{
	{line: "state save NAME", refusal: "claim|owner"},
	{line: "state save NAME --force", does: (*workingAgent).continuesFromInput, refusal: "another writer has saved"},
	{line: "state save NAME --force --overwrite", does: (*workingAgent).continuesFromInput},
	{line: "state rollback NAME EARLY", does: (*workingAgent).continuesFromEarlyIfServed, refusal: "--force"},
	{line: "state rollback NAME EARLY --force", does: (*workingAgent).continuesFromEarly},
	{line: "state rollback NAME EARLY --force --expect-version EARLY", refusal: "another writer has saved"},
	{line: "state pin NAME EARLY", does: func(w *workingAgent) { w.want("the pin", w.version(w.early.Number).Pinned) }},
	{line: "state remove NAME EARLY", does: (*workingAgent).lacksEarly},
	{line: "retention set PREFIX --keep-last 100", does: (*workingAgent).keepsWorking},
	{line: "snapshot restore ARCHIVE --agent NAME", prepare: (*workingAgent).backUp, does: (*workingAgent).continuesFromEarly, refusal: "--force|conflict"},
	{line: "snapshot restore ARCHIVE --agent NAME --force", prepare: (*workingAgent).backUp, does: (*workingAgent).continuesFromEarly},
	{line: "snapshot restore ARCHIVE --prefix PREFIX --force", prepare: (*workingAgent).backUp, does: (*workingAgent).continuesFromEarly},
	{line: "cut create PREFIX NAME", does: (*workingAgent).keepsWorking},
	{line: "cut rollback PREFIX", prepare: (*workingAgent).createCut, does: (*workingAgent).continuesFromEarly},
	{line: "agent fork NAME@EARLY copies/NAME", does: (*workingAgent).hasCopy},
	{line: "agent delete NAME", does: (*workingAgent).lacksEarly, refusal: "conflict"},
	{line: "agent delete --prefix PREFIX --yes", does: (*workingAgent).lacksEarly, refusal: "--force"},
	{line: "agent delete --prefix PREFIX --yes --force", does: (*workingAgent).lacksEarly},
	{line: "agent undelete NAME", prepare: (*workingAgent).replace, does: func(w *workingAgent) { w.version(w.early.Number) }},
	{line: "agent unclaim NAME --reason trial", does: (*workingAgent).keepsWorking, refusal: "claim|owner"},
	{line: "agent handover NAME twin --reason trial", prepare: (*workingAgent).startTwin, does: (*workingAgent).movesToTwin, refusal: "no owner|not waiting|claim"},
	{line: "agent quarantine NAME --reason trial", does: (*workingAgent).stops},
	{line: "agent unquarantine NAME --reason trial", prepare: (*workingAgent).quarantine, does: (*workingAgent).startsAgain},
	{line: "message send NAME", does: (*workingAgent).emptiesInbox},
	{line: "message drop NAME 1000 --force --reason trial -f ARCHIVE", refusal: "message"},
	{line: "effect resolve NAME pay --retry --force --reason trial", refusal: "effect"},
}

// Claim: each command that changes an agent does what its help says, or refuses and names the cause, while
// that agent saves every second. Method: the operator is 100 ms away, and each command meets a running and a
// served agent in each language.
func TestOperator_Commands(t *testing.T) {
	testutil.Trial(t)
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, 1)
	cmdtest.NoError(t, err)
	c := cmdtest.StartClusterOf(t, *operatorProgram, dir, plan, nil)
	far := distantAddress(t, plan[0].Client)
	var agents atomic.Int64
	for _, o := range []owner{{"go", false}, {"go", true}, {"python", false}, {"python", true}, {"typescript", false}, {"typescript", true}} {
		t.Run(o.language+"-"+o.mode(), func(t *testing.T) {
			t.Parallel()
			for _, chore := range chores {
				t.Run(strings.ReplaceAll(chore.line, "/", "-"), func(t *testing.T) {
					w := &workingAgent{t: t, cluster: c, far: far, owner: o, prefix: fmt.Sprint("crew", agents.Add(1))}
					w.start()
					w.do(chore)
				})
			}
		})
	}
}

// distantAddress returns the address of a proxy that adds operatorRoundTrip to the connections to node.
func distantAddress(t *testing.T, node string) string {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	cmdtest.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			to, err := new(net.Dialer).DialContext(t.Context(), "tcp", node)
			if err != nil {
				_ = from.Close()
				continue
			}
			go lossy.Relay(from, to, operatorRoundTrip) // ends with the command's process
		}
	}()
	return l.Addr().String()
}

// workingAgent is an agent whose state is a number, to which its owner adds 1 every second.
type workingAgent struct {
	t       *testing.T
	cluster *cmdtest.Cluster
	// far is the operator's endpoint. conn has no delay.
	far  string
	conn *client.Client

	owner                 owner
	ended                 <-chan struct{}
	prefix, name, archive string
	// early is the version to which commands return. before is the head when the command starts.
	early, before hawser.Version
	// isIdle is set if the preparation has stopped the agent.
	isIdle bool
}

// input is the stdin of every command. It is higher than any count of steps.
const input = 1000

func (w *workingAgent) start() {
	w.name = w.prefix + "/a"
	w.archive = filepath.Join(w.t.TempDir(), "archive")
	w.conn = w.cluster.Dial(w.t, "trial")
	_, err := w.conn.Agent(w.name).Save(w.t.Context(), []byte("0"), client.ContentType("application/json"), client.WakeAt(w.prefix, time.Time{}))
	cmdtest.NoError(w.t, err)
	w.ended = w.startOwner("first")
	w.keepsWorking()
	w.early = w.version(0)
}

func (w *workingAgent) startOwner(instance string) <-chan struct{} {
	if w.owner.isServed {
		return w.owner.start(w.t, w.cluster, w.prefix, instance)
	}
	return w.owner.start(w.t, w.cluster, w.name, instance)
}

// do runs a chore, and checks its result.
func (w *workingAgent) do(c chore) {
	if c.prepare != nil {
		c.prepare(w)
	}
	if !w.isIdle {
		w.keepsWorking()
	}
	w.before = w.version(0)
	got := w.command(c.line)
	switch {
	case got.Code == 0 && c.does != nil:
		c.does(w)
	case got.Code == 0:
		w.t.Errorf("the command succeeded, want a refusal: %+v", got)
	case c.refusal == "":
		w.t.Errorf("the command failed, want success: %+v", got)
	case !regexp.MustCompile(c.refusal).MatchString(got.Stderr):
		w.t.Errorf("the refusal is %q, want the cause %q", got.Stderr, c.refusal)
	default:
		w.keepsWorking()
	}
}

// command runs a command line as the distant operator.
func (w *workingAgent) command(line string) cmdtest.Result {
	line = strings.NewReplacer("NAME", w.name, "PREFIX", w.prefix, "EARLY", fmt.Sprint(w.early.Number), "ARCHIVE", w.archive).Replace(line)
	return cmdtest.Execute(w.t, w.cluster.Bin, fmt.Sprint(input), []string{"HAWSER_ENDPOINTS=" + w.far, "HAWSER_TIMEOUT=1m"}, strings.Fields(line)...)
}

func (w *workingAgent) must(line string) {
	if got := w.command(line); got.Code != 0 {
		w.t.Fatalf("%s: %+v", line, got)
	}
}

func (w *workingAgent) want(what string, isThere bool) {
	if !isThere {
		w.t.Errorf("%s is missing", what)
	}
}

// version returns a version of the agent, or the head for 0.
func (w *workingAgent) version(number uint64) hawser.Version {
	v, err := w.conn.Agent(w.name).ShowVersion(w.t.Context(), number)
	cmdtest.NoError(w.t, err)
	return v
}

func (w *workingAgent) show() hawser.Agent {
	info, err := w.conn.Agent(w.name).Show(w.t.Context())
	if !errors.Is(err, hawser.ErrNotFound) {
		cmdtest.NoError(w.t, err)
	}
	return info
}

// count returns the state of a version of the named agent.
func (w *workingAgent) count(name string, number uint64) int {
	cp, err := w.conn.Agent(name).Restore(w.t.Context(), client.AtVersion(number))
	cmdtest.NoError(w.t, err)
	n, err := strconv.Atoi(strings.TrimSpace(string(cp.State)))
	cmdtest.NoError(w.t, err)
	return n
}
