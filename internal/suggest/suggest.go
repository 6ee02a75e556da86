// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package suggest has the parts that the commands built with [hawser.Suggest] share.
package suggest

import "github.com/hawserdb/hawser"

// NamespaceFlags returns the flags that select a namespace. The default namespace needs none.
func NamespaceFlags(namespace string) []string {
	if namespace == "" || namespace == hawser.DefaultNamespace {
		return nil
	}
	return []string{"--namespace", namespace}
}
