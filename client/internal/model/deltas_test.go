// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package model_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/app/backupclient"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
	"github.com/hawserdb/hawser/snapshot"
)

// Claim: long conversations that exchange messages store each change as a delta, and lose or repeat no line,
// through lost responses, restarts, transactions, rollbacks and restores from an archive.
//
// Method: one agent appends each message and forwards it to a second agent. Random events happen in virtual
// time. Each cut and each archive contains an unread message.
func TestDeltas_Model(t *testing.T) {
	testutil.Medium(t)
	for n, runner := range runners {
		t.Run(runner, func(t *testing.T) {
			aged.Exempt(t, "a full restore needs a new cluster")
			simtest.Run(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(testutil.Seed(t), uint64(n)))
				d := startDialogue(t, rng, runner)
				events := []func(){d.loseResponse, d.restart, d.transact, d.cut, d.rollBack, d.backUp, d.restore}
				for range 2 { // the agents get fewer versions than a chain of deltas can have
					for _, i := range rng.Perm(len(events)) {
						events[i]()
						d.say()
						d.check()
					}
				}
			})
		})
	}
}

const speaker, listener = team + "/speaker", team + "/listener"

// dialogue is two agents with the same lines, together with the model of those lines.
type dialogue struct {
	t       *testing.T
	runner  string
	cluster *hawsertest.Cluster
	stop    func()
	// losesResponse makes the worker miss the response to its next save.
	losesResponse atomic.Bool

	// lines is the state that both agents must reach. atCut and inArchive are its earlier values.
	lines, atCut, inArchive []string
	cutName                 string
	archive                 []byte
	names                   int
}

func startDialogue(t *testing.T, rng *rand.Rand, runner string) *dialogue {
	t.Helper()
	d := &dialogue{t: t, runner: runner}
	d.startCluster()
	for range 2000 {
		d.lines = append(d.lines, fmt.Sprintf("%016x%016x", rng.Uint64(), rng.Uint64()))
	}
	for _, name := range []string{speaker, listener} {
		d.must(client.SaveJSON(t.Context(), d.cluster.Client().Agent(name), d.lines))
	}
	d.start()
	d.cut()
	d.check()
	d.backUp()
	d.check()
	return d
}

func (d *dialogue) must(_ any, err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *dialogue) newName() string {
	d.names++
	return fmt.Sprint("name-", d.names)
}

func (d *dialogue) startCluster() {
	d.cluster = simtest.StartCluster(d.t, 1, simtest.InMemory)
}

// start starts a worker with an empty cache.
func (d *dialogue) start() {
	c, err := simtest.Client(client.Config{
		Endpoints: []string{d.cluster.Endpoint(0)}, DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(d.intercept)},
	})
	d.must(c, err)
	ctx, cancel := context.WithCancel(d.t.Context())
	var running sync.WaitGroup
	for _, run := range d.runs(c) {
		running.Go(func() {
			if err := run(ctx); err != nil && ctx.Err() == nil {
				d.t.Error(err)
			}
		})
	}
	d.stop = func() {
		cancel()
		running.Wait()
		_ = c.Close()
	}
	d.t.Cleanup(d.stop)
}

// runs returns the calls that a worker makes.
func (d *dialogue) runs(c *client.Client) (runs []func(context.Context) error) {
	cfg := agent.Config[[]string]{Logger: slog.New(slog.DiscardHandler)}
	cfg.Participant.Prepare = func(_ context.Context, lines *[]string, req client.TxnRequest) (*[]string, error) {
		return new(append(*lines, string(req.Payload))), nil
	}
	switch d.runner {
	case "Serve":
		service := agent.Service[[]string]{Prefix: team, Config: cfg}
		return append(runs, func(ctx context.Context) error { return agent.Serve(ctx, c, service, converse) })
	case "RunPool":
		pool := agent.Pool[[]string]{Prefix: team, Logger: cfg.Logger}
		pool.New = func(string) (agent.Config[[]string], agent.Step[[]string]) { return cfg, converse }
		return append(runs, func(ctx context.Context) error { return agent.RunPool(ctx, c, pool) })
	}
	for _, name := range []string{speaker, listener} {
		named := cfg
		named.Name = name
		runs = append(runs, func(ctx context.Context) error { return agent.Run(ctx, c, named, converse) })
	}
	return runs
}

func converse(ctx context.Context, t *agent.Turn[[]string]) error {
	m, err := t.Message(ctx)
	if err != nil {
		return err
	}
	*t.State = append(*t.State, string(m.Payload))
	if t.Claim().Agent().ID().Name == speaker {
		t.Send(listener, m.Payload)
	}
	return nil
}

func (d *dialogue) intercept(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	err := invoke(ctx, method, req, reply, conn, opts...)
	if path.Base(method) == "Save" && d.losesResponse.Swap(false) {
		return status.Error(codes.Unavailable, "the connection broke")
	}
	return err
}

// check waits until both agents have the model's lines, and checks that their newest versions are deltas.
func (d *dialogue) check() {
	d.t.Helper()
	for _, name := range []string{speaker, listener} {
		var lines []string
		var cp client.Checkpoint
		for began := time.Now(); !slices.Equal(lines, d.lines) || len(cp.Messages) > 0; time.Sleep(250 * time.Millisecond) {
			if time.Since(began) > time.Minute {
				d.t.Fatalf("%s has %d unread messages and ends with %q, want %q", name, len(cp.Messages), lines[1999:], d.lines[1999:])
			}
			var err error
			cp, err = d.cluster.Client().Agent(name).Restore(d.t.Context())
			d.must(cp, err)
			d.must(nil, cp.DecodeJSON(&lines))
		}
		if stored := cp.Version.StoredSize; stored > 200 {
			d.t.Fatalf("version %d of %s stores %d bytes for one line", cp.Version.Number, name, stored)
		}
	}
}

func (d *dialogue) say() {
	line := d.newName()
	d.must(d.cluster.Client().Send(d.t.Context(), speaker, []byte(line)))
	d.lines = append(d.lines, line)
}

func (d *dialogue) loseResponse() { d.losesResponse.Store(true) }

func (d *dialogue) restart() {
	d.stop()
	d.start()
}

func (d *dialogue) transact() {
	line := d.newName()
	tasks := []client.TxnTask{{Agent: speaker, Payload: []byte(line)}, {Agent: listener, Payload: []byte(line)}}
	d.must(d.cluster.Client().Transact(d.t.Context(), client.Txn{Participants: tasks}))
	d.lines = append(d.lines, line)
	d.check()
}

func (d *dialogue) cut() {
	d.stop()
	d.say()
	d.cutName = d.newName()
	d.must(d.cluster.Client().Cut(d.t.Context(), d.cutName, client.CutPrefix(team)))
	d.atCut = slices.Clone(d.lines)
	d.start()
}

// rollBack rolls the running agents back to the cut.
func (d *dialogue) rollBack() {
	d.must(d.cluster.Client().RollbackTo(d.t.Context(), d.cutName))
	d.lines = slices.Clone(d.atCut)
	d.check()
}

func (d *dialogue) backUp() {
	d.stop()
	d.say()
	var file bytes.Buffer
	d.must(backupclient.Save(d.t.Context(), d.cluster.Client(), &file, backupclient.SaveOptions{}))
	d.archive = file.Bytes()
	d.inArchive = slices.Clone(d.lines)
	d.start()
}

// restore moves the agents to a new cluster, which starts from the archive.
func (d *dialogue) restore() {
	d.stop()
	d.cluster.Stop(0)
	d.startCluster()
	archive, err := snapshot.Open(bytes.NewReader(d.archive), int64(len(d.archive)))
	d.must(archive, err)
	d.must(backupclient.Restore(d.t.Context(), d.cluster.Client(), archive, backupclient.RestoreOptions{}))
	d.lines = slices.Clone(d.inArchive)
	d.start()
	d.check()
	d.cut() // the archive may lack the last cut
}
