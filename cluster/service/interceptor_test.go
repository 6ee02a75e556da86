// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	clusteraudit "github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/cluster/service"
	"github.com/hawserdb/hawser/fsm/audit"
)

// Claim: a node that receives a membership change logs it with its outcome. Other calls are not
// logged.
func TestUnary_LogsChangesByHand(t *testing.T) {
	var log bytes.Buffer
	call := (&service.Interceptor{Service: service.New(nil), Log: slog.New(slog.NewTextHandler(&log, nil)), Forwarded: true}).Unary
	for _, req := range []any{&hawserv1.RemoveRequest{Node: "n2"}, &hawserv1.StatusRequest{}} {
		refuse := func(context.Context, any) (any, error) { return nil, &hawser.Error{Code: hawser.CodeRefused} }
		_, err := call(t.Context(), req, &grpc.UnaryServerInfo{FullMethod: "/hawser.v1.Cluster/Remove"}, refuse)
		if err == nil {
			t.Fatal("the refusal is lost")
		}
	}
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "method=Remove member=n2 code=refused") {
		t.Errorf("logged %q", got)
	}
}

// Claim: a restore whose response is too large to be multiplexed runs twice, but appears once in
// the metrics and the audit log.
func TestUnary_ObservesALongRestoreOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var observed, noted atomic.Uint64
		gatherer := clusteraudit.Start(clusteraudit.Config{
			Settings: func() (audit.Settings, error) { return audit.Settings{Reads: true}, nil },
			Send: func(_ context.Context, r *audit.Record) error {
				noted.Add(r.Notes[0].Count)
				return nil
			},
		})
		defer gatherer.Close()
		time.Sleep(time.Minute) // give the audit collector time to read its settings
		path := &service.Interceptor{
			Service: service.New(nil), Forwarded: true, Audit: gatherer, Observe: func(string, hawser.Code, time.Duration) { observed.Add(1) },
		}
		for _, resp := range []any{nil, &hawserv1.RestoreResponse{}} {
			_, err := path.Unary(t.Context(), &hawserv1.RestoreRequest{}, &grpc.UnaryServerInfo{FullMethod: hawserv1.State_Restore_FullMethodName},
				func(context.Context, any) (any, error) { return resp, nil })
			if err != nil {
				t.Error(err)
			}
		}
		if time.Sleep(time.Minute); observed.Load() != 1 || noted.Load() != 1 {
			t.Errorf("observed %d times, noted %d times", observed.Load(), noted.Load())
		}
	})
}
