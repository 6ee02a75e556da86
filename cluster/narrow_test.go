// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
)

// slowLink is a rate-limited proxy between nodes. Each node listens on 127.0.0.1, and the others
// reach it through the proxy on 127.0.0.2.
type slowLink struct {
	// rate is in bytes per second, to and from each node. 0 means no limit.
	rate atomic.Int64
}

// serve proxies connections from the address outside to the node at addr, until the test ends.
func (n *slowLink) serve(t *testing.T, outside, addr string) {
	t.Helper()
	l, err := net.Listen("tcp", outside)
	if err != nil {
		t.Skipf("SKIPPED: this system has no second loopback address: %v", err)
	}
	t.Cleanup(func() { _ = l.Close() })
	var there, back sync.Mutex // one lock per direction of the link, held while bytes are in transit
	go func() {
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			to, err := net.Dial("tcp", addr)
			if err != nil {
				_ = from.Close()
				continue
			}
			go n.carry(to, from, &there)
			go n.carry(from, to, &back)
		}
	}()
}

func (n *slowLink) carry(to, from net.Conn, way *sync.Mutex) {
	defer func() { _, _ = to.Close(), from.Close() }()
	b := make([]byte, 4<<10)
	for {
		read, err := from.Read(b)
		if rate := n.rate.Load(); rate > 0 {
			way.Lock()
			time.Sleep(time.Duration(read) * time.Second / time.Duration(rate))
			way.Unlock()
		}
		if _, werr := to.Write(b[:read]); err != nil || werr != nil {
			return
		}
	}
}

// A node that needs the whole state fetches it over links of 500 KiB per second, while the others
// continue to write.
func TestCluster_FetchesItsStateOverNarrowLinks(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	var links slowLink
	outside := func(addr string) string {
		_, port, _ := net.SplitHostPort(addr)
		return net.JoinHostPort("127.0.0.2", port)
	}
	c := hawsertest.StartCluster(t, 3, hawsertest.WithConfig(func(cfg *cluster.Config) {
		links.serve(t, outside(cfg.PeerAddr), cfg.PeerAddr)
		cfg.AdvertiseHost = "127.0.0.2"
		cfg.ClientAddr, cfg.GossipAddr, cfg.HTTPAddr = outside(cfg.ClientAddr), outside(cfg.GossipAddr), outside(cfg.HTTPAddr)
		join := make([]string, len(cfg.Join))
		for i, addr := range cfg.Join {
			join[i] = outside(addr)
		}
		cfg.Join = join
		cfg.Tuning.Raft = consensus.Timeouts{} // the production defaults
		cfg.Tuning.Retention = consensus.Retention{
			SnapshotBytes: 64 << 10, SnapshotEvery: 200 * time.Millisecond, KeepBytes: 64 << 10, KeepBehindBytes: 64 << 10,
			CheckEvery: 100 * time.Millisecond,
		}
	}))
	away := (c.Leader() + 1) % 3
	c.Kill(away)
	noise := rand.NewChaCha8([32]byte{2})
	save := func(agent string, size int) error {
		state := make([]byte, size)
		_, _ = noise.Read(state) // random data does not compress
		_, err := c.Client().Agent(agent).Save(t.Context(), state, client.Overwrite())
		return err
	}
	for range 10 {
		if err := save("big", 200<<10); err != nil {
			t.Fatal(err)
		}
	}
	c.Eventually("the others cut their logs", func() error {
		for _, i := range []int{(away + 1) % 3, (away + 2) % 3} {
			if metric(t, c.Node(i), "hawser_log_bytes") > 1<<20 {
				return errors.Join(errors.New("one is long"), save("small", 100))
			}
		}
		return nil
	})
	links.rate.Store(500 << 10)
	c.StartNode(away)
	c.Eventually("the node has the state", func() error {
		if err := save("small", 100); err != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond) // save slowly enough that the log is retained for the node
		if metric(t, c.Node(away), "hawser_fetches_total") < 1 {
			return errors.New("it has fetched none")
		}
		return c.Node(away).Ready(t.Context())
	})
}
