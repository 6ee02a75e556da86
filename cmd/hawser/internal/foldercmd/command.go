// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/folder"
)

// defaultIdle is the time for which a node outlives its last client.
const defaultIdle = time.Minute

// options holds the flags of the hidden command that starts or attaches to a folder's node.
type options struct {
	base string
	// existing is true if the folder must already exist, and must not be created.
	existing bool
	idle     time.Duration
}

// Run executes the hidden command [folder.Command]. It bypasses the command tree, so that the
// HAWSER_* variables that are meant for a cluster have no effect. Errors are printed as a
// [folder.Problem] on stdout.
func Run(ctx context.Context, env *cmdutil.Env, args []string) error {
	if err := run(ctx, env, args); err != nil {
		_ = json.NewEncoder(env.Stdout).Encode(folder.ProblemOf(err)) //nolint:errchkjson // the client may be gone
		return &cmdutil.ExitError{Code: cmdutil.ExitCode(err)}
	}
	return nil
}

func run(ctx context.Context, env *cmdutil.Env, args []string) error {
	var o options
	flags := flag.NewFlagSet(folder.Command, flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&o.base, "base", "", "")
	flags.BoolVar(&o.existing, "existing", false, "")
	flags.DurationVar(&o.idle, "idle", defaultIdle, "")
	if len(args) == 0 || args[0] != "attach" && args[0] != "serve" || flags.Parse(args[1:]) != nil || flags.NArg() != 1 {
		return errors.New("usage: hawser " + folder.Command + " attach [--base DIR] [--existing] [--idle DURATION] file:PATH")
	}
	path, err := folder.Path(flags.Arg(0), o.base)
	if err != nil {
		return err
	}
	if args[0] == "serve" {
		return explain(path, serve(ctx, path, o.idle, env.NodeVersion))
	}
	node, err := attach(ctx, path, o)
	if err != nil {
		return explain(path, err)
	}
	return json.NewEncoder(env.Stdout).Encode(node)
}
