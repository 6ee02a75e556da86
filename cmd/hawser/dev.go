// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
)

func (p *program) dev() *cli.Command {
	return &cli.Command{
		Name: "dev", Usage: "run a local cluster of real processes until Ctrl-C",
		Description: `Every node is a separate process on loopback, so you can kill a node to see what
happens. Node 1 uses the ports 7420 (clients), 7421 (peers), 7422 (gossip) and 7480
(HTTP). Node 2 adds 10 to each port, node 3 adds 20, and so on. With --data-dir the
cluster keeps its data for the next start. Without --data-dir nothing is kept.

Examples:
   hawser dev
   hawser dev --nodes 3 --data-dir ./hawser-data`,
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "nodes", Value: 1, Usage: "run `N` nodes"},
			&cli.StringFlag{Name: "data-dir", Usage: "keep everything in `DIR`"},
			&cli.IntFlag{Name: "base-port", Value: localcluster.DefaultBasePort, Usage: "client `PORT` of the first node"},
			originFlag(),
		},
		Action: func(c *cli.Context) error {
			dir, remove, err := localDir(c.String("data-dir"))
			if err != nil {
				return err
			}
			err = p.runDev(c, dir)
			if c.String("data-dir") == "" && p.stillUsed(c, dir) {
				return err
			}
			return errors.Join(err, remove())
		},
	}
}

func (p *program) runDev(c *cli.Context, dir string) error {
	nodes, err := localcluster.Plan(dir, c.Int("nodes"), c.Int("base-port"))
	if err != nil {
		return usageError(err.Error())
	}
	origins, err := originsOf(c)
	if err != nil {
		return err
	}
	for i, origin := range origins {
		origins[i] = "--" + flagHTTPOrigin + "=" + origin
	}
	local, err := newLocal(dir, nodes, origins...)
	if err != nil {
		return err
	}
	say(p.stderr, "starting %s in %s\n", plural(len(nodes), "node"), dir)
	if err := startLocal(c.Context, local); err != nil {
		stopErr := stopLocal(c.Context, local)
		if c.Err() != nil {
			return stopErr // an interrupt is the normal way to end dev
		}
		return errors.Join(err, stopErr)
	}
	p.introduce(local, c.String("data-dir") != "")
	p.watch(c.Context, local)
	say(p.stderr, "stopping\n")
	return stopLocal(c.Context, local)
}

// stillUsed reports whether a manually restarted node still uses dir, and prints a notice if so.
func (p *program) stillUsed(c *cli.Context, dir string) bool {
	nodes, err := localcluster.Plan(dir, c.Int("nodes"), c.Int("base-port"))
	if err != nil {
		return false
	}
	for _, n := range nodes {
		if _, err := os.Stat(n.Dir); err == nil && localcluster.CheckFree([]localcluster.Node{n}) != nil {
			say(p.stderr, "node %s was started again and still runs, so %s is kept: remove it when you have stopped the node\n", n.Name, dir)
			return true
		}
	}
	return false
}

// localDir returns the directory for a local cluster, and a function that removes the directory if
// it is temporary.
func localDir(given string) (string, func() error, error) {
	if given == "" {
		dir, err := os.MkdirTemp("", "hawser-")
		if err != nil {
			return "", nil, fmt.Errorf("make a temporary directory: %w", err)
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

// introduce prints the running nodes and some commands to try.
func (p *program) introduce(local *localcluster.Cluster, kept bool) {
	t := newTable("NODE", "CLIENTS", "HTTP", "PID", "LOG")
	var urls []string // for programs in Python and TypeScript
	for i, n := range local.Nodes() {
		urls = append(urls, "http://"+n.HTTP)
		t.add(n.Name, n.Client, urls[i], fmt.Sprint(local.Process(i).PID()), n.Log)
	}
	_ = t.write(p.stdout)
	hawser := selfCommand(os.Args[0], os.Executable)
	say(p.stdout, `
Ready. Type in another terminal:

  export HAWSER_ENDPOINTS=%[1]s
  export HAWSER_URL=%[3]s
  echo '{"step":1}' | %[2]s state save researcher-7
  %[2]s state restore researcher-7
  %[2]s cluster status

`, strings.Join(local.Endpoints(), ","), hawser, strings.Join(urls, ","))
	if !kept {
		say(p.stdout, "Nothing is kept: the data goes when this command ends (--data-dir DIR keeps it).\n")
	}
	say(p.stdout, "Ctrl-C stops the cluster.\n")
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

// watch reports each node that exits. It returns when ctx is canceled or all nodes have exited.
func (p *program) watch(ctx context.Context, local *localcluster.Cluster) {
	nodes := local.Nodes()
	ended := make(chan int, len(nodes)) // one send by each goroutine below
	for i := range nodes {
		process := local.Process(i)
		go func() { // exits with the process, which dev stops before it returns
			<-process.Done()
			ended <- i
		}()
	}
	for running := len(nodes); running > 0; running-- {
		select {
		case <-ctx.Done():
			return
		case i := <-ended:
			say(p.stderr, "node %s ended (%s); its log is %s\n  start it again with: %s\n",
				nodes[i].Name, ending(local.Process(i)), nodes[i].Log, startAgain(local.Args(i)))
		}
	}
	say(p.stderr, "all nodes that this command started have ended\n")
}

func ending(process *localcluster.Process) string {
	if err := process.Err(); err != nil {
		return err.Error()
	}
	return "exit code 0"
}

// startAgain returns the command line for restarting a node manually. It omits the flag that ties
// the node to dev.
func startAgain(args []string) string {
	words := []string{selfCommand(os.Args[0], os.Executable)}
	for _, a := range args {
		if a != "--"+flagStopWithStdin {
			words = append(words, config.ShellQuote(a))
		}
	}
	return strings.Join(words, " ")
}
