// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"os"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/internal/app/folder"
)

// These keys of cli.App.Metadata hold the *folder.Folder that the command uses, and the HTTP
// addresses of the selected cluster from $HAWSER_URL or a context.
const (
	metadataFolder = "folder"
	MetadataURL    = "url"
)

// OpenFolder starts the node of the folder at url, unless it is running. The clients of the command
// then use that node and its token instead of the global flags.
func OpenFolder(c *cli.Context, url string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	f, err := folder.Open(c.Context, self, url)
	if err != nil {
		return err
	}
	SetMetadata(c.App, metadataFolder, f)
	return nil
}

// Folder returns the folder from [OpenFolder], or nil if the command uses a cluster.
func Folder(c *cli.Context) *folder.Folder {
	f, _ := c.App.Metadata[metadataFolder].(*folder.Folder)
	return f
}

// FolderEnviron returns the environment entries that make a child command use the same folder, in
// any language and from any working directory. It returns nil if the command uses a cluster.
func FolderEnviron(env *Env, c *cli.Context) []string {
	f := Folder(c)
	if f == nil {
		return nil
	}
	entries := []string{"HAWSER_ENDPOINTS=" + f.URL(), "HAWSER_URL=" + f.URL()}
	if self, err := os.Executable(); err == nil && env.Getenv("HAWSER_BINARY") == "" {
		entries = append(entries, "HAWSER_BINARY="+self)
	}
	return entries
}

// SetMetadata sets a key of app.Metadata.
func SetMetadata(app *cli.App, key string, value any) {
	if app.Metadata == nil {
		app.Metadata = map[string]any{}
	}
	app.Metadata[key] = value
}
