// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/consolecmd"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/fileurl"
)

// contactsNodes reports whether a leaf command has a visible --endpoints flag.
func contactsNodes(leaf *cli.Command) bool {
	return slices.ContainsFunc(leaf.Flags, func(f cli.Flag) bool {
		endpoints, ok := f.(*cli.StringFlag)
		return ok && endpoints.Name == cmdutil.FlagEndpoints && !endpoints.Hidden
	})
}

// hasURLArgument reports whether an argument of the command overrides --endpoints.
func hasURLArgument(leaf *cli.Command, arguments int) bool {
	return leaf.Name == consolecmd.Name && arguments > 0
}

// openFolder starts the node of a folder if the command's --endpoints names a folder.
func openFolder(c *cli.Context, top string, leaf *cli.Command) error {
	url := c.String(cmdutil.FlagEndpoints)
	if top == "context" || !contactsNodes(leaf) || !fileurl.Is(url) || hasURLArgument(leaf, c.NArg()) {
		return nil
	}
	return cmdutil.OpenFolder(c, url)
}

// applyURL wraps inContext, which looks up a variable in the environment and in the selected
// context. If HAWSER_URL names a folder, the returned function uses that folder as the default of
// HAWSER_ENDPOINTS. If HAWSER_URL contains HTTP addresses, applyURL stores them in app.Metadata. It
// skips addresses from the environment if the endpoints come from a context, because the two may
// belong to different clusters.
func applyURL(app *cli.App, getenv, inContext func(string) string) func(string) string {
	const urlVariable, endpointsVariable = "HAWSER_URL", "HAWSER_ENDPOINTS"
	url, endpoints := inContext(urlVariable), inContext(endpointsVariable)
	if !fileurl.Is(url) {
		if url != getenv(urlVariable) || endpoints == getenv(endpointsVariable) {
			cmdutil.SetMetadata(app, cmdutil.MetadataURL, config.Text(url))
		}
		return inContext
	}
	return func(name string) string {
		if name == endpointsVariable && config.Text(endpoints) == "" {
			return url
		}
		return inContext(name)
	}
}
