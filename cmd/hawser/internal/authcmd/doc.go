// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package authcmd implements the commands for authentication and access control: "hawser
// token", "access", "audit", "cert", "secret", "context", "cluster prepare" and "cluster
// audit".
package authcmd
