// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package pgtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// bouncerConfig is a PgBouncer configuration in which successive transactions of one client use
// different server connections.
const bouncerConfig = `[databases]
* = host=%s user=hawser
[pgbouncer]
listen_addr =
listen_port = 5432
unix_socket_dir = %s
auth_type = any
pool_mode = transaction
default_pool_size = 4
server_round_robin = 1
`

// StartBouncer starts a PgBouncer in transaction mode in front of a server. It returns an
// error that matches ErrMissing if the program is not installed.
func StartBouncer(ctx context.Context, behind *Server) (*Server, error) {
	program, err := exec.LookPath("pgbouncer")
	if err != nil { // pgbouncer is on PATH only for root
		program = "/usr/sbin/pgbouncer"
	}
	if _, err := os.Stat(program); err != nil {
		return nil, fmt.Errorf("%w: pgbouncer not found; on Debian, install the package pgbouncer", ErrMissing)
	}
	s, as, err := newServer()
	if err != nil {
		return nil, err
	}
	file := filepath.Join(s.dir, "pgbouncer.ini")
	err = os.WriteFile(file, fmt.Appendf(nil, bouncerConfig, behind.dir, s.dir), 0o644) //nolint:gosec // the server's user must be able to read the file
	if err == nil {
		err = s.keep(as, "KILL", program, file) // PgBouncer stores no data, so SIGKILL is safe
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(s.dir))
	}
	return s, s.await(ctx)
}
