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

// Names of the global flags.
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

// defaultTimeout limits one call, including its retries.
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

// Sets of flags that environment variables can set. See [EnvVarName].
var (
	inEnvironment = map[string]bool{
		flagEndpoints: true, flagCluster: true, flagNamespace: true, flagTimeout: true, flagOutput: true, flagTLSCA: true,
		flagCert: true, flagKey: true, flagTokenFile: true, flagContext: true,
	}
	// inArchiveEnvironment contains the flags of commands that read or write archives.
	inArchiveEnvironment = map[string]bool{flagEncryptionKeyFile: true, flagEncryptionKeyCommand: true, flagBackupTo: true}
)

// environmentName returns the environment variable for one of a command's flags, or "" if the flag
// has none. The name is HAWSER_ followed by the flag name in upper case.
func environmentName(command *cli.Command, flag string) string {
	ofServer := command.Name == "server" && flag != flagStopWithStdin
	if !inEnvironment[flag] && !inArchiveEnvironment[flag] && !ofServer {
		return ""
	}
	return "HAWSER_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// document adds the name of the environment variable to a flag's help, and removes "(default:
// false)". The variables are not passed to cli as EnvVars, because cli would read the process
// environment instead of the getenv function given to run.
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

// hide hides a flag from the help.
func hide(f cli.Flag) { reflect.ValueOf(f).Elem().FieldByName("Hidden").SetBool(true) }

// nodeEnvironment removes Hawser's variables from an environment, so that only flags configure the
// nodes of a local cluster.
func nodeEnvironment(all []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(v string) bool { return strings.HasPrefix(v, "HAWSER_") })
}
