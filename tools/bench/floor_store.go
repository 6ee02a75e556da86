// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"

	"github.com/hawserdb/hawser/internal/proc/freeport"
)

// floorStore only passes each state to three processes, which sync it; see [serveFloor]. It shows how
// much of a save's cost is due to the machine.
type floorStore struct {
	nodeProcesses

	logs   []string // the leader's log is the last
	leader net.Conn
	// waiting has one channel for each unacknowledged save, in the order of the saves.
	waiting chan chan struct{}
	// closed is closed when the connection has ended.
	closed chan struct{}

	mu      sync.Mutex
	sent    int64            // bytes
	offsets map[string]int64 // the position of each agent's newest state in the logs
}

func startFloor(ctx context.Context, o options, dir string) (store, error) {
	ports, err := freeport.Take(nodes)
	if err != nil {
		return nil, err
	}
	s := &floorStore{waiting: make(chan chan struct{}, maxClients), closed: make(chan struct{}), offsets: map[string]int64{}}
	at := func(i int) string { return fmt.Sprint("127.0.0.1:", ports[i]) }
	for i, followers := range [nodes][]string{nil, nil, {at(0), at(1)}} {
		name := fmt.Sprint("n", i)
		s.logs = append(s.logs, filepath.Join(dir, name))
		p, err := startPeer(o, dir, name, append([]string{"floor-node", s.logs[i], at(i)}, followers...)...)
		if err != nil {
			return nil, errors.Join(err, s.stop(ctx))
		}
		s.nodeProcesses = append(s.nodeProcesses, p)
	}
	if s.leader, err = dialFloor(ctx, at(nodes-1)); err != nil {
		return nil, errors.Join(err, s.stop(ctx))
	}
	go s.receiveAcks()
	return s, nil
}

func (s *floorStore) receiveAcks() {
	defer close(s.closed)
	acks := bufio.NewReader(s.leader)
	for {
		if _, err := acks.ReadByte(); err != nil {
			return
		}
		close(<-s.waiting)
	}
}

func (s *floorStore) save(ctx context.Context, _ int, agent string, state []byte) error {
	acked := make(chan struct{})
	if err := s.send(agent, state, acked); err != nil {
		return err
	}
	select {
	case <-acked:
		return nil
	case <-s.closed:
		return io.ErrUnexpectedEOF
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *floorStore) send(agent string, state []byte, acked chan struct{}) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case s.waiting <- acked:
	default:
		return errors.New("the leader has stopped acknowledging saves")
	}
	s.offsets[agent] = s.sent % floorLogSize
	s.sent += stateSize
	_, err := s.leader.Write(state)
	return err
}

// load reads a recent state from the nodes' files, and waits until all of them agree. It only serves
// the check of a workload.
func (s *floorStore) load(ctx context.Context, _ int, agent string) ([]byte, error) {
	s.mu.Lock()
	offset := s.offsets[agent]
	s.mu.Unlock()
	var states [nodes][]byte
	err := retry(ctx, "read "+agent, func(context.Context) (err error) {
		for i, log := range s.logs {
			if states[i], err = readState(log, offset); err != nil {
				return err
			}
			if !bytes.Equal(states[i], states[0]) {
				return errors.New("the nodes' logs differ")
			}
		}
		return nil
	})
	return states[0], err
}

func readState(path string, offset int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	state := make([]byte, stateSize)
	_, err = file.ReadAt(state, offset)
	return state, errors.Join(err, file.Close())
}

func (s *floorStore) saveBoth(context.Context, int, [2]string, []byte) error { return errUnsupported }

func (s *floorStore) version() string { return "" }

func (s *floorStore) stop(ctx context.Context) (err error) {
	if s.leader != nil {
		err = s.leader.Close()
		<-s.closed
	}
	s.end(ctx)
	return err
}
