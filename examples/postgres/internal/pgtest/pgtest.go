// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package pgtest runs a private PostgreSQL server for tests, in a temporary directory and
// on a Unix socket only. The server stops when the process that started it ends, even by
// a crash.
package pgtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

// Server is a running PostgreSQL.
type Server struct {
	// DSN is the connection string of the server's database.
	DSN string

	dir   string
	cmd   *exec.Cmd
	stdin io.Closer
	log   *bytes.Buffer
}

// ErrMissing means that this machine cannot run a server.
var ErrMissing = errors.New("no PostgreSQL to test with")

// skipVariable is the environment variable that allows tests to be skipped if there is no server.
const skipVariable = "HAWSER_SKIP_POSTGRES"

// Missing ends a test that has no server. err is the error from Start. The test fails, so that it
// is not mistaken for a pass, unless HAWSER_SKIP_POSTGRES=1 allows skipping it.
func Missing(t testing.TB, err error) {
	t.Helper()
	if os.Getenv(skipVariable) != "" {
		t.Skip("SKIPPED: ", err)
	}
	t.Fatalf("%v; install the package postgresql, or set %s=1 to skip the tests that need it", err, skipVariable)
}

// keeper is a shell script that runs the server until the script's stdin closes, which also happens
// if the test process dies. The script runs as the server's user.
const keeper = `"$@" >&2 & server=$!; cat >/dev/null; kill -"$END" $server; wait $server; rm -rf "$PGDIR"`

// keep starts a program, and arranges for it to receive the given signal when this process exits.
func (s *Server) keep(as *syscall.SysProcAttr, signal string, program ...string) error {
	s.cmd = exec.Command("/bin/sh", append([]string{"-c", keeper, "sh"}, program...)...) // the script exits when its stdin closes
	s.cmd.Dir, s.cmd.SysProcAttr, s.cmd.Stderr = s.dir, as, s.log
	s.cmd.Env = append(os.Environ(), "PGDIR="+s.dir, "END="+signal)
	stdin, err := s.cmd.StdinPipe()
	if err != nil {
		return err
	}
	s.stdin = stdin
	if err := s.cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", program[0], err)
	}
	return nil
}

// Start starts a server with settings of the form "name=value". The error matches ErrMissing if
// PostgreSQL is not installed, or if there is no user to run it as. PostgreSQL refuses to run as
// root.
func Start(ctx context.Context, settings ...string) (*Server, error) {
	bin, err := programs()
	if err != nil {
		return nil, err
	}
	s, as, err := newServer()
	if err != nil {
		return nil, err
	}
	if err := s.start(ctx, bin, as, settings); err != nil {
		return nil, errors.Join(err, os.RemoveAll(s.dir))
	}
	return s, nil
}

// newServer creates a server's directory, and returns the user to run the server as.
func newServer() (*Server, *syscall.SysProcAttr, error) {
	as, err := account()
	if err != nil {
		return nil, nil, err
	}
	dir, err := os.MkdirTemp("/tmp", "hawser-pg-") // socket paths must be short
	if err == nil && as.Credential != nil {
		err = os.Chown(dir, int(as.Credential.Uid), int(as.Credential.Gid))
	}
	return &Server{dir: dir, log: &bytes.Buffer{}, DSN: "host=" + dir + " user=hawser dbname=postgres"}, as, err
}

func (s *Server) start(ctx context.Context, bin string, as *syscall.SysProcAttr, settings []string) error {
	data := filepath.Join(s.dir, "data")
	initdb := exec.CommandContext(ctx, filepath.Join(bin, "initdb"), "--pgdata="+data, "--username=hawser", "--auth=trust", "--no-locale", "--encoding=UTF8", "--no-sync")
	initdb.Dir, initdb.SysProcAttr = s.dir, as
	if out, err := initdb.CombinedOutput(); err != nil {
		return fmt.Errorf("initdb: %w\n%s", err, out)
	}
	args := []string{filepath.Join(bin, "postgres"), "-D", data, "-k", s.dir, "-h", ""}
	for _, setting := range settings {
		args = append(args, "-c", setting)
	}
	if err := s.keep(as, "QUIT", args...); err != nil {
		return err
	}
	return s.await(ctx)
}

// await waits until the server answers.
func (s *Server) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		conn, err := pgx.Connect(ctx, s.DSN)
		if err == nil {
			return conn.Close(ctx)
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			stopped := s.Stop()
			return errors.Join(fmt.Errorf("%s is not responding: %w\n%s", s.DSN, err, s.log), stopped)
		}
	}
}

// Stop kills the server and removes its files.
func (s *Server) Stop() error {
	err := s.stdin.Close()
	_ = s.cmd.Wait() // the error only reports the kill
	return errors.Join(err, os.RemoveAll(s.dir))
}

// programs returns the directory of the newest installed PostgreSQL's programs,
// which Debian does not put on PATH.
func programs() (string, error) {
	if path, err := exec.LookPath("initdb"); err == nil {
		return filepath.Dir(path), nil
	}
	found, err := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if err != nil || len(found) == 0 {
		return "", fmt.Errorf("%w: initdb is neither on PATH nor in /usr/lib/postgresql/*/bin; on Debian, install the package postgresql", ErrMissing)
	}
	return filepath.Dir(slices.MaxFunc(found, func(a, b string) int { return version(a) - version(b) })), nil
}

// version returns the major version in a path, such as 15 for /usr/lib/postgresql/15/bin/initdb.
func version(path string) int {
	n, _ := strconv.Atoi(filepath.Base(filepath.Dir(filepath.Dir(path)))) // 0 if the path has no version
	return n
}

// account returns the user to run PostgreSQL as: the current user or, for root, an unprivileged
// one.
func account() (*syscall.SysProcAttr, error) {
	as := &syscall.SysProcAttr{Setpgid: true}
	if os.Getuid() != 0 {
		return as, nil
	}
	for _, name := range []string{"postgres", "nobody"} {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, uidErr := strconv.ParseUint(u.Uid, 10, 32)
		gid, gidErr := strconv.ParseUint(u.Gid, 10, 32)
		if uidErr == nil && gidErr == nil {
			as.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
			return as, nil
		}
	}
	return nil, fmt.Errorf("%w: PostgreSQL cannot run as root, and neither the user postgres nor the user nobody exists", ErrMissing)
}
