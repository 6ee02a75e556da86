// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/backupclient"
)

// displayOptions returns options that show progress bars and notes on stderr.
func displayOptions(env *cmdutil.Env) backupclient.Options {
	return backupclient.Options{
		Progress: func(step string) backupclient.Progress { return progressBar{env.NewProgressBar(step)} },
		Note:     func(text string) { cmdutil.Notef(env.Stderr, "hawser: %s\n", text) },
	}
}

// transferOptions is like displayOptions, but adds the command's timeout and keys.
func transferOptions(env *cmdutil.Env, c *cli.Context) (o backupclient.Options, err error) {
	o = displayOptions(env)
	o.Stall = stallTimeout(c)
	o.Secrets, err = cmdutil.ReadKeys(c)
	return o, err
}

// stallTimeout returns how long a stream may stall.
func stallTimeout(c *cli.Context) time.Duration {
	if c.IsSet(cmdutil.FlagTimeout) {
		return c.Duration(cmdutil.FlagTimeout)
	}
	return backupclient.DefaultStall
}

type progressBar struct{ *cmdutil.ProgressBar }

// Show implements [backupclient.Progress].
func (b progressBar) Show(done, total, bytes int64) {
	note := ""
	if bytes > 0 {
		note = cmdutil.FormatBytes(bytes)
	}
	b.ProgressBar.Show(done, total, note)
}
