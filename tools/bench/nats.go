// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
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
// key, and the bucket keeps only the newest value.
type natsStore struct {
	nodeProcesses

	conns   []*nats.Conn
	buckets []jetstream.KeyValue
}

func startNATS(ctx context.Context, o options, dir string) (store, error) {
	ports, err := freeport.Take(2 * nodes)
	if err != nil {
		return nil, err
	}
	var urls, routes []string
	for i := range nodes {
		urls = append(urls, fmt.Sprintf("nats://127.0.0.1:%d", ports[i]))
		routes = append(routes, fmt.Sprintf("nats://127.0.0.1:%d", ports[nodes+i]))
	}
	s := &natsStore{}
	for i := range nodes {
		name := fmt.Sprint("n", i)
		p, err := startPeer(o, dir, name, "nats-node", name, filepath.Join(dir, name), strconv.Itoa(ports[i]), strconv.Itoa(ports[nodes+i]), strings.Join(routes, ","))
		if err != nil {
			return nil, errors.Join(err, s.stop(ctx))
		}
		s.nodeProcesses = append(s.nodeProcesses, p)
	}
	if err := s.connect(ctx, strings.Join(urls, ",")); err != nil {
		return nil, errors.Join(err, s.stop(ctx))
	}
	return s, nil
}

func (s *natsStore) connect(ctx context.Context, urls string) error {
	for i := range maxClients / clientsPerConnection {
		var conn *nats.Conn
		err := retry(ctx, "connect to NATS", func(context.Context) (err error) {
			conn, err = nats.Connect(urls)
			return err
		})
		if err != nil {
			return err
		}
		s.conns = append(s.conns, conn)
		js, err := jetstream.New(conn)
		if err != nil {
			return err
		}
		if i == 0 {
			if err := retry(ctx, "create a bucket", func(ctx context.Context) error { return makeBucket(ctx, js) }); err != nil {
				return err
			}
		}
		bucket, err := js.KeyValue(ctx, bucketName)
		if err != nil {
			return err
		}
		s.buckets = append(s.buckets, bucket)
	}
	return nil
}

const bucketName = "states"

// makeBucket creates the bucket, and directs reads to its leader. By default any replica answers,
// possibly with stale data.
func makeBucket(ctx context.Context, js jetstream.JetStream) error {
	if _, err := js.CreateOrUpdateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: bucketName, Replicas: nodes}); err != nil {
		return err
	}
	stream, err := js.Stream(ctx, "KV_"+bucketName)
	if err != nil {
		return err
	}
	cfg := stream.CachedInfo().Config
	cfg.AllowDirect = false
	_, err = js.UpdateStream(ctx, cfg)
	return err
}

// serveNATS runs a NATS node. args holds its name, directory, client port, cluster port and routes.
func serveNATS(args []string) error {
	if len(args) != 5 {
		return errors.New("nats-node: for internal use by the benchmark")
	}
	port, portErr := strconv.Atoi(args[2])
	clusterPort, clusterErr := strconv.Atoi(args[3])
	if err := errors.Join(portErr, clusterErr); err != nil {
		return err
	}
	node, err := server.NewServer(&server.Options{
		ServerName: args[0], Host: "127.0.0.1", Port: port, NoSigs: true, MaxPayload: maxState,
		JetStream: true, StoreDir: args[1], SyncAlways: true, // SyncAlways is the NATS setting "sync_interval: always"
		Cluster: server.ClusterOpts{Name: "bench", Host: "127.0.0.1", Port: clusterPort},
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

func (s *natsStore) load(ctx context.Context, n int, agent string) (int, error) {
	found, err := s.bucket(n).Get(ctx, agent)
	if err != nil {
		return 0, err
	}
	return len(found.Value()), nil
}

func (s *natsStore) saveBoth(context.Context, int, [2]string, []byte) error { return errUnsupported }

func (s *natsStore) version() string { return moduleVersion("github.com/nats-io/nats-server/v2") }

func (s *natsStore) stop(ctx context.Context) error {
	for _, conn := range s.conns {
		conn.Close()
	}
	s.end(ctx)
	return nil
}
