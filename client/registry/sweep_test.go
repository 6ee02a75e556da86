// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package registry_test

import (
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/registry"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: the cluster's clock decides whether the record of a dead instance is old enough to be deleted.
func TestRegister_DeletesRecordsByClusterTime(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		check := func(_ any, err error) {
			if t.Helper(); err != nil {
				t.Fatal(err)
			}
		}
		nodes := simtest.StartCluster(t, 1, func(cfg *cluster.Config) { cfg.Tuning.TestClock, cfg.Join = true, nil })
		ctx, c := t.Context(), nodes.Client()
		conn, err := simtest.Conn(nodes.Endpoint(0), grpc.WithTransportCredentials(insecure.NewCredentials()))
		check(conn, err)
		defer conn.Close()
		old, young := c.Agent("s/old"), c.Agent("s/young")
		check(old.Save(ctx, []byte("{}"), client.Schema("hawser.registry/1")))
		check(hawserv1.NewClusterClient(conn).AdvanceClock(ctx, &hawserv1.AdvanceClockRequest{By: durationpb.New(25 * time.Hour)}))
		check(young.Save(ctx, []byte("{}"), client.Schema("hawser.registry/1")))

		defer register(t, c, registry.Registration{Service: "s", Address: "a"})()
		time.Sleep(10 * time.Second)
		if info, err := old.Show(ctx); info.Version != nil || err != nil && !errors.Is(err, hawser.ErrNotFound) {
			t.Errorf("the old record remains: %+v, %v", info, err)
		}
		if info, err := young.Show(ctx); info.Version == nil {
			t.Errorf("the young record is gone: %v", err)
		}
	})
}
