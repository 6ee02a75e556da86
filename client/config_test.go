// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

func TestConfigFromEnv(t *testing.T) {
	for name, value := range map[string]string{
		"HAWSER_ENDPOINTS": `"a:1, b:2"`, "HAWSER_NAMESPACE": "research", "HAWSER_TIMEOUT": "3s", "HAWSER_TLS_CA": "system",
	} {
		t.Setenv(name, value)
	}
	cfg, err := client.ConfigFromEnv()
	if err != nil || !slices.Equal(cfg.Endpoints, []string{"a:1", "b:2"}) || cfg.Namespace != "research" || cfg.RequestTimeout != 3*time.Second || cfg.TLS == nil {
		t.Errorf("%+v, %v", cfg, err)
	}
	for name, value := range map[string]string{"HAWSER_ENDPOINTS": "a", "HAWSER_TIMEOUT": "3", "HAWSER_TLS_CA": "/not/there", "HAWSER_NAMESPACE": "a/b"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, value)
			if _, err := client.ConfigFromEnv(); !errors.Is(err, hawser.ErrInvalid) || !strings.Contains(err.Error(), value) {
				t.Errorf("%s=%s: %v", name, value, err)
			}
		})
	}
}

// Claim: paths in the home directory resolve as they do for the hawser command.
func TestConfigFromEnv_HomeDirectory(t *testing.T) {
	t.Setenv("HOME", "/home/nobody-here")
	t.Setenv("HAWSER_TLS_CA", "~/ca.pem")
	if _, err := client.ConfigFromEnv(); err == nil || !strings.Contains(err.Error(), "/home/nobody-here/ca.pem") {
		t.Errorf("~/ca.pem: %v", err)
	}
}

// Claim: the command of "hawser agent run" can write to its claimed agent without handling fences.
func TestConfigFromEnv_Fence(t *testing.T) {
	cluster := hawsertest.StartCluster(t, 1)
	c, ctx := cluster.Client(), t.Context()
	claim, err := c.Agent("a").Claim(ctx)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("HAWSER_AGENT", "default/a")
	t.Setenv("HAWSER_FENCE", strconv.FormatUint(claim.Fence().Token, 10))
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		t.Fatal(err)
	}
	cfg.Endpoints = []string{cluster.Endpoint(0)}
	own, err := client.Dial(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = own.Close() }()
	a := own.Agent("a")
	if _, err := a.Save(ctx, []byte("one")); err != nil {
		t.Errorf("a save: %v", err)
	}
	if _, err := a.Save(ctx, []byte("two")); err != nil {
		t.Errorf("the next save: %v", err)
	}
	if _, err := a.Rollback(ctx, aged.Version(1)); err != nil {
		t.Errorf("a rollback: %v", err)
	}
	if _, err := own.Agent("b").Save(ctx, nil); err != nil {
		t.Errorf("a save of another agent: %v", err)
	}
	if _, err := c.Agent("a").Save(ctx, nil, client.Overwrite()); !errors.Is(err, hawser.ErrFenced) {
		t.Errorf("a save without the fence: %v", err)
	}
}

// With Config.Stale, all unary and streaming reads are stale, and writes still work.
func TestConfig_Stale(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := fakecluster.Start(t, 3)
		c := dialWith(t, cluster, client.Config{Stale: true})
		a := c.Agent("a")
		save(t, a)
		asked := map[string]hawserv1.Consistency{}
		cluster.SetFault(func(_ context.Context, call fakecluster.Call) (any, error) {
			if r, reads := call.Request.(interface{ GetRead() *hawserv1.ReadOptions }); reads {
				asked[call.Method] = r.GetRead().GetConsistency()
			}
			return call.Execute()
		})
		_, showErr := a.Show(t.Context())
		_, restoreErr := a.Restore(t.Context())
		if err := errors.Join(showErr, restoreErr); err != nil || len(asked) != 2 {
			t.Fatalf("asked %v: %v", asked, err)
		}
		for method, consistency := range asked {
			if consistency != hawserv1.Consistency_CONSISTENCY_STALE {
				t.Errorf("%s is %v", method, consistency)
			}
		}
		if _, err := a.Show(t.Context(), client.LastCopy()); err != nil || asked["Show"] != hawserv1.Consistency_CONSISTENCY_LAST_COPY {
			t.Errorf("with an option of its own it is %v: %v", asked["Show"], err)
		}
		if _, err := c.Agent("ghost").Show(t.Context()); !errors.Is(err, hawser.ErrNotFound) {
			t.Error(err)
		}
	})
}
