// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package clustercmd implements "hawser cluster", "limits" and "recover token". "cluster
// prepare" and "cluster audit" are in package authcmd.
package clustercmd
