// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package consolecmd implements "hawser console".
package consolecmd

import (
	"context"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/folder"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/fileurl"
)

// Name is the name of the command.
const Name = "console"

const flagPrint = "print"

// Command returns the "hawser console" command.
func Command(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: Name, Usage: "open the web console of a folder or a cluster, signed in", ArgsUsage: "[URL]",
		Description: `Prints the address of the console and opens it in your browser, or in $BROWSER.
The address contains your token, so do not share it. URL is file:PATH or the HTTP
address of a node. The default is $HAWSER_URL, or the cluster that other commands use.
For a folder, the command keeps the node running until Ctrl-C.

Example:
   hawser console --print`,
		Flags: []cli.Flag{&cli.BoolFlag{Name: flagPrint, Usage: "only print the address, and exit"}},
		Action: func(c *cli.Context) error {
			if given := c.Args().First(); fileurl.Is(given) {
				if err := cmdutil.OpenFolder(c, given); err != nil {
					return err
				}
			}
			if f := cmdutil.Folder(c); f != nil {
				return showFolder(env, c, f)
			}
			return showCluster(env, c)
		},
	}
}

func printsOnly(c *cli.Context) bool { return c.Bool(flagPrint) || cmdutil.WantsJSON(c) }

// show prints the address that signs in with token, and opens it.
func show(env *cmdutil.Env, c *cli.Context, base, token string) error {
	address := base + "/"
	if token != "" {
		address += "#token=" + url.QueryEscape(token) // browsers do not send the fragment to servers
	}
	if err := env.Result(c, map[string]string{"url": address}, "%s\n", address); err != nil || printsOnly(c) {
		return err
	}
	if err := openBrowser(c.Context, env.Getenv, address); err != nil {
		cmdutil.Notef(env.Stderr, "hawser: cannot start a browser (%v); open the address yourself\n", err)
	}
	return nil
}

// showFolder shows the console and keeps the node running. If the node dies, showFolder restarts it
// and shows its new address.
func showFolder(env *cmdutil.Env, c *cli.Context, f *folder.Folder) error {
	if printsOnly(c) {
		return show(env, c, f.Node().URL, f.Node().Token)
	}
	cmdutil.Notef(env.Stderr, "The console of %s is available until Ctrl-C.\n", cmdutil.EscapeLines(f.Node().Path))
	for c.Err() == nil {
		node, hold, err := f.Hold(c.Context)
		if err != nil {
			return err
		}
		stop := context.AfterFunc(c.Context, func() { _ = hold.Close() })
		if err = show(env, c, node.URL, node.Token); err == nil {
			_, _ = hold.Read(make([]byte, 1))
		}
		stop()
		_ = hold.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

func showCluster(env *cmdutil.Env, c *cli.Context) error {
	base, err := clusterURL(c)
	if err != nil {
		return err
	}
	credentials, err := cmdutil.ReadCredentials(c)
	if err != nil {
		return err
	}
	token, err := credentials.Token()
	if err != nil {
		return err
	}
	return show(env, c, base, token)
}

// clusterURL returns the HTTP address of a node, without a trailing slash. If no address is
// configured, it asks the nodes in --endpoints.
func clusterURL(c *cli.Context) (string, error) {
	given := c.Args().First()
	if given == "" {
		given, _ = c.App.Metadata[cmdutil.MetadataURL].(string)
	}
	if isPath(given) { // treating a path as a host name could send the cluster's token to an unrelated machine
		return "", cmdutil.UsageErrorf("%q is a path; write file:PATH for a folder, or http://HOST:PORT for a node", given)
	}
	if addresses := config.Split(given); len(addresses) > 0 {
		return parseURL(addresses[0])
	}
	conn, err := cmdutil.Dial(c, cmdutil.Endpoints(c))
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	scheme, address := "http://", ""
	if c.String(cmdutil.FlagTLSCA) != "" {
		scheme = "https://"
	}
	err = cmdutil.CallWithTimeout(c, func(ctx context.Context) error {
		status, err := conn.Cluster().Status(ctx)
		address = status.Self.HTTPAddress
		return err
	})
	if err == nil && address == "" {
		err = errors.New("the node does not report its HTTP address; pass the address as an argument")
	}
	if err != nil {
		return "", err
	}
	return parseURL(scheme + address)
}

// isPath reports whether text begins like a path, or names an existing Hawser folder.
func isPath(text string) bool {
	if text == "" || strings.Contains(text, "//") {
		return false
	}
	_, err := os.Lstat(filepath.Join(text, folder.MarkerFile))
	return err == nil || strings.ContainsAny(text[:1], "./~")
}

// parseURL normalizes an HTTP address, with the same defaults as the Python and TypeScript packages.
func parseURL(text string) (string, error) {
	if !strings.Contains(text, "//") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return "", cmdutil.UsageError("the URL must be file:PATH, http://HOST:PORT or https://HOST:PORT")
	}
	if u.Scheme == "http" && u.Port() == "" {
		u.Host += ":7480"
	}
	return u.Scheme + "://" + u.Host + strings.TrimSuffix(u.EscapedPath(), "/"), nil
}
