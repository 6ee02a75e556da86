// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"
)

// Claim: a misspelled variable is reported with the right name and without its value. Other
// variables are ignored, such as those that Kubernetes sets for a Service "hawser".
func TestEnvWarnings(t *testing.T) {
	for variable, meant := range map[string]string{
		"HAWSER_ENDPOINT": "HAWSER_ENDPOINTS", "HAWSER_NAMSPACE": "HAWSER_NAMESPACE", "hawser_endpoints": "HAWSER_ENDPOINTS",
		"HAWSER_TLSCA": "HAWSER_TLS_CA", "HAWSER_CLUSTER_SECRETFILE": "HAWSER_CLUSTER_SECRET_FILE",
		"HAWSER_ENDPOINTS": "", "HAWSER_FENCE": "", "HAWSER_DATA_DIR": "", "HAWSER_OWN": "", "ENDPOINT": "",
		"HAWSER_PORT": "", "HAWSER_SERVICE_HOST": "", "HAWSER_SERVICE_PORT": "", "HAWSER_SERVICE_PORT_PEER": "",
		"HAWSER_PORT_7420_TCP": "", "HAWSER_PORT_7420_TCP_ADDR": "", "HAWSER_PEER_PORT": "", "HAWSER_CLIENT_PORT": "",
	} {
		got := strings.Join(envWarnings([]string{variable + "=hunter2"}), "\n")
		if (got == "") != (meant == "") || !strings.Contains(got, variable+" is") && meant != "" || !strings.HasSuffix(got, meant+"?") && meant != "" || strings.Contains(got, "hunter2") {
			t.Errorf("%s: %q, want %q", variable, got, meant)
		}
	}
}
