// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

// Names of flags that are not global, but that several packages use.
const (
	FlagAdminName              = "admin"
	FlagAdminTokenFile         = "admin-token-file"
	FlagAgent                  = "agent"
	FlagAllNamespaces          = "all-namespaces"
	FlagAt                     = "at"
	FlagBackupEvery            = "backup-every"
	FlagBackupIncrementalEvery = "backup-incremental-every"
	FlagBackupTo               = "backup-to"
	FlagDataDir                = "data-dir"
	FlagDir                    = "dir"
	FlagDryRun                 = "dry-run"
	FlagEncryptionKeyCommand   = "encryption-key-command"
	FlagEncryptionKeyFile      = "encryption-key-file"
	FlagExpectVersion          = "expect-version"
	FlagFence                  = "fence"
	FlagFile                   = "file"
	FlagForce                  = "force"
	FlagGrace                  = "grace"
	FlagHTTPOrigin             = "http-origin"
	FlagLabel                  = "label"
	FlagLimit                  = "limit"
	FlagName                   = "name"
	FlagPrefix                 = "prefix"
	FlagReason                 = "reason"
	FlagRequestID              = "request-id"
	FlagSaveToken              = "save-token"
	FlagSecretFile             = "cluster-secret-file"
	FlagSince                  = "since"
	FlagStale                  = "stale"
	FlagStopWithStdin          = "stop-with-stdin"
	FlagTLSCert                = "tls-cert"
	FlagTLSKey                 = "tls-key"
	FlagTTL                    = "ttl"
	FlagVersion                = "version"
	FlagWait                   = "wait"
	FlagYes                    = "yes"
)
