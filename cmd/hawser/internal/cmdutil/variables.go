// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/internal/config"
)

// ParseEnvValue converts the value of an environment variable to a value for f.
func ParseEnvValue(f cli.Flag, value string) string {
	if IsBoolFlag(f) {
		return config.Bool(value)
	}
	return config.Text(value)
}

// Environment variables that are set for a command that runs under a claim or lock.
const (
	EnvFence    = "HAWSER_FENCE"
	EnvAgent    = "HAWSER_AGENT"
	EnvLock     = "HAWSER_LOCK"
	EnvInstance = "HAWSER_INSTANCE"
)

// Sets of flags that environment variables can set. See [EnvVarName].
var (
	GlobalEnvFlags = map[string]bool{
		FlagEndpoints: true, FlagCluster: true, FlagNamespace: true, FlagTimeout: true, FlagOutput: true, FlagTLSCA: true,
		FlagClientCert: true, FlagClientKey: true, FlagTokenFile: true, FlagContext: true,
	}
	// ArchiveEnvFlags contains the flags of commands that read or write archives.
	ArchiveEnvFlags = map[string]bool{FlagEncryptionKeyFile: true, FlagEncryptionKeyCommand: true, FlagBackupTo: true}
)

// IsInternalServerFlag reports whether flag is a hidden flag that only a parent process passes to "hawser
// server". Such a flag is no setting.
func IsInternalServerFlag(flag string) bool {
	return flag == FlagStopWithStdin || flag == FlagTestClock || flag == FlagDemo || flag == FlagOwnUser
}

// EnvVarName returns the environment variable for one of a command's flags, or "" if the flag
// has none. The name is HAWSER_ followed by the flag name in upper case.
func EnvVarName(command *cli.Command, flag string) string {
	ofServer := command.Name == "server" && !IsInternalServerFlag(flag)
	if !GlobalEnvFlags[flag] && !ArchiveEnvFlags[flag] && !ofServer && flag != FlagAllUsers {
		return ""
	}
	return "HAWSER_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// EnvEffectKey holds the idempotency key for a command under "hawser effect run".
const EnvEffectKey = "HAWSER_EFFECT_KEY"

// FenceFromFlag returns the value of --fence. Without that flag, it returns HAWSER_FENCE if the
// command runs under "hawser agent run" for the same agent, and 0 otherwise.
func FenceFromFlag(env *Env, c *cli.Context) (uint64, error) {
	if c.IsSet(FlagFence) {
		return c.Uint64(FlagFence), nil
	}
	if env.Getenv(EnvAgent) != c.String(FlagNamespace)+"/"+c.Args().First() {
		return 0, nil
	}
	fence, err := strconv.ParseUint(env.Getenv(EnvFence), 10, 64)
	if err != nil {
		return 0, UsageErrorf("%s %q: not a valid fence", EnvFence, env.Getenv(EnvFence))
	}
	return fence, nil
}
