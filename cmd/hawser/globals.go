// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
)

// Names of the flags that every command has.
const (
	flagEndpoints = "endpoints"
	flagCluster   = "cluster"
	flagNamespace = "namespace"
	flagTimeout   = "timeout"
	flagOutput    = "output"
	flagTLSCA     = "tls-ca"
	flagCert      = "tls-client-cert"
	flagKey       = "tls-client-key"
	flagTokenFile = "token-file"
	flagContext   = "context"

	globalCategory = "GLOBAL FLAGS"
)

// defaultTimeout bounds one call with all its retries.
const defaultTimeout = 10 * time.Second

func globalFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name: flagEndpoints, Category: globalCategory, Value: "127.0.0.1:7420",
			Usage: "client `ADDRESSES` of nodes, separated by commas; any node takes any request",
		},
		&cli.StringFlag{
			Name: flagCluster, Category: globalCategory,
			Usage: "`ID` of the cluster, as \"hawser cluster status\" shows it; nodes of others are not used",
		},
		&cli.StringFlag{
			Name: flagNamespace, Category: globalCategory, Value: "default", Usage: "`NAMESPACE` of agents",
		},
		&cli.DurationFlag{
			Name: flagTimeout, Category: globalCategory, Value: defaultTimeout,
			Usage: "give up after this `DURATION`, retries included",
		},
		&cli.StringFlag{
			Name: flagOutput, Aliases: []string{"o"}, Category: globalCategory, Value: outputTable,
			Usage: "`FORMAT` of the result, table or json", Action: checkOutput,
		},
		&cli.StringFlag{
			Name: flagTLSCA, Category: globalCategory,
			Usage: "use TLS and trust the certificates in this `FILE`; \"system\" trusts the system's",
		},
		&cli.StringFlag{Name: flagCert, Category: globalCategory, Usage: "authenticate with the certificate in this `FILE`"},
		&cli.StringFlag{Name: flagKey, Category: globalCategory, Usage: "`FILE` with the key of that certificate"},
		&cli.StringFlag{
			Name: flagTokenFile, Category: globalCategory,
			Usage: "authenticate with the token in this `FILE`; - is the first line of stdin; without the flag, $HAWSER_TOKEN is used",
		},
		&cli.StringFlag{
			Name: flagContext, Category: globalCategory,
			Usage: "take the connection settings from the context with this `NAME`, as \"hawser context list\" shows them",
		},
	}
}

// Flags that an environment variable can set: those that every command has, and
// those of the server. The variable's name is HAWSER_ and the flag's in capitals.
var (
	inEnvironment = map[string]bool{
		flagEndpoints: true, flagCluster: true, flagNamespace: true, flagTimeout: true, flagOutput: true, flagTLSCA: true,
		flagCert: true, flagKey: true, flagTokenFile: true, flagContext: true,
	}
	inServerEnvironment = serverSettings()
	// inArchiveEnvironment are the flags of commands that read or write archives.
	inArchiveEnvironment = map[string]bool{flagEncryptionKeyFile: true, flagEncryptionKeyCommand: true, flagBackupTo: true}
)

// environmentName returns the variable that sets a flag of a command, or "".
func environmentName(command *cli.Command, flag string) string {
	ofServer := command.Name == "server" && inServerEnvironment[flag]
	if !inEnvironment[flag] && !inArchiveEnvironment[flag] && !ofServer {
		return ""
	}
	return "HAWSER_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// document puts the name of the variable into the flag's usage and drops
// "(default: false)".
// The flags are not given to cli as EnvVars, for then it would read the
// environment of the process, not the one that run was given.
func document(command *cli.Command, f cli.Flag) {
	if b, ok := f.(*cli.BoolFlag); ok {
		b.DisableDefaultText = true
	}
	name := environmentName(command, f.Names()[0])
	usage := reflect.ValueOf(f).Elem().FieldByName("Usage")
	if name != "" && !strings.Contains(usage.String(), name) {
		usage.SetString(usage.String() + " [$" + name + "]")
	}
}

// hide leaves a flag out of the help.
func hide(f cli.Flag) { reflect.ValueOf(f).Elem().FieldByName("Hidden").SetBool(true) }

// nodeEnvironment returns an environment without Hawser's variables: the
// nodes of a local cluster take their flags from their parent alone.
func nodeEnvironment(all []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(v string) bool { return strings.HasPrefix(v, "HAWSER_") })
}
