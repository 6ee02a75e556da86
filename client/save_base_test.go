// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a save with ReadBase or a Patched stores a delta, alone and in SaveAll, if the cache is disabled,
// is smaller than one state, or evicts each base for the next one.
func TestSave_StoresADeltaWithASmallCache(t *testing.T) {
	const size = 100 << 10
	for _, limit := range []int64{-1, size / 2, size * 3 / 2} {
		for _, form := range []string{"ReadBase", "Overwrite", "Patched"} {
			for _, isJoint := range []bool{false, true} {
				t.Run(fmt.Sprint(limit, " ", form, " joint=", isJoint), func(t *testing.T) {
					bubble(t, func(t *testing.T) { checkSmallCache(t, limit, form, isJoint, noise(size)) })
				})
			}
		}
	}
}

func checkSmallCache(t *testing.T, limit int64, form string, isJoint bool, base []byte) {
	t.Helper()
	cluster := simtest.StartCluster(t, 1, simtest.InMemory)
	proxy, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}, MaxCachedBytes: limit})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = proxy.Close() }()
	next := append(slices.Clone(base), "a reply"...)
	options := map[string][]client.SaveOption{}
	for _, name := range []string{"a", "b", "c"} {
		v, err := cluster.Client().Agent(name).Save(t.Context(), base)
		if err != nil {
			t.Fatal(err)
		}
		options[name] = baseOptions(t, proxy.Agent(name), form, v, delta.Encode(base, next))
	}
	var joint []client.Saving
	for name, opts := range options {
		if isJoint {
			joint = append(joint, client.SaveOf(proxy.Agent(name), next, opts...))
		} else if _, err := proxy.Agent(name).Save(t.Context(), next, opts...); err != nil {
			t.Fatal(err)
		}
	}
	if isJoint {
		if _, err := proxy.SaveAll(t.Context(), joint...); err != nil {
			t.Fatal(err)
		}
	}
	for name := range options {
		cp, err := cluster.Client().Agent(name).Restore(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(cp.State, next) {
			t.Errorf("%s has another state of %d bytes", name, len(cp.State))
		}
		if cp.Version.StoredSize > 100 {
			t.Errorf("the save of %s has stored %d bytes, want at most 100", name, cp.Version.StoredSize)
		}
	}
}

// baseOptions returns the options with which a proxy saves on top of the version base.
func baseOptions(t *testing.T, a *client.Agent, form string, base hawser.Version, difference []byte) []client.SaveOption {
	t.Helper()
	switch form {
	case "ReadBase":
		return []client.SaveOption{client.ReadBase(), client.ExpectVersion(base.Number)}
	case "Overwrite":
		return []client.SaveOption{client.ReadBase(), client.Overwrite()}
	}
	patched, err := a.Patch(t.Context(), base.Number, difference)
	if err != nil {
		t.Fatal(err)
	}
	return []client.SaveOption{patched, client.ExpectVersion(base.Number)}
}
