// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cluster/datadir"
)

// Claim: a node needs access control if other machines reach its API without --insecure, or if it
// was given an administrator's token. --insecure logs a warning whenever it has an effect.
func TestConfig_IsExposed(t *testing.T) {
	const outside, inside = "10.0.0.1:7420", "127.0.0.1:7420"
	for _, tt := range []struct {
		name            string
		cfg             Config
		reached, wanted bool
		warning         string
	}{
		{"loopback", Config{ClientAddr: inside, HTTPAddr: inside}, false, false, ""},
		{"loopback with TLS", Config{ClientAddr: inside, HTTPAddr: "localhost:1", TLSCert: "c"}, false, false, ""},
		{"loopback, insecure", Config{ClientAddr: "[::1]:1", HTTPAddr: inside, Insecure: true}, false, false, ""},
		{"loopback with a token", Config{ClientAddr: inside, HTTPAddr: inside, AdminTokenFile: "t"}, false, true, ""},
		{"clients", Config{ClientAddr: outside, HTTPAddr: inside, TLSCert: "c"}, true, true, ""},
		{"all interfaces", Config{ClientAddr: "0.0.0.0:7420", HTTPAddr: inside, TLSCert: "c"}, true, true, ""},
		{"HTTP API", Config{ClientAddr: inside, HTTPAddr: outside, TLSCert: "c"}, true, true, ""},
		{"probes alone, for want of a certificate", Config{ClientAddr: inside, HTTPAddr: outside}, false, false, ""},
		{"insecure", Config{ClientAddr: outside, HTTPAddr: outside, Insecure: true}, false, false, "modify states and tokens"},
		{"insecure with TLS", Config{ClientAddr: outside, HTTPAddr: outside, TLSCert: "c", Insecure: true}, false, false, "while access control is off"},
	} {
		var log bytes.Buffer
		tt.cfg.warnInsecure(slog.New(slog.NewTextHandler(&log, nil)))
		if tt.cfg.isExposed() != tt.reached || tt.cfg.wantsAccess() != tt.wanted || !strings.Contains(log.String(), tt.warning) || tt.warning == "" && log.Len() > 0 {
			t.Errorf("%s: reached %v, wanted %v, log %q", tt.name, tt.cfg.isExposed(), tt.cfg.wantsAccess(), log.String())
		}
	}
}

// Claim: on an address other than loopback, --open-probes and --insecure determine how much of the
// probes and metrics an unauthenticated caller sees. Clusters created by earlier versions keep
// their earlier behavior.
func TestConfig_ProbeView(t *testing.T) {
	none, before, safe := datadir.ClusterID{}, datadir.ClusterID{1, 15: 1}, datadir.ClusterID{1, 8: 0x80}
	const outside, inside = "10.0.0.1:7480", "127.0.0.1:7480"
	for _, tt := range []struct {
		name    string
		cfg     Config
		cluster datadir.ClusterID
		mayRead bool
		want    probeView
	}{
		{"loopback", Config{HTTPAddr: inside}, safe, false, probeFull},
		{"earlier cluster", Config{HTTPAddr: outside}, before, false, probeFull},
		{"insecure", Config{HTTPAddr: outside, Insecure: true}, safe, false, probeFull},
		{"new cluster", Config{HTTPAddr: outside}, safe, false, probeRefused},
		{"new cluster, with a right", Config{HTTPAddr: outside}, safe, true, probeFull},
		{"open probes", Config{HTTPAddr: outside, OpenProbes: true}, safe, false, probeBrief},
		{"open probes, with a right", Config{HTTPAddr: outside, OpenProbes: true}, safe, true, probeFull},
		{"no cluster yet", Config{HTTPAddr: outside}, none, false, probeBrief},
	} {
		if got := tt.cfg.probeView(tt.cluster, tt.mayRead); got != tt.want {
			t.Errorf("%s: %d, want %d", tt.name, got, tt.want)
		}
	}
}
