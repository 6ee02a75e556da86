// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// lines is a log that may be read while it is written.
type lines struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// conditionsAt returns the conditions that a node reports, with a note for each.
func conditionsAt(ctx context.Context, n *cluster.Node, alone bool) ([]*hawserv1.Condition, error) {
	conn, err := simtest.Conn(n.ClientAddr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	status, err := hawserv1.NewClusterClient(conn).Status(ctx, &hawserv1.StatusRequest{Alone: alone})
	notes := strings.Join(status.GetNotes(), "\n")
	for _, held := range status.GetConditions() {
		if !strings.Contains(notes, held.GetText()) {
			return nil, fmt.Errorf("the notes lack %q: %s", held.GetText(), notes)
		}
	}
	return status.GetConditions(), err
}

// If one node has a condition, every node reports the condition's name and the affected node. The
// affected node also logs the condition and exports it as a metric.
func TestConditions_EveryNodeReports(t *testing.T) {
	testutil.Long(t)
	simtest.Run(t, func(t *testing.T) {
		var log lines
		c := simtest.StartCluster(t, 3)
		c.Stop(1)
		c.Configure(1, func(cfg *cluster.Config) {
			cfg.MinFreeDisk, cfg.Logger = 1<<62, slog.New(slog.NewTextHandler(&log, nil))
		})
		c.Restart(1)
		full := c.Node(1)
		for i := range 3 {
			c.Eventually(fmt.Sprintf("node %d tells that the disk of another is low", i), func() error {
				told, err := conditionsAt(t.Context(), c.Node(i), false)
				for _, held := range told {
					if held.GetName() == "disk-low" && held.GetNode() == full.ID() && strings.Contains(held.GetText(), "MiB free") {
						return nil
					}
				}
				return errors.Join(fmt.Errorf("it tells %v", told), err)
			})
		}
		told, err := conditionsAt(t.Context(), c.Node(0), true)
		if err != nil {
			t.Error(err)
		}
		for _, held := range told {
			if held.GetName() == "disk-low" {
				t.Errorf("node 0, asked alone, tells of another one: %v", held)
			}
		}
		if !strings.Contains(log.String(), "condition=disk-low") {
			t.Errorf("the node's log does not say it:\n%s", &log)
		}
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+full.HTTPAddr()+"/metrics", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		metrics, err := io.ReadAll(resp.Body)
		if err != nil || !strings.Contains(string(metrics), `hawser_condition{name="disk-low"} 1`) {
			t.Errorf("the node's metrics do not say it: %v", err)
		}
	})
}

// When one of three voters is down, the leader reports that voter, and reports that another failure
// would cost the quorum.
func TestConditions_OneVoterIsGone(t *testing.T) {
	testutil.Long(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		gone := (c.Leader() + 1) % 3
		id := c.Node(gone).ID()
		c.Stop(gone)
		for name, node := range map[string]string{"member-silent": id, "no-voter-to-spare": ""} {
			c.Eventually("the leader tells "+name, func() error {
				told, err := conditionsAt(t.Context(), c.Node(c.Leader()), false)
				for _, held := range told {
					if held.GetName() == name && held.GetNode() == node {
						return nil
					}
				}
				return errors.Join(fmt.Errorf("it tells %v", told), err)
			})
		}
	})
}

// A node reads the expiry time from its certificate for clients, and exports a metric for the
// condition.
func TestConditions_CertificateEnds(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		certFile, keyFile, _ := selfSigned(t, t.TempDir()) // the certificate is valid for a day and expires within an hour
		c := simtest.PrepareCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) {
			cfg.TLSCert, cfg.TLSKey = certFile, keyFile
		}))
		c.Restart(0)
		c.Eventually("the node tells that its certificate ends", func() error {
			if metric(t, c.Node(0), `hawser_condition{name="certificate-ends"}`) != 1 {
				return errors.New("it does not")
			}
			return nil
		})
	})
}

// A node without a leader reports the voters that it cannot reach, with their last known addresses.
func TestConditions_NamesMissingVoters(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		if found := cluster.WithoutLeader(c.Node(0)); len(found) > 0 {
			t.Errorf("with a leader it finds %v", found)
		}
		missed := []string{c.Node(1).ID(), c.Config(1).PeerAddr, c.Node(2).ID(), c.Config(2).PeerAddr}
		c.Kill(1)
		c.Kill(2)
		c.Eventually("the last node names the others", func() error {
			found := cluster.WithoutLeader(c.Node(0))
			if len(found) != 1 || found[0].Node != c.Node(0).ID() {
				return fmt.Errorf("it finds %v", found)
			}
			for _, want := range append(missed, "1 of 3 voters", "hawser cluster recover") {
				if !strings.Contains(found[0].Text, want) {
					return fmt.Errorf("%q lacks %q", found[0].Text, want)
				}
			}
			return nil
		})
	})
}
