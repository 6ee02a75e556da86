// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var (
	readingNamespaces = []string{"default", "other"}
	readingAgents     = []string{"a", "crew/b", "crew/ü@x", "binary"}
)

// readingWorld is a cluster with a random history, and a record of what was written to it.
type readingWorld struct {
	t      *testing.T
	random *rand.Rand
	env    map[string]string
	conns  map[string]*client.Client
	// states holds the stored versions, and heads the newest version of each live agent.
	states map[hawser.VersionRef]string
	heads  map[hawser.AgentID]uint64
	// parents holds, for each commit, the head of each participant before the commit.
	parents map[hawser.TxnID]map[string]uint64
	steps   int
	// archives holds the values of FILE that describe the final state. stdin is the input for "-".
	archives []string
	stdin    string
}

func newReadingWorld(t *testing.T) *readingWorld {
	t.Helper()
	endpoint := hawsertest.StartCluster(t, 1).Endpoint(0)
	w := &readingWorld{
		t: t, random: rand.New(rand.NewPCG(testutil.Seed(t), 0)), conns: map[string]*client.Client{},
		env:    map[string]string{"HAWSER_ENDPOINTS": endpoint, "HAWSER_TIMEOUT": "1m"},
		states: map[hawser.VersionRef]string{}, heads: map[hawser.AgentID]uint64{}, parents: map[hawser.TxnID]map[string]uint64{},
	}
	for _, namespace := range readingNamespaces {
		conn, err := client.Dial(client.Config{Endpoints: []string{endpoint}, Namespace: namespace, RequestTimeout: time.Minute})
		cmdtest.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		w.conns[namespace] = conn
	}
	key, backups := fileWith(t, "key", strings.Repeat("0123456789abcdef", 4)), t.TempDir()
	for _, flags := range []string{"", "--incremental"} {
		for range 35 {
			w.step()
		}
		w.must("backup now %s --backup-to %s --encryption-key-file %s", flags, backups, key)
	}
	plain := w.must("snapshot save - --all-namespaces")
	w.env["HAWSER_ENCRYPTION_KEY_FILE"] = key
	w.stdin = gzipped(t, w.must("snapshot save - --all-namespaces"))
	w.archives = []string{fileWith(t, "all.hawser", plain), fileWith(t, "all.gz", gzipped(t, plain)), "-", backups}
	return w
}

func (w *readingWorld) run(format string, args ...any) cmdtest.Result {
	w.t.Helper()
	return commandReading(w.t, w.stdin, w.env, strings.Fields(fmt.Sprintf(format, args...))...)
}

func (w *readingWorld) must(format string, args ...any) string {
	w.t.Helper()
	got := w.run(format, args...)
	if got.Code != cmdutil.ExitOK {
		w.t.Fatalf("%s: %+v", fmt.Sprintf(format, args...), got)
	}
	return got.Stdout
}

func (w *readingWorld) pick(choices ...string) string { return choices[w.random.IntN(len(choices))] }

// nextState returns a state that is long and similar enough to be stored as a delta.
func (w *readingWorld) nextState(name string) string {
	padding := make([]byte, 1000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(padding)
	if name == "binary" {
		return fmt.Sprintf("\xff%s%d", padding, w.steps)
	}
	return fmt.Sprintf(`{"step":%d,"padding":"%x"}`, w.steps, padding)
}

func (w *readingWorld) record(id hawser.AgentID, number uint64, state string) {
	w.states[hawser.VersionRef{Agent: id, Number: number}] = state
	w.heads[id] = number
}

// numbers returns the stored versions of an agent, oldest first.
func (w *readingWorld) numbers(id hawser.AgentID) (numbers []uint64) {
	for ref := range w.states {
		if ref.Agent == id {
			numbers = append(numbers, ref.Number)
		}
	}
	slices.Sort(numbers)
	return numbers
}

func (w *readingWorld) step() {
	w.steps++
	ctx := w.t.Context()
	id := hawser.AgentID{Namespace: w.pick(readingNamespaces...), Name: w.pick(readingAgents...)}
	agent, numbers := w.conns[id.Namespace].Agent(id.Name), w.numbers(id)
	operation := "save"
	var older hawser.VersionRef
	if len(numbers) > 1 {
		operation = w.pick("save", "commit", "commit", "commit", "remove", "rollback", "message", w.pick("save", "delete"))
		older = hawser.VersionRef{Agent: id, Number: numbers[w.random.IntN(len(numbers)-1)]}
	}
	switch operation {
	case "save":
		state := w.nextState(id.Name)
		v, err := agent.Save(ctx, []byte(state), client.ExpectVersion(w.heads[id]), client.ReadBase(),
			client.Tags("all", w.pick("red", "blue")), client.Order(1+w.random.Uint64N(2)))
		cmdtest.NoError(w.t, err)
		w.record(id, v.Number, state)
	case "commit":
		names := []string{id.Name}
		if other := (hawser.AgentID{Namespace: id.Namespace, Name: w.pick(readingAgents...)}); other != id && w.heads[other] != 0 {
			names = append(names, other.Name)
		}
		w.commit(id.Namespace, names)
	case "message":
		w.stdin = "text"
		w.must("message send %s --namespace %s", id.Name, id.Namespace)
	case "remove":
		cmdtest.NoError(w.t, agent.RemoveVersions(ctx, older.Number))
		delete(w.states, older)
	case "rollback":
		w.must("state rollback %s %d --namespace %s", id, older.Number, id.Namespace)
		w.record(id, w.heads[id]+1, w.states[older])
	case "delete":
		w.must("agent delete %s --namespace %s", id.Name, id.Namespace)
		maps.DeleteFunc(w.states, func(ref hawser.VersionRef, _ string) bool { return ref.Agent == id })
		delete(w.heads, id)
	}
}

func (w *readingWorld) commit(namespace string, names []string) {
	ctx, conn := w.t.Context(), w.conns[namespace]
	txn := client.Txn{ID: fmt.Sprint("txn-", w.steps), Timeout: time.Minute}
	for _, name := range names {
		txn.Participants = append(txn.Participants, client.TxnTask{Agent: name})
	}
	decided := make(chan error, 1)
	go func() {
		_, err := conn.Transact(ctx, txn)
		decided <- err
	}()
	cmdtest.Eventually(w.t, func() bool {
		if len(decided) > 0 {
			w.t.Fatalf("%s ended before its votes: %v", txn.ID, <-decided)
		}
		_, err := conn.Txn(ctx, txn.ID)
		return err == nil
	})
	parents := map[string]uint64{}
	for _, name := range names {
		agent := conn.Agent(name)
		parents[name] = w.heads[agent.ID()]
		cmdtest.NoError(w.t, agent.VoteYes(ctx, txn.ID, []byte(w.nextState(name)), true, client.ExpectVersion(parents[name])))
	}
	cmdtest.NoError(w.t, <-decided)
	info, err := conn.Txn(ctx, txn.ID)
	cmdtest.NoError(w.t, err)
	for _, p := range info.Participants {
		w.record(p.Agent, p.Version, w.nextState(p.Agent.Name))
	}
	w.parents[info.ID] = parents
}
