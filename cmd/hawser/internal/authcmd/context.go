// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authcmd

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/folder"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/contexts"
	"github.com/hawserdb/hawser/internal/config/fileurl"
)

const flagURL = "url"

// contextFlags are the global flags that a context can store.
var contextFlags = []string{cmdutil.FlagEndpoints, cmdutil.FlagCluster, cmdutil.FlagNamespace, cmdutil.FlagTLSCA, cmdutil.FlagClientCert, cmdutil.FlagClientKey, cmdutil.FlagTokenFile}

// contextKey returns the key under which a context stores a flag.
func contextKey(flag string) string { return strings.ReplaceAll(flag, "-", "_") }

// ContextCommand returns the "hawser context" command.
func ContextCommand(env *cmdutil.Env) *cli.Command {
	return cmdutil.Group("context", "manage named sets of cluster addresses and credentials",
		cmdutil.Offline(contextAddCommand(env), contextFlags...), cmdutil.Offline(contextUseCommand(env)), cmdutil.Offline(contextListCommand(env)), cmdutil.Offline(contextRemoveCommand(env)))
}

func contextAddCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "add", Usage: "add a context for a cluster", ArgsUsage: "NAME",
		Description: `Stores the values of the given flags under NAME. Select the context with "hawser
--context NAME", HAWSER_CONTEXT or "hawser context use". The Go, Python and TypeScript
clients read the same file, hawser/contexts.json in your configuration directory. A
context stores the path of a token file, never the token.

Example:
   hawser context add prod --endpoints n1:7420,n2:7420 --url https://n1:7480`,
		Flags: []cli.Flag{&cli.StringFlag{Name: flagURL, Usage: "comma-separated HTTP `ADDRESSES` of the nodes, for Python and TypeScript"}},
		Action: func(c *cli.Context) error {
			name := c.Args().First()
			if err := contexts.CheckName(name); err != nil {
				return cmdutil.UsageError(err.Error())
			}
			settings, err := contextFromFlags(c)
			if err != nil {
				return err
			}
			return changeContexts(env, func(f *contexts.File) error {
				if f.Contexts[name] != nil {
					return cmdutil.UsageErrorf("context %s already exists; remove it first: %s", name, hawser.Suggest("hawser context remove", []string{name}))
				}
				f.Contexts[name] = settings
				cmdutil.Notef(env.Stderr, "to make this context the default: %s\n", hawser.Suggest("hawser context use", []string{name}))
				return nil
			})
		},
	}
}

// contextFromFlags returns the settings for a new context. It makes file paths absolute.
func contextFromFlags(c *cli.Context) (map[string]string, error) {
	settings := map[string]string{}
	for _, flag := range append(slices.Clone(contextFlags), flagURL) {
		value := c.String(flag)
		if !c.IsSet(flag) || value == "" {
			continue
		}
		if isFile := flag == cmdutil.FlagTLSCA && value != "system" || flag == cmdutil.FlagClientCert || flag == cmdutil.FlagClientKey || flag == cmdutil.FlagTokenFile; isFile {
			path, err := filepath.Abs(config.ExpandHome(value))
			if err != nil {
				return nil, err
			}
			value = path
		}
		settings[contextKey(flag)] = value
	}
	if url := cmp.Or(settings[cmdutil.FlagEndpoints], settings[flagURL]); fileurl.Is(url) {
		path, err := folder.Path(url, "")
		settings[cmdutil.FlagEndpoints], settings[flagURL] = folder.Scheme+path, folder.Scheme+path
		return settings, err
	}
	if settings[contextKey(cmdutil.FlagEndpoints)] == "" && settings[flagURL] == "" {
		return nil, cmdutil.UsageErrorf("--%s is required: specify the addresses of the cluster", cmdutil.FlagEndpoints)
	}
	conn, err := client.Dial(client.Config{ // validates the settings without connecting
		Endpoints: config.Addresses(settings[contextKey(cmdutil.FlagEndpoints)]), Cluster: settings[cmdutil.FlagCluster], Namespace: settings[cmdutil.FlagNamespace],
		Files: client.Files{CA: settings[contextKey(cmdutil.FlagTLSCA)], Certificate: settings[contextKey(cmdutil.FlagClientCert)], Key: settings[contextKey(cmdutil.FlagClientKey)], Token: settings[contextKey(cmdutil.FlagTokenFile)]},
	})
	if err != nil {
		return nil, err
	}
	return settings, conn.Close()
}

func contextUseCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "use", Usage: "set the default context for commands and programs", ArgsUsage: "[NAME]",
		Description: `Without NAME, clears the default. --context and HAWSER_CONTEXT override the
default. --endpoints, HAWSER_ENDPOINTS and HAWSER_URL select a cluster without a
context.

Example:
   hawser context use prod`,
		Action: func(c *cli.Context) error {
			name := c.Args().First()
			return changeContexts(env, func(f *contexts.File) error {
				if f.Contexts[name] == nil && name != "" {
					return unknownContext(*f, name)
				}
				f.Use = name
				return nil
			})
		},
	}
}

func contextRemoveCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "remove", Usage: "remove a context, but not the files that it refers to", ArgsUsage: "NAME",
		Description: `Example:
   hawser context remove prod`,
		Action: func(c *cli.Context) error {
			name := c.Args().First()
			return changeContexts(env, func(f *contexts.File) error {
				if f.Contexts[name] == nil {
					return unknownContext(*f, name)
				}
				delete(f.Contexts, name)
				if f.Use == name {
					f.Use = ""
				}
				return nil
			})
		},
	}
}

func unknownContext(f contexts.File, name string) error {
	return cmdutil.UsageErrorf("context %q not found; available contexts: %s", name, strings.Join(f.Names(), ", "))
}

// ContextView is the JSON form of a context. Keys are stable: add, never rename.
type ContextView struct {
	Name          string `json:"name"`
	InUse         bool   `json:"in_use"`
	Endpoints     string `json:"endpoints"`
	URL           string `json:"url"`
	Cluster       string `json:"cluster"`
	Namespace     string `json:"namespace"`
	TLSCA         string `json:"tls_ca"`
	TLSClientCert string `json:"tls_client_cert"`
	TLSClientKey  string `json:"tls_client_key"`
	TokenFile     string `json:"token_file"`
}

func contextListCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the contexts",
		Description: `Example:
   hawser context list`,
		Action: func(c *cli.Context) error {
			f, err := contexts.Read(contexts.Path(env.Getenv))
			if err != nil {
				return err
			}
			views := []ContextView{}
			t := cmdutil.NewTable("CONTEXT", "IN USE", "ENDPOINTS", "HTTP", "NAMESPACE", "TOKEN")
			for _, name := range f.Names() {
				settings := f.Contexts[name]
				for key, value := range settings {
					settings[key] = config.Redact(value)
				}
				inUse := ""
				if name == f.Use {
					inUse = "yes"
				}
				views = append(views, ContextView{
					name, name == f.Use, settings["endpoints"], settings["url"], settings["cluster"], settings["namespace"],
					settings["tls_ca"], settings["tls_client_cert"], settings["tls_client_key"], settings["token_file"],
				})
				t.Add(name, inUse, settings["endpoints"], settings["url"], settings["namespace"], settings["token_file"])
			}
			return env.ResultTable(c, views, t)
		},
	}
}

// changeContexts reads the contexts file, applies change, and writes the file back.
func changeContexts(env *cmdutil.Env, change func(*contexts.File) error) error {
	path := contexts.Path(env.Getenv)
	f, err := contexts.Read(path)
	if err != nil {
		return err
	}
	if err := change(&f); err != nil {
		return err
	}
	return f.Write(path)
}
