// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/url"
	"path/filepath"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"github.com/hawserdb/hawser/internal/proc/freeport"
)

// etcdStore is a three-node etcd cluster. Each state is the value of a key, and etcd keeps its
// older values.
type etcdStore struct {
	nodeProcesses

	endpoints []string
	clients   []*clientv3.Client
}

func startEtcd(ctx context.Context, o options, dir string) (store, error) {
	ports, err := freeport.Take(2 * nodes)
	if err != nil {
		return nil, err
	}
	at := func(i int) string { return fmt.Sprintf("http://127.0.0.1:%d", ports[i]) }
	var members, endpoints []string
	for i := range nodes {
		members = append(members, fmt.Sprintf("n%d=%s", i, at(nodes+i)))
		endpoints = append(endpoints, at(i))
	}
	o.link.setClientPorts(endpoints)
	s := &etcdStore{endpoints: endpoints}
	for i := range nodes {
		name := fmt.Sprint("n", i)
		p, err := startPeer(o, dir, name, "etcd-node", name, filepath.Join(dir, name), at(i), at(nodes+i), strings.Join(members, ","))
		if err != nil {
			return nil, errors.Join(err, s.stop(ctx))
		}
		s.nodeProcesses = append(s.nodeProcesses, p)
	}
	for range maxClients / clientsPerConnection {
		c, err := clientv3.New(clientv3.Config{
			Endpoints: endpoints, Logger: zap.NewNop(), MaxCallSendMsgSize: maxState, MaxCallRecvMsgSize: math.MaxInt32,
		})
		if err != nil {
			return nil, errors.Join(err, s.stop(ctx))
		}
		s.clients = append(s.clients, c)
	}
	if err := retry(ctx, "etcd is not ready", func(ctx context.Context) error { return s.save(ctx, 0, "ready", nil) }); err != nil {
		return nil, errors.Join(err, s.stop(ctx))
	}
	if err := connectToLeader(ctx, s); err != nil {
		return nil, errors.Join(err, s.stop(ctx))
	}
	return s, nil
}

func (s *etcdStore) leader(ctx context.Context) (int, error) {
	for node, endpoint := range s.endpoints {
		status, err := s.clients[0].Status(ctx, endpoint)
		if err != nil {
			return 0, err
		}
		if status.Leader == status.Header.MemberId {
			return node, nil
		}
	}
	return 0, errNoLeader
}

func (s *etcdStore) connectTo(_ context.Context, nodes ...int) error {
	for _, c := range s.clients {
		c.SetEndpoints(pick(s.endpoints, nodes)...)
	}
	return nil
}

// serveEtcd runs an etcd node. args holds its name, directory, client URL, peer URL and member
// list.
func serveEtcd(args []string) error {
	if len(args) != 5 {
		return errors.New("etcd-node: for internal use by the benchmark")
	}
	cfg := embed.NewConfig()
	cfg.Name, cfg.Dir, cfg.InitialCluster, cfg.LogLevel = args[0], args[1], args[4], "warn"
	clients, err := url.Parse(args[2])
	if err != nil {
		return err
	}
	peers, err := url.Parse(args[3])
	if err != nil {
		return err
	}
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = []url.URL{*clients}, []url.URL{*clients}
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = []url.URL{*peers}, []url.URL{*peers}
	cfg.MaxRequestBytes = maxState
	cfg.QuotaBackendBytes = 8 << 30 // the max that etcd recommends; the history workloads would exceed the default
	node, err := embed.StartEtcd(cfg)
	if err != nil {
		return err
	}
	defer node.Close()
	ended := make(chan struct{})
	go func() {
		awaitStdin()
		close(ended)
	}()
	select {
	case <-ended:
		return nil
	case err := <-node.Err():
		return err
	}
}

func (s *etcdStore) client(n int) *clientv3.Client { return s.clients[connection(n, len(s.clients))] }

func (s *etcdStore) save(ctx context.Context, n int, agent string, state []byte) error {
	_, err := s.client(n).Put(ctx, agent, string(state))
	return err
}

func (s *etcdStore) get(ctx context.Context, n int, key string) (value []byte, version int64, err error) {
	found, err := s.client(n).Get(ctx, key)
	if err != nil {
		return nil, 0, err
	}
	if len(found.Kvs) == 0 {
		return nil, 0, fmt.Errorf("%s not found", key)
	}
	return found.Kvs[0].Value, found.Kvs[0].Version, nil
}

func (s *etcdStore) load(ctx context.Context, n int, agent string) ([]byte, error) {
	state, _, err := s.get(ctx, n, agent)
	return state, err
}

func (s *etcdStore) loadAccount(ctx context.Context, n int, name string) (account, error) {
	state, version, err := s.get(ctx, n, name)
	if err != nil {
		return account{}, err
	}
	return parseAccount(name, version, state)
}

func (s *etcdStore) saveAccounts(ctx context.Context, n int, next accountPair) error {
	var conditions []clientv3.Cmp
	var puts []clientv3.Op
	for _, a := range next {
		conditions = append(conditions, clientv3.Compare(clientv3.Version(a.name), "=", a.version-1))
		puts = append(puts, clientv3.OpPut(a.name, string(a.state())))
	}
	resp, err := s.client(n).Txn(ctx).If(conditions...).Then(puts...).Commit()
	if err == nil && !resp.Succeeded {
		return fmt.Errorf("%s or %s has an unexpected version", next[0].name, next[1].name)
	}
	return err
}

func (s *etcdStore) saveBoth(ctx context.Context, n int, agents [2]string, state []byte) error {
	_, err := s.client(n).Txn(ctx).Then(clientv3.OpPut(agents[0], string(state)), clientv3.OpPut(agents[1], string(state))).Commit()
	return err
}

func (s *etcdStore) version() string { return moduleVersion("go.etcd.io/etcd/server/v3") }

func (s *etcdStore) stop(ctx context.Context) error {
	var errs []error
	for _, c := range s.clients {
		errs = append(errs, c.Close())
	}
	s.end(ctx)
	return errors.Join(errs...)
}
