// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/backupstore/s3"
	"github.com/hawserdb/hawser/internal/config"
)

// Names of the global flags.
const (
	FlagEndpoints  = "endpoints"
	FlagCluster    = "cluster"
	FlagNamespace  = "namespace"
	FlagTimeout    = "timeout"
	FlagOutput     = "output"
	FlagTLSCA      = "tls-ca"
	FlagClientCert = "tls-client-cert"
	FlagClientKey  = "tls-client-key"
	FlagTokenFile  = "token-file"
	FlagContext    = "context"

	GlobalCategory = "GLOBAL FLAGS"
)

// defaultTimeout limits one call, including its retries.
const defaultTimeout = 10 * time.Second

// GlobalFlags returns new instances of the flags that every command accepts.
func GlobalFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name: FlagEndpoints, Category: GlobalCategory, Value: "127.0.0.1:7420",
			Usage: "comma-separated client `ADDRESSES` of nodes, or file:PATH for a folder; any node accepts any request",
		},
		&cli.StringFlag{
			Name: FlagCluster, Category: GlobalCategory,
			Usage: "`ID` of the cluster, as shown by \"hawser cluster status\"; nodes of other clusters are not used",
		},
		&cli.StringFlag{
			Name: FlagNamespace, Category: GlobalCategory, Value: "default", Usage: "`NAMESPACE` of agents",
		},
		&cli.DurationFlag{
			Name: FlagTimeout, Category: GlobalCategory, Value: defaultTimeout,
			Usage: "time out after this `DURATION`, including retries",
		},
		&cli.StringFlag{
			Name: FlagOutput, Aliases: []string{"o"}, Category: GlobalCategory, Value: outputTable,
			Usage: "output `FORMAT`: table or json", Action: checkOutput,
		},
		&cli.StringFlag{
			Name: FlagTLSCA, Category: GlobalCategory,
			Usage: "use TLS and trust the certificates in this `FILE`; \"system\" uses the system's trust store",
		},
		&cli.StringFlag{Name: FlagClientCert, Category: GlobalCategory, Usage: "authenticate with the certificate in this `FILE`"},
		&cli.StringFlag{Name: FlagClientKey, Category: GlobalCategory, Usage: "`FILE` with the key of the client certificate"},
		&cli.StringFlag{
			Name: FlagTokenFile, Category: GlobalCategory,
			Usage: "authenticate with the token in this `FILE`; - reads the first line of stdin; without the flag, $HAWSER_TOKEN is used",
		},
		&cli.StringFlag{
			Name: FlagContext, Category: GlobalCategory,
			Usage: "use the connection settings of the context `NAME`; see \"hawser context list\"",
		},
	}
}

// CountTrue returns the number of true values.
func CountTrue(choices ...bool) (n int) {
	for _, isMade := range choices {
		if isMade {
			n++
		}
	}
	return n
}

// IsBoolFlag reports whether f is a boolean flag.
func IsBoolFlag(f cli.Flag) bool {
	_, ok := f.(*cli.BoolFlag)
	return ok
}

// SaveTokenFlag returns the --save-token flag.
func SaveTokenFlag() cli.Flag {
	return &cli.StringFlag{Name: FlagSaveToken, Usage: "write the token to a new `FILE` with mode 0600 instead of printing it"}
}

// NodeName converts a host name to a node name: it lowercases letters, and replaces dots and
// underscores with hyphens.
func NodeName(given string) string {
	name := strings.NewReplacer(".", "-", "_", "-").Replace(strings.ToLower(given))
	if datadir.CheckNodeName(name) != nil {
		return given // return the input unchanged, so that the later validation error quotes what the user typed
	}
	return name
}

// OpenBackupStore returns the directory or bucket at address, or nil if address is empty.
func OpenBackupStore(address string) (backupstore.Place, error) {
	switch {
	case address == "":
		return nil, nil
	case strings.Contains(address, "://"):
		bucket, err := s3.New(address, os.Getenv)
		if err != nil {
			return nil, UsageErrorf("--%s: %v", FlagBackupTo, err)
		}
		return bucket, nil
	}
	return backupstore.Directory(config.ExpandHome(address)), nil
}

// ParseRequestID parses --request-id, and checks that the ID belongs to the given kind of request and
// to the agent in the first argument.
func ParseRequestID(c *cli.Context, kind hawser.RequestKind) (hawser.RequestID, error) {
	id, err := hawser.ParseRequestID(c.String(FlagRequestID))
	if err != nil {
		return id, err
	}
	agent, err := hawser.NewAgentID(c.String(FlagNamespace), c.Args().First())
	if err != nil {
		return id, err
	}
	if id.Kind != kind || id.Agent != agent {
		return id, UsageErrorf("--%s: the ID belongs to a %s of %q, not to a %s of %q", FlagRequestID, id.Kind, id.Agent, kind, agent)
	}
	return id, nil
}

// CutVersion splits NAME@VERSION. It returns text and 0 if text does not end with a version number.
func CutVersion(text string) (name string, number uint64) {
	at := strings.LastIndexByte(text, '@')
	number, err := strconv.ParseUint(text[at+1:], 10, 64)
	if at < 0 || err != nil || number == 0 {
		return text, 0
	}
	return text[:at], number
}

// ParseVersionRef parses AGENT@VERSION, in the namespace of the command.
func ParseVersionRef(c *cli.Context, text string) (hawser.VersionRef, error) {
	if !strings.Contains(text, "@") {
		return hawser.VersionRef{}, UsageErrorf("%q is not AGENT@VERSION", text)
	}
	name, n := CutVersion(text)
	if n == 0 {
		return hawser.VersionRef{}, UsageErrorf("%q is not AGENT@VERSION: version numbers start at 1", text)
	}
	agent, err := hawser.NewAgentID(c.String(FlagNamespace), name)
	return hawser.VersionRef{Agent: agent, Number: n}, err
}

// RequireReason returns a usage error if --reason is missing or blank.
func RequireReason(c *cli.Context) error {
	if strings.TrimSpace(c.String(FlagReason)) == "" {
		return UsageErrorf("--reason is required: it is recorded with the change")
	}
	return nil
}
