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
	"sync/atomic"
	"syscall"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hawserdb/hawser/internal/proc/freeport"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
)

// tables is the schema of LangGraph's PostgreSQL checkpointer, without the table for writes of
// unfinished steps.
const tables = `
CREATE TABLE IF NOT EXISTS checkpoints (
	thread_id text, checkpoint_ns text, checkpoint_id text, parent_checkpoint_id text, type text,
	checkpoint jsonb, metadata jsonb, PRIMARY KEY (thread_id, checkpoint_ns, checkpoint_id));
CREATE INDEX ON checkpoints (thread_id);
CREATE TABLE IF NOT EXISTS checkpoint_blobs (
	thread_id text, checkpoint_ns text, channel text, version text, type text, blob bytea,
	PRIMARY KEY (thread_id, checkpoint_ns, channel, version));
CREATE INDEX ON checkpoint_blobs (thread_id);`

const (
	insertBlob = `INSERT INTO checkpoint_blobs VALUES ($1, '', 'messages', $2, 'json', $3) ON CONFLICT DO NOTHING`
	// insertCheckpoint writes the metadata of a LangGraph checkpoint, about 300 bytes, without its
	// messages.
	insertCheckpoint = `INSERT INTO checkpoints VALUES ($1, '', $2, NULL, NULL, jsonb_build_object(
		'v', 4, 'id', $2::text, 'ts', now(), 'channel_versions', jsonb_build_object('messages', $2::text),
		'versions_seen', jsonb_build_object('model', jsonb_build_object('messages', $2::text))),
		'{"source": "loop", "step": 1, "parents": {}}')`
	// selectNewest reads the newest checkpoint of a thread and its blob. It is written so that
	// PostgreSQL uses the primary keys of both tables, regardless of the planner's statistics.
	selectNewest = `SELECT c.checkpoint, b.blob FROM (
			SELECT checkpoint FROM checkpoints WHERE thread_id = $1 AND checkpoint_ns = '' ORDER BY checkpoint_id DESC LIMIT 1
		) c JOIN checkpoint_blobs b ON b.thread_id = $1 AND b.checkpoint_ns = '' AND b.channel = 'messages'
		AND b.version = c.checkpoint->'channel_versions'->>'messages'`
	// poolSize is the size of the connection pool. The server allows 100 connections by default.
	poolSize = 90
)

// postgresStore is a primary and its standbys. Each state is a row in LangGraph's schema,
// and older rows are kept.
type postgresStore struct {
	nodeProcesses

	bin      string
	settings []string
	tracer   tracer
	pool     *pgxpool.Pool
	counter  atomic.Uint64 // generates checkpoint IDs
}

// postgresSetup configures a PostgreSQL cluster, in which a commit waits for any one standby.
type postgresSetup struct{ nodes int }

// settings returns the servers' flags. PostgreSQL's manual advises a quarter of a server's memory for
// shared_buffers, and a larger max_wal_size with it. LZ4 is faster than the default compression.
func (c postgresSetup) settings() ([]string, error) {
	var machine syscall.Sysinfo_t
	if err := syscall.Sysinfo(&machine); err != nil {
		return nil, err
	}
	megabytes := int(machine.Totalram>>20) * int(machine.Unit)
	return []string{
		fmt.Sprintf("--shared_buffers=%dMB", megabytes/c.nodes/4),
		"--max_wal_size=8GB",
		"--default_toast_compression=lz4",
		fmt.Sprint("--max_prepared_transactions=", poolSize),
	}, nil
}

func (c postgresSetup) start(ctx context.Context, o options, dir string) (store, error) {
	initdb, err := exec.LookPath("initdb")
	if err != nil { // Debian does not put initdb on PATH
		found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // the pattern is valid
		if len(found) == 0 {
			return nil, fmt.Errorf("%w: install the package postgresql", errMissing)
		}
		initdb = found[len(found)-1]
	}
	if initdb, err = filepath.EvalSymlinks(initdb); err != nil { // only some of PostgreSQL's programs may be on PATH
		return nil, err
	}
	s := &postgresStore{bin: filepath.Dir(initdb), tracer: o.tracer}
	if s.settings, err = c.settings(); err != nil {
		return nil, err
	}
	if err := s.start(ctx, dir, c.nodes-1); err != nil {
		return nil, errors.Join(err, s.stop(ctx))
	}
	return s, nil
}

// wrapperScript is a script that runs a server until its stdin closes, which also happens if this process
// dies.
const wrapperScript = `"$@" & server=$!; cat >/dev/null; kill -INT $server; wait $server`

// unprivileged returns the command prefix that drops root privileges, or nil if this process is not
// root.
func unprivileged() []string {
	if os.Getuid() != 0 {
		return nil
	}
	return []string{"setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"}
}

func (s *postgresStore) start(ctx context.Context, dir string, standbys int) error {
	ports, err := freeport.Take(1 + standbys)
	if err != nil {
		return err
	}
	if as := unprivileged(); as != nil {
		if out, err := exec.CommandContext(ctx, "chown", "postgres:postgres", dir).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: PostgreSQL cannot run as root, and the user postgres does not exist: %s", errMissing, out)
		}
	}
	primary := filepath.Join(dir, "primary")
	if err := s.tool(ctx, "initdb", "--pgdata="+primary, "--username=bench", "--auth=trust", "--encoding=UTF8", "--no-locale"); err != nil {
		return err
	}
	if err := s.serve(primary, ports[0]); err != nil {
		return err
	}
	dsn := fmt.Sprintf("host=127.0.0.1 port=%d user=bench dbname=postgres", ports[0])
	if err := retry(ctx, "connect to PostgreSQL", func(ctx context.Context) error { return execute(ctx, dsn, tables, accountsTable) }); err != nil {
		return err
	}
	for i, port := range ports[1:] {
		standby := filepath.Join(dir, fmt.Sprint("standby", i))
		if err := s.tool(ctx, "pg_basebackup", "--pgdata="+standby, "--write-recovery-conf", "--checkpoint=fast", "--dbname="+dsn); err != nil {
			return err
		}
		if err := s.serve(standby, port); err != nil {
			return err
		}
	}
	if err := execute(ctx, dsn, `ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (*)'`, `SELECT pg_reload_conf()`); err != nil {
		return err
	}
	if s.pool, err = pgxpool.New(ctx, fmt.Sprintf("%s pool_max_conns=%d", dsn, poolSize)); err != nil {
		return err
	}
	return retry(ctx, "a standby is not in the quorum", func(ctx context.Context) error {
		const query = `SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum' AND state = 'streaming' HAVING count(*) = $1`
		return s.pool.QueryRow(ctx, query, standbys).Scan(new(int))
	})
}

// tool runs one of PostgreSQL's programs and waits for it.
func (s *postgresStore) tool(ctx context.Context, name string, args ...string) error {
	line := append(append(unprivileged(), filepath.Join(s.bin, name)), args...)
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Dir = "/"
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", name, err, out)
	}
	return nil
}

// serve starts a server that listens on loopback only.
func (s *postgresStore) serve(data string, port int) error {
	line := append(append(s.tracer.begin(filepath.Base(data)), unprivileged()...), "sh", "-c", wrapperScript, "sh", filepath.Join(s.bin, "postgres"), "-D", data,
		"-h", "127.0.0.1", "-p", fmt.Sprint(port), "-k", "")
	line = append(line, s.settings...)
	p, err := localcluster.Start(localcluster.Command{Path: line[0], Args: line[1:], Log: data + ".log"})
	if err == nil {
		s.nodeProcesses = append(s.nodeProcesses, p)
	}
	return err
}

func execute(ctx context.Context, dsn string, statements ...string) error {
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()
	for _, sql := range statements {
		if _, err := conn.Exec(ctx, sql); err != nil {
			return err
		}
	}
	return nil
}

// insert queues the rows of a checkpoint.
func (s *postgresStore) insert(batch *pgx.Batch, agent string, state []byte) {
	id := fmt.Sprintf("%016x", s.counter.Add(1))
	batch.Queue(insertBlob, agent, id, state)
	batch.Queue(insertCheckpoint, agent, id)
}

func (s *postgresStore) save(ctx context.Context, _ int, agent string, state []byte) error {
	var batch pgx.Batch // use one transaction, as LangGraph's pipeline does
	s.insert(&batch, agent, state)
	return s.pool.SendBatch(ctx, &batch).Close()
}

func (s *postgresStore) load(ctx context.Context, _ int, agent string) ([]byte, error) {
	var checkpoint, blob []byte
	err := s.pool.QueryRow(ctx, selectNewest, agent).Scan(&checkpoint, &blob)
	return blob, err
}

func (s *postgresStore) saveBoth(ctx context.Context, _ int, agents [2]string, state []byte) error {
	var batch pgx.Batch
	s.insert(&batch, agents[0], state)
	s.insert(&batch, agents[1], state)
	return s.pool.SendBatch(ctx, &batch).Close()
}

func (s *postgresStore) version() string {
	out, err := exec.Command(filepath.Join(s.bin, "postgres"), "--version").Output()
	if err != nil {
		return ""
	}
	return strings.TrimSpace(strings.TrimPrefix(string(out), "postgres (PostgreSQL) "))
}

func (s *postgresStore) stop(ctx context.Context) error {
	if s.pool != nil {
		s.pool.Close()
	}
	s.end(ctx)
	return nil
}
