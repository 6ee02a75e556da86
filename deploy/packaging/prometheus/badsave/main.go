// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Badsave saves a version whose content does not match its hash, as only a defective client
// does. It takes the client address of a node:
//
//	badsave 127.0.0.1:7420
package main

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/codec/record"
)

func main() {
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "badsave:", err)
		os.Exit(1)
	}
}

// run saves a valid version, and then a delta against it with the wrong hash.
func run(endpoint string) error {
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	defer stop()
	c, err := client.Dial(client.Config{Endpoints: []string{endpoint}})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	good := make([]byte, 1000)
	_, _ = rand.Read(good)
	saved, err := c.Agent("defective").Save(ctx, good)
	if err != nil {
		return err
	}
	conn, err := grpc.NewClient(endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	next := slices.Concat(good, []byte("more"))
	delta, _ := record.EncodeDelta(good, next)
	nonce, other := hawser.NewNonce(), sha256.Sum256([]byte("something else"))
	_, err = hawserv1.NewStateClient(conn).Save(ctx, &hawserv1.SaveRequest{
		Agent:   &hawserv1.Agent{Namespace: saved.Agent.Namespace, Name: saved.Agent.Name},
		Request: &hawserv1.RequestID{Nonce: nonce[:], Seen: saved.Number}, StateSize: uint64(len(next)), Sha256: other[:],
		Payload: &hawserv1.Payload{
			Encoding: hawserv1.Encoding_ENCODING_RAW, Data: delta.Data, Crc32C: delta.CRC32C, Size: delta.Size,
			Base: &hawserv1.Base{Number: saved.Number, Sha256: saved.SHA256[:]},
		},
	})
	return err
}
