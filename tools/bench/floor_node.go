// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
)

// floorLogSize is the size of a floor node's log, which is a ring of states.
const floorLogSize = 32 << 20

// floorNode is a node of [floorStore]. It has no consensus, index, checksum or TLS.
type floorNode struct {
	log    *os.File
	caller net.Conn
	// followers is empty except on the leader, which forms a majority with the first follower.
	followers []net.Conn
}

// serveFloor runs a floor node. args holds its log, its address and the addresses of its followers.
// The process exits afterwards, which ends its goroutines and closes its file and its sockets.
func serveFloor(args []string) error {
	if len(args) < 2 {
		return errors.New("floor-node: for internal use by the benchmark")
	}
	ended := make(chan error, 2)
	go func() {
		awaitStdin()
		ended <- nil
	}()
	go func() { ended <- runFloorNode(args[0], args[1], args[2:]) }()
	return <-ended
}

func runFloorNode(path, address string, followers []string) (err error) {
	var n floorNode
	if n.log, err = createFloorLog(path); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	for i, follower := range followers {
		conn, err := dialFloor(ctx, follower)
		if err != nil {
			return err
		}
		n.followers = append(n.followers, conn)
		if i > 0 {
			go func() { _, _ = io.Copy(io.Discard, conn) }() // a write reports a broken connection
		}
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	if n.caller, err = listener.Accept(); err != nil {
		return err
	}
	return n.serve()
}

// createFloorLog fills a file with zeroes, so that later syncs need not write metadata. It writes
// single pages, because Linux would otherwise cache the file in larger units that are slower to sync.
func createFloorLog(path string) (*os.File, error) {
	log, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	page := make([]byte, os.Getpagesize())
	for range floorLogSize / len(page) {
		if _, err := log.Write(page); err != nil {
			return nil, err
		}
	}
	return log, log.Sync()
}

func dialFloor(ctx context.Context, address string) (conn net.Conn, err error) {
	err = retry(ctx, "connect to a floor node", func(ctx context.Context) error {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", address)
		return err
	})
	return conn, err
}

// serve stores all bytes that have arrived with one sync, and acknowledges each complete state with one byte.
func (n floorNode) serve() error {
	buffer := make([]byte, maxClients*stateSize)
	for offset := 0; ; offset %= floorLogSize {
		size, err := n.caller.Read(buffer[:min(len(buffer), floorLogSize-offset)])
		if err != nil {
			return err
		}
		if err := n.replicate(buffer[:size], offset); err != nil {
			return err
		}
		acks := buffer[:(offset%stateSize+size)/stateSize]
		if len(n.followers) > 0 {
			if _, err := io.ReadFull(n.followers[0], acks); err != nil {
				return err
			}
		}
		if _, err := n.caller.Write(acks); err != nil {
			return err
		}
		offset += size
	}
}

// replicate sends data to the followers, and syncs it to the log while they do the same.
func (n floorNode) replicate(data []byte, offset int) error {
	for _, follower := range n.followers {
		if _, err := follower.Write(data); err != nil {
			return err
		}
	}
	if _, err := n.log.WriteAt(data, int64(offset)); err != nil {
		return err
	}
	return syscall.Fdatasync(int(n.log.Fd()))
}
