// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// serve stores thread n as the LangGraph server does, and returns it with the names of its agents.
func (t chat) serve(n int) (layout.Thread, []string) {
	t.Helper()
	th := layout.Thread{Kind: layout.Server, ID: fmt.Sprintf("00000000-0000-4000-8000-%012d", n)}
	cron := layout.Crons + "/" + th.ID
	names := []string{
		th.Root(), th.Work(), th.Checkpoints(), th.Checkpoints() + "/sub", layout.Runs + "/" + th.ID + "/1",
		layout.LargeEvents + "/" + th.ID + "/values", th.Timer(), cron, layout.CronTimer(cron),
	}
	for _, name := range names {
		options := []client.SaveOption{client.Overwrite()}
		if thread.IsBelow(name, layout.Checkpoints) {
			options = append(options, client.ContentType(thread.ContentType))
		} else if name == cron {
			options = append(options, client.Tags(th.Tag()))
		}
		_, err := t.c.Agent(name).Save(t.Context(), []byte("{}"), options...)
		t.must(err)
	}
	return th, names
}

func (t chat) remove(name string, purge bool) {
	t.Helper()
	var options []client.DeleteOption
	if purge {
		options = append(options, client.Purge())
	}
	t.must(thread.Delete(t.Context(), t.c, name, thread.Condition{}, purge, func() error { return t.c.Agent(name).Delete(t.Context(), options...) }))
}

// Claim: deletes, purges and undeletes of one thread, by either name, reach exactly its agents. An undelete
// leaves a run that was deleted on its own, also if the server has deleted the thread.
func TestServed_RandomOperations(t *testing.T) {
	runChat(t, func(t chat) {
		random := rand.New(rand.NewPCG(1, 2))
		other, otherNames := t.serve(0)
		wantLive := func(th layout.Thread, want []string) []thread.Member {
			t.Helper()
			members, err := thread.Members(t.Context(), t.c, th.Root())
			t.must(err)
			if got := thread.Names(thread.Live(members)); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
				t.Fatalf("the live agents are %q, want %q", got, want)
			}
			return members
		}
		for n := 1; n <= 12; n++ {
			th, names := t.serve(n)
			either := func() string { return []string{th.Root(), th.Checkpoints()}[random.IntN(2)] }
			if random.IntN(2) == 0 {
				t.must(t.c.Agent(names[4]).Delete(t.Context()))
				names = slices.Delete(names, 4, 5)
			}
			timers := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !thread.IsBelow(name, layout.Timers) })
			for range 2 {
				time.Sleep(time.Second)
				if random.IntN(2) == 0 {
					t.remove(either(), false)
				} else { // as the server does
					_, err := t.c.Agent(th.Root()).Save(t.Context(), []byte(`{"is_deleted": true}`), client.Overwrite())
					t.must(err)
					for _, name := range slices.Backward(names) {
						if !slices.Contains(timers, name) {
							time.Sleep(time.Millisecond)
							t.must(t.c.Agent(name).Delete(t.Context()))
						}
					}
				}
				wantLive(th, timers)
				_, err := thread.Undelete(t.Context(), t.c, t.c.Agent(either()), false)
				t.must(err)
				wantLive(th, names)
			}
			if random.IntN(2) == 0 {
				t.remove(either(), false)
			}
			t.remove(either(), true)
			if left := wantLive(th, nil); len(left) > 0 {
				t.Fatalf("the trash still has %q", thread.Names(left))
			}
			wantLive(other, otherNames)
		}
	})
}

// Claim: a purge stops a run that has claimed its thread and has not saved a checkpoint yet.
func TestServed_PurgeBeforeTheFirstCheckpoint(t *testing.T) {
	runChat(t, func(t chat) {
		th := layout.Thread{Kind: layout.Server, ID: "00000000-0000-4000-8000-000000000001"}
		_, err := t.c.Agent(th.Root()).Save(t.Context(), []byte("{}"))
		t.must(err)
		claim, err := t.c.Agent(th.Checkpoints()).Claim(t.Context())
		t.must(err)
		t.remove(th.Root(), true)
		if _, err := claim.Save(t.Context(), []byte("secret")); err == nil {
			t.Error("the run has saved after the purge")
		}
	})
}

// Claim: a saver's thread with a UUID, and another program's agents with an adapter's names, have no further parts.
func TestMembers_OtherPrograms(t *testing.T) {
	runChat(t, func(t chat) {
		const plain = "langgraph/00000000-0000-4000-8000-000000000001"
		for name, contentType := range map[string]string{
			plain: thread.ContentType, plain + "/notes": "", "claude/p/own": "", "claude/p/own/x": layout.LinesType,
			"claude/p/s": layout.LinesType, "claude/p/s/subagents/a": layout.LinesType, "claude/p/s/notes": "",
		} {
			_, err := t.c.Agent(name).Save(t.Context(), []byte("state"), client.ContentType(contentType))
			t.must(err)
		}
		for _, name := range []string{plain, "claude/p/own", "claude/p/s"} {
			t.remove(name, true)
		}
		for _, name := range []string{plain + "/notes", "claude/p/own/x", "claude/p/s/notes"} {
			t.want(name, "state")
		}
		t.want("claude/p/s/subagents/a", "")
	})
}

// Claim: the cluster purges a thread's agents from its backups even if only the backups have them, and
// keeps the agents of a thread whose record alone was purged.
func TestServed_PurgeReachesAgentsInBackups(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		place := backupstore.Directory(t.TempDir())
		nodes := simtest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) { cfg.Backup = cluster.Backup{To: place, Every: 3 * time.Second} }))
		c := chat{t, nodes.Client()}
		erased, names := c.serve(1)
		orphan, _ := c.serve(2)
		_, err := c.c.SetRetention(t.Context(), layout.LargeEvents, hawser.Retention{KeepLast: 1, ExpireAfter: 10 * time.Second})
		c.must(err)
		archived := func() (all []string, _ error) {
			files, _, err := backupstore.List(t.Context(), place, "")
			for _, f := range files {
				a, done, err := backupstore.Open(t.Context(), place, f.Name, nil)
				if err != nil {
					return nil, err
				}
				for e, err := range a.Agents("", "") {
					c.must(err)
					if e.Live != 0 {
						all = append(all, e.ID.Name)
					}
				}
				c.must(done())
			}
			return all, err
		}
		time.Sleep(2 * time.Minute)
		c.want(names[5], "")
		before, err := archived()
		if err != nil || !slices.Contains(before, names[5]) {
			t.Fatalf("no backup has the expired events: %v", err)
		}
		c.remove(erased.Root(), true)
		c.must(c.c.Agent(orphan.Root()).Delete(t.Context(), client.Purge()))
		nodes.Eventually("the purge of the backups", func() error {
			left, err := archived()
			if slices.ContainsFunc(left, func(name string) bool { return strings.Contains(name, erased.ID) }) {
				return fmt.Errorf("the backups have %q", left)
			}
			if err == nil && count(left, orphan.Work()) <= count(before, orphan.Work()) { // the purge causes one more backup
				return errors.New("a backup has lost an agent that was not purged")
			}
			return err
		})
	})
}

func count(names []string, name string) int {
	return len(slices.DeleteFunc(slices.Clone(names), func(other string) bool { return other != name }))
}
