// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

// Secrets is how many cluster secrets n takes.
func Secrets(n *Node) int {
	if n.secret.current.Load().Other() == nil {
		return 1
	}
	return 2
}

// Strangers returns the members that refuse the secret of n.
func Strangers(n *Node) []string { return n.strangers() }

// SecretIgnored says why n does not use its secret file.
func SecretIgnored(n *Node) string { return n.secret.whyIgnored() }
