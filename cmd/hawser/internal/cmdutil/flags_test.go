// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import "testing"

// Claim: a host name is converted to a valid node name.
func TestNodeName(t *testing.T) {
	for given, want := range map[string]string{"n1": "n1", "ip-10-0-0-1.ec2.internal": "ip-10-0-0-1-ec2-internal", "My_Host": "my-host", "Not A Name": "Not A Name"} {
		if got := NodeName(given); got != want {
			t.Errorf("%q is %q, want %q", given, got, want)
		}
	}
}
