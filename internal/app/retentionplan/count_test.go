// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package retentionplan

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
	"github.com/hawserdb/hawser/snapshot"
)

// archiveAge exceeds the period of every policy in these tests, and that of the default retention.
const archiveAge = 40 * 24 * time.Hour

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func save(t *testing.T, c *client.Client, name string, versions int, opts ...client.SaveOption) {
	t.Helper()
	a := c.Agent(name)
	for i := range versions {
		must(a.Save(t.Context(), fmt.Append(nil, name, " in state ", i), append(opts, client.Overwrite())...))
	}
}

// archiveOf returns an archive of a new cluster that fill has written to.
func archiveOf(t *testing.T, withWork bool, fill func(*testing.T, *client.Client)) []byte {
	t.Helper()
	var file bytes.Buffer
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c := cluster.Client()
		fill(t, c)
		export := c.Export
		if withWork {
			export = c.ExportAll
		}
		var w *snapshot.Writer
		err := export(t.Context(), "", "", func(s client.ExportStart) (err error) {
			w, err = snapshot.NewWriter(&file, snapshot.Header{Generation: s.Generation, Revision: s.Revision, CreatedAt: s.Time, Work: s.Work})
			return err
		}, func(items [][]byte) (err error) {
			for _, item := range items {
				err = errors.Join(err, w.AppendEncoded(item))
			}
			return err
		})
		if err := errors.Join(err, w.Close()); err != nil {
			t.Fatal(err)
		}
	})
	return file.Bytes()
}

func open(file []byte) *snapshot.Archive {
	return must(snapshot.Open(bytes.NewReader(file), int64(len(file))))
}

// fillWithPolicies stores agents that each rule of retention removes or protects. Retention removes
// 5 agents with 9 versions, and 10 versions of other agents.
func fillWithPolicies(t *testing.T, c *client.Client) {
	t.Helper()
	ctx := t.Context()
	must(c.SetRetention(ctx, "chats", hawser.Retention{ExpireAfter: time.Hour}))
	must(c.SetRetention(ctx, "jobs", hawser.Retention{ExpireFinishedAfter: time.Hour}))
	must(c.SetRetention(ctx, "logs", hawser.Retention{KeepLast: 2, KeepWithin: time.Hour}))
	for _, name := range []string{"idle", "pinned", "cut", "asked", "acting", "deleted"} {
		save(t, c, "chats/"+name, 3)
	}
	must(c.Agent("chats/pinned").Pin(ctx, aged.Version(1)))
	must(c.Send(ctx, "chats/asked", []byte("hello")))
	_, _, err := c.Agent("chats/acting").BeginEffect(ctx, "pay", hawser.OnUnknownAsk)
	if err := errors.Join(err, c.Agent("chats/deleted").Delete(ctx)); err != nil {
		t.Fatal(err)
	}
	large := make([]byte, 1<<20)
	must(rand.NewChaCha8([32]byte{}).Read(large))
	must(c.Agent("chats/large").Save(ctx, large))

	save(t, c, "jobs/running", 2)
	save(t, c, "jobs/done", 1, client.Finish())
	save(t, c, "jobs/needed", 1, client.Finish(), client.Label("hawser.parent", "jobs/running"))
	save(t, c, "chats/parent", 3)
	save(t, c, "jobs/orphan", 1, client.Finish(), client.Label("hawser.parent", "chats/parent")) // expires after its parent

	save(t, c, "logs/a", 4)
	must(c.Cut(ctx, "before", client.CutAgents("chats/cut", "logs/a")))
	save(t, c, "logs/a", 10)
	must(c.Agent("logs/a").Pin(ctx, aged.Version(1)))
	must(c.Agent("logs/a").Fork(ctx, "copy"))
}

// stored counts the agents and versions of a cluster.
func stored(t *testing.T, c *client.Client) (r Removal) {
	t.Helper()
	for a, err := range c.Agents(t.Context(), "") {
		r.Agents, r.Versions = r.Agents+1, r.Versions+must(a, err).Versions
	}
	return Removal{Agents: aged.TotalAgents(r.Agents), Versions: aged.TotalVersions(r.Versions)}
}

// Claim: a restored cluster removes nothing until retention is resumed, even if the import starts as
// soon as the cluster does, and across restarts and leaders. It then removes what Count predicts.
func TestCount_EqualsWhatARestoredClusterRemoves(t *testing.T) {
	for name, test := range map[string]struct {
		withWork bool
		fill     func(*testing.T, *client.Client)
		want     Removal
	}{
		"policies": {true, fillWithPolicies, Removal{Agents: 5, Versions: 19}},
		"default retention in format 1": {false, func(t *testing.T, c *client.Client) {
			t.Helper()
			save(t, c, "a", int(hawser.DefaultRetention().KeepLast)+7)
		}, Removal{Versions: 7}},
	} {
		t.Run(name, func(t *testing.T) {
			file := archiveOf(t, test.withWork, test.fill)
			simtest.Run(t, func(t *testing.T) {
				a := open(file)
				if got := must(Count(t.Context(), a, time.Now().Add(time.Minute))); got != (Removal{}) {
					t.Errorf("counted %+v in a fresh archive", got)
				}
				time.Sleep(archiveAge)
				if got := must(Count(t.Context(), a, time.Now())); got != test.want {
					t.Errorf("counted %+v, want %+v", got, test.want)
				}
				checkRestore(t, a, test.want)
			})
		})
	}
}

func checkRestore(t *testing.T, a *snapshot.Archive, want Removal) {
	t.Helper()
	aged.Exempt(t, "a full restore needs a new cluster")
	cluster := simtest.StartCluster(t, 3, simtest.InMemory)
	ctx, c, h, s := t.Context(), cluster.Client(), a.Header(), a.Summary()
	t.Logf("the import starts at feature level %d", must(c.Cluster().Status(ctx)).FeatureLevel)
	must(c.Import(ctx, client.ImportStart{
		Archive: a.SHA256(), Generation: h.Generation, Revision: h.Revision, Agents: s.Agents, Versions: s.Versions, Work: h.Work,
	}, a.Encoded()))
	until := must(c.Retention(ctx, "")).PausedUntil
	if left := time.Until(until); (left - history.RestorePause).Abs() > time.Minute {
		t.Errorf("retention is paused for %v", left)
	}
	time.Sleep(3 * time.Second)
	cluster.Restart(cluster.KillLeader())
	time.Sleep(5 * time.Second)
	if got := stored(t, c); got != (Removal{s.Agents, s.Versions}) {
		t.Fatalf("%+v during the pause, and %+v in the archive", got, s)
	}
	if got := must(c.Cluster().Status(ctx)).RetentionPausedUntil; !got.Equal(until) {
		t.Errorf("the status reports a pause until %v, want %v", got, until)
	}
	if got := must(c.SetRetention(ctx, "unused", hawser.Retention{KeepLast: 1})).PausedUntil; !got.Equal(until) {
		t.Errorf("a policy change reports a pause until %v, want %v", got, until)
	}
	if !must(c.ResumeRetention(ctx)) || must(c.ResumeRetention(ctx)) || !must(c.Retention(ctx, "")).PausedUntil.IsZero() {
		t.Error("retention was not resumed exactly once")
	}
	time.Sleep(70 * time.Second) // two passes
	if left := stored(t, c); (Removal{s.Agents - left.Agents, s.Versions - left.Versions}) != want {
		t.Errorf("%+v are left of %d agents and %d versions, want %+v removed", left, s.Agents, s.Versions, want)
	}
}

// Claim: a large archive gets the same count in a temporary directory, which Count removes even after
// an error.
func TestCount_OnDisk(t *testing.T) {
	a, dir := open(archiveOf(t, true, fillWithPolicies)), t.TempDir()
	now := a.Header().CreatedAt.Add(archiveAge)
	t.Setenv("TMPDIR", dir)
	if got, want := must(count(t.Context(), a, now, 0)), must(Count(t.Context(), a, now)); got != want {
		t.Errorf("counted %+v on disk, and %+v in memory", got, want)
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := count(canceled, a, now, 0); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled: %v", err)
	}
	if left := must(os.ReadDir(dir)); len(left) != 0 {
		t.Errorf("left %v", left)
	}
}

// failingReader fails all reads once err is set.
type failingReader struct {
	*bytes.Reader
	err error
}

func (r *failingReader) ReadAt(p []byte, offset int64) (int, error) {
	if r.err != nil {
		return 0, r.err
	}
	return r.Reader.ReadAt(p, offset)
}

// Claim: Count reads nothing from a small archive without a policy, and reports a failed read of an
// archive that it needs.
func TestCount_ReadsOnlyIfNeeded(t *testing.T) {
	errRead := errors.New("the read has failed")
	for want, fill := range map[error]func(*testing.T, *client.Client){
		errRead: fillWithPolicies,
		nil:     func(t *testing.T, c *client.Client) { t.Helper(); save(t, c, "a", 3) },
	} {
		r := &failingReader{Reader: bytes.NewReader(archiveOf(t, true, fill))}
		a := must(snapshot.Open(r, r.Size()))
		r.err = errRead
		if got, err := Count(t.Context(), a, a.Header().CreatedAt.Add(archiveAge)); !errors.Is(err, want) || got != (Removal{}) {
			t.Errorf("%+v, %v; want the error %v", got, err, want)
		}
	}
}
