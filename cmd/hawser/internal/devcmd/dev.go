// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package devcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/servercmd"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/proc/sockowner"
)

// logTail is the number of bytes that dev prints of a log that it is about to delete.
const logTail = 2000

// Command returns the "hawser dev" command.
func Command(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "dev", Usage: "run a local cluster of real processes until Ctrl-C",
		Description: `Every node is a separate process on loopback, so you can kill a node to see what
happens. Node 1 uses the ports 7420 (clients), 7421 (peers), 7422 (gossip) and 7480
(HTTP). Node 2 adds 10 to each port, node 3 adds 20, and so on. With --data-dir the
cluster keeps its data for the next start. Without --data-dir nothing is kept.

On Linux, the nodes serve only your own user and root, unless you add --all-users.
On other systems, every user of the machine has full access.

With --test-clock, a test can move the cluster's time forward with
POST /v1/clock/advance. The flag requires one node and no --data-dir.

Examples:
   hawser dev
   hawser dev --nodes 3 --data-dir ./hawser-data`,
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "nodes", Value: 1, Usage: "run `N` nodes"},
			&cli.StringFlag{Name: "data-dir", Usage: "store all data in `DIR`"},
			&cli.IntFlag{Name: "base-port", Value: localcluster.DefaultBasePort, Usage: "client `PORT` of the first node"},
			&cli.BoolFlag{Name: cmdutil.FlagTestClock, Usage: "let tests move the cluster's time forward"},
			&cli.BoolFlag{Name: cmdutil.FlagAllUsers, Usage: "give every user of this machine full access"},
			servercmd.OriginFlag(),
		},
		Action: func(c *cli.Context) error {
			if c.Bool(cmdutil.FlagTestClock) && (c.Int("nodes") != 1 || c.String("data-dir") != "") {
				return cmdutil.UsageError("--test-clock requires one temporary node; omit --nodes and --data-dir")
			}
			dir, remove, err := localDir(c.String("data-dir"))
			if err != nil {
				return err
			}
			err = runDev(env, c, dir)
			if c.String("data-dir") == "" && stillUsed(env, c, dir) {
				return err
			}
			return errors.Join(err, remove())
		},
	}
}

func runDev(env *cmdutil.Env, c *cli.Context, dir string) error {
	nodes, err := localcluster.Plan(dir, c.Int("nodes"), c.Int("base-port"))
	if err != nil {
		return cmdutil.UsageError(err.Error())
	}
	origins, err := servercmd.OriginsFromFlag(c)
	if err != nil {
		return err
	}
	var args []string
	if !c.Bool(cmdutil.FlagAllUsers) && runtime.GOOS == "linux" {
		if _, err := sockowner.New(c.Context); err != nil {
			return cmdutil.WithHint(fmt.Errorf("cannot restrict the cluster to your user: %w", err),
				"add --%s, or set HAWSER_ALL_USERS=true, to give every user of this machine full access", cmdutil.FlagAllUsers)
		}
		args = append(args, "--"+cmdutil.FlagOwnUser)
	}
	for _, origin := range origins {
		args = append(args, "--"+cmdutil.FlagHTTPOrigin+"="+origin)
	}
	if c.Bool(cmdutil.FlagTestClock) {
		args = append(args, "--"+cmdutil.FlagTestClock)
	}
	local, err := NewLocalCluster(dir, nodes, args...)
	if err != nil {
		return err
	}
	cmdutil.Notef(env.Stderr, "starting %s in %s\n", cmdutil.Plural(len(nodes), "node"), dir)
	if err = StartLocalCluster(c.Context, local); err == nil {
		err = awaitServing(c.Context, local)
	}
	if err != nil {
		stopErr := StopLocalCluster(c.Context, local)
		if c.Err() != nil {
			return stopErr // an interrupt is the normal way to end dev
		}
		return errors.Join(err, stopErr)
	}
	printClusterInfo(env, local, c.String("data-dir") != "")
	watchNodes(c.Context, env, local, c.String("data-dir") != "")
	cmdutil.Notef(env.Stderr, "stopping\n")
	return StopLocalCluster(c.Context, local)
}

// stillUsed reports whether a manually restarted node still uses dir, and prints a notice if so.
func stillUsed(env *cmdutil.Env, c *cli.Context, dir string) bool {
	nodes, err := localcluster.Plan(dir, c.Int("nodes"), c.Int("base-port"))
	if err != nil {
		return false
	}
	i := slices.IndexFunc(nodes, isRunning)
	if i >= 0 {
		cmdutil.Notef(env.Stderr, "node %s was restarted and is still running, so %s is kept: remove the directory after you stop the node\n", nodes[i].Name, dir)
	}
	return i >= 0
}

// isRunning reports whether n has a data directory and its ports are in use.
func isRunning(n localcluster.Node) bool {
	_, err := os.Stat(n.Dir)
	return err == nil && localcluster.CheckFree([]localcluster.Node{n}) != nil
}

// localDir returns the directory for a local cluster, and a function that removes the directory if
// it is temporary.
func localDir(given string) (string, func() error, error) {
	if given == "" {
		dir, err := os.MkdirTemp("", "hawser-")
		if err != nil {
			return "", nil, fmt.Errorf("create a temporary directory: %w", err)
		}
		return dir, func() error { return os.RemoveAll(dir) }, nil
	}
	dir, err := filepath.Abs(given)
	if err != nil {
		return "", nil, fmt.Errorf("data directory %s: %w", given, err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", nil, fmt.Errorf("data directory: %w", err)
	}
	return dir, func() error { return nil }, nil
}

// printClusterInfo prints the running nodes and some commands to try.
func printClusterInfo(env *cmdutil.Env, local *localcluster.Cluster, kept bool) {
	t := cmdutil.NewTable("NODE", "CLIENTS", "HTTP", "PID", "LOG")
	var urls []string // HTTP addresses, for the Python and TypeScript clients
	for i, n := range local.Nodes() {
		urls = append(urls, "http://"+n.HTTP)
		t.Add(n.Name, n.Client, urls[i], fmt.Sprint(local.Process(i).PID()), n.Log)
	}
	_ = t.Write(env.Stdout)
	hawser := selfCommand(os.Args[0], os.Executable)
	cmdutil.Notef(env.Stdout, `
Ready. Type in another terminal:

  export HAWSER_ENDPOINTS=%[1]s
  export HAWSER_URL=%[3]s
  echo '{"step":1}' | %[2]s state save researcher-7
  %[2]s state restore researcher-7
  %[2]s cluster status

`, strings.Join(local.Endpoints(), ","), hawser, strings.Join(urls, ","))
	if !kept {
		cmdutil.Notef(env.Stdout, "The data is deleted when this command exits (--data-dir DIR keeps it).\n")
	}
	cmdutil.Notef(env.Stdout, "Ctrl-C stops the cluster.\n")
}

// selfCommand returns a command with which the user can run this program again.
func selfCommand(name string, executable func() (string, error)) string {
	self, err := executable()
	switch {
	case err != nil:
		return config.ShellQuote(name)
	case strings.Contains(self, string(filepath.Separator)+"go-build"):
		return "go run ./cmd/hawser" // "go run" builds the program in a temporary directory
	}
	if found, err := exec.LookPath("hawser"); err == nil && found == self {
		return "hawser"
	}
	return config.ShellQuote(self)
}

// watchNodes reports each node that exits. It returns when ctx is canceled or all nodes have exited.
// Unless kept is set, the nodes' directory is removed after the last node has exited.
func watchNodes(ctx context.Context, env *cmdutil.Env, local *localcluster.Cluster, kept bool) {
	nodes := local.Nodes()
	ended := make(chan int, len(nodes)) // each goroutine below sends once, and must not block
	for i := range nodes {
		process := local.Process(i)
		go func() { // this goroutine ends when the node exits, and dev stops all nodes before it returns
			<-process.Done()
			ended <- i
		}()
	}
	for running := len(nodes); running > 0; running-- {
		select {
		case <-ctx.Done():
			return
		case i := <-ended:
			if running == 1 && !kept && !slices.ContainsFunc(nodes, isRunning) {
				cmdutil.Notef(env.Stderr, "node %s exited (%s), and the temporary data is deleted (--data-dir DIR keeps it); its log ends with:\n%s\n",
					nodes[i].Name, exitStatus(local.Process(i)), local.Process(i).Tail(logTail))
				continue
			}
			cmdutil.Notef(env.Stderr, "node %s exited (%s); its log is %s\n  start it again with: %s\n",
				nodes[i].Name, exitStatus(local.Process(i)), nodes[i].Log, restartCommand(local.Args(i)))
		}
	}
	cmdutil.Notef(env.Stderr, "all nodes that this command started have exited\n")
}

func exitStatus(process *localcluster.Process) string {
	if err := process.Err(); err != nil {
		return err.Error()
	}
	return "exit code 0"
}

// restartCommand returns the command line for restarting a node manually. It omits the flag that
// makes the node exit together with "hawser dev".
func restartCommand(args []string) string {
	words := []string{selfCommand(os.Args[0], os.Executable)}
	for _, a := range args {
		if a != "--"+cmdutil.FlagStopWithStdin {
			words = append(words, config.ShellQuote(a))
		}
	}
	return strings.Join(words, " ")
}
