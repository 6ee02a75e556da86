// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/hawserdb/hawser/internal/proc/freeport"
)

// natsStore is a three-node NATS cluster with a replicated bucket. Each state is the value of a
// key.
type natsStore struct {
	nodeProcesses

	names, urls []string
	streams     jetstream.JetStream
	conns       []*nats.Conn
	buckets     []jetstream.KeyValue
}

const maxNATSHistory = jetstream.KeyValueMaxHistory

// natsSetup configures a NATS cluster.
type natsSetup struct {
	history uint8 // the number of values that the bucket keeps per key
	hasTLS  bool  // the nodes use mutual TLS with each other
}

func (c natsSetup) start(ctx context.Context, o options, dir string) (store, error) {
	ports, err := freeport.Take(2 * nodes)
	if err != nil {
		return nil, err
	}
	certs := ""
	if c.hasTLS {
		certs = dir
		if err := createCertificates(ctx, o.hawser, certs); err != nil {
			return nil, err
		}
	}
	s := &natsStore{}
	var routes []string
	for i := range nodes {
		s.names = append(s.names, fmt.Sprint("n", i))
		s.urls = append(s.urls, fmt.Sprintf("nats://127.0.0.1:%d", ports[i]))
		routes = append(routes, fmt.Sprintf("nats://127.0.0.1:%d", ports[nodes+i]))
	}
	for i, name := range s.names {
		p, err := startPeer(o, dir, name, "nats-node", name, filepath.Join(dir, name), strconv.Itoa(ports[i]), strconv.Itoa(ports[nodes+i]), strings.Join(routes, ","), certs)
		if err != nil {
			return nil, errors.Join(err, s.stop(ctx))
		}
		s.nodeProcesses = append(s.nodeProcesses, p)
	}
	if err := retry(ctx, "create a bucket", func(ctx context.Context) error { return s.makeBucket(ctx, c.history) }); err != nil {
		return nil, errors.Join(err, s.stop(ctx))
	}
	if err := connectToLeader(ctx, s); err != nil {
		return nil, errors.Join(err, s.stop(ctx))
	}
	return s, nil
}

// createCertificates writes the files of [routeTLS] into dir.
func createCertificates(ctx context.Context, hawser, dir string) error {
	program, err := filepath.Abs(hawser)
	if err != nil {
		return err
	}
	for _, args := range [][]string{{"cert", "create-ca"}, {"cert", "create-node", "--host", "127.0.0.1", "node"}} {
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("create a certificate: %w\n%s", err, out)
		}
	}
	return nil
}

// routeTLS returns the configuration for mutual TLS between nodes.
func routeTLS(dir string) (*tls.Config, error) {
	cfg, err := server.GenTLSConfig(&server.TLSConfigOpts{
		CertFile: filepath.Join(dir, "node.pem"), KeyFile: filepath.Join(dir, "node-key.pem"), CaFile: filepath.Join(dir, "ca.pem"), Verify: true,
	})
	if err != nil {
		return nil, err
	}
	cfg.RootCAs = cfg.ClientCAs
	return cfg, nil
}

// dial adds a connection to one of the given nodes, and makes s.streams use it.
func (s *natsStore) dial(urls []string) error {
	conn, err := nats.Connect(strings.Join(urls, ","))
	if err != nil {
		return err
	}
	s.conns = append(s.conns, conn)
	s.streams, err = jetstream.New(conn)
	return err
}

func (s *natsStore) disconnect() {
	for _, conn := range s.conns {
		conn.Close()
	}
	s.conns, s.buckets = nil, nil
}

func (s *natsStore) connectTo(ctx context.Context, nodes ...int) error {
	s.disconnect()
	for range maxClients / clientsPerConnection {
		if err := s.dial(pick(s.urls, nodes)); err != nil {
			return err
		}
		bucket, err := s.streams.KeyValue(ctx, bucketName)
		if err != nil {
			return err
		}
		s.buckets = append(s.buckets, bucket)
	}
	return nil
}

// leader returns the leader of the bucket.
func (s *natsStore) leader(ctx context.Context) (int, error) {
	stream, err := s.streams.Stream(ctx, streamName)
	if err != nil {
		return 0, err
	}
	return leaderAmong(s.names, stream.CachedInfo().Cluster.Leader)
}

const (
	bucketName = "states"
	streamName = "KV_" + bucketName
)

// makeBucket creates the bucket, and directs reads to its leader. By default any replica answers,
// possibly with stale data.
func (s *natsStore) makeBucket(ctx context.Context, history uint8) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // a cluster without a leader does not respond
	defer cancel()
	s.disconnect()
	if err := s.dial(s.urls); err != nil {
		return err
	}
	if _, err := s.streams.CreateOrUpdateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: bucketName, Replicas: nodes, History: history}); err != nil {
		return err
	}
	stream, err := s.streams.Stream(ctx, streamName)
	if err != nil {
		return err
	}
	cfg := stream.CachedInfo().Config
	cfg.AllowDirect = false
	_, err = s.streams.UpdateStream(ctx, cfg)
	return err
}

// serveNATS runs a NATS node. args holds its name, directory, client port, cluster port, routes,
// and the directory of its certificates, or "" for no TLS.
func serveNATS(args []string) error {
	if len(args) != 6 {
		return errors.New("nats-node: for internal use by the benchmark")
	}
	port, portErr := strconv.Atoi(args[2])
	clusterPort, clusterErr := strconv.Atoi(args[3])
	if err := errors.Join(portErr, clusterErr); err != nil {
		return err
	}
	cluster := server.ClusterOpts{Name: "bench", Host: "127.0.0.1", Port: clusterPort}
	if certs := args[5]; certs != "" {
		var err error
		if cluster.TLSConfig, err = routeTLS(certs); err != nil {
			return err
		}
	}
	node, err := server.NewServer(&server.Options{
		ServerName: args[0], Host: "127.0.0.1", Port: port, NoSigs: true, MaxPayload: maxState,
		JetStream: true, StoreDir: args[1], SyncAlways: true, // SyncAlways is the NATS setting "sync_interval: always"
		Cluster: cluster,
		Routes:  server.RoutesFromStr(args[4]),
	})
	if err != nil {
		return err
	}
	node.ConfigureLogger()
	node.Start()
	if !node.ReadyForConnections(time.Minute) {
		return errors.New("the node is not accepting connections")
	}
	awaitStdin()
	node.Shutdown()
	node.WaitForShutdown()
	return nil
}

func (s *natsStore) bucket(n int) jetstream.KeyValue { return s.buckets[connection(n, len(s.buckets))] }

func (s *natsStore) save(ctx context.Context, n int, agent string, state []byte) error {
	_, err := s.bucket(n).Put(ctx, agent, state)
	return err
}

func (s *natsStore) load(ctx context.Context, n int, agent string) ([]byte, error) {
	found, err := s.bucket(n).Get(ctx, agent)
	if err != nil {
		return nil, err
	}
	return found.Value(), nil
}

func (s *natsStore) saveBoth(context.Context, int, [2]string, []byte) error { return errUnsupported }

func (s *natsStore) version() string { return moduleVersion("github.com/nats-io/nats-server/v2") }

func (s *natsStore) stop(ctx context.Context) error {
	s.disconnect()
	s.end(ctx)
	return nil
}
