// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/restore"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/backupstore/s3"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

const flagUntil, flagFromCluster = "until", "from-cluster"

// chainHelp describes the forms of the argument FILE.
const chainHelp = `FILE may also be - for stdin, a gzip file, an increment, or the directory or bucket of the
backups, which selects the newest backup. The command then needs space in $TMPDIR. If the
location has several histories, choose one with --from-cluster.`

// chainFlags returns the flags of a command that reads an archive, possibly with its increments.
// The parameter of is the name of the command's argument, for use in the help text.
func chainFlags(of string) []cli.Flag {
	return append([]cli.Flag{untilFlag("in the location of " + of + ", use"), fromClusterFlag("in the location of " + of + ", use")}, cmdutil.ArchiveKeyFlags()...)
}

func untilFlag(usage string) cli.Flag {
	return &cli.StringFlag{Name: flagUntil, Usage: usage + " the newest backup up to `TIME`, such as 14:05, 2026-12-20T14:05:00Z or 90m"}
}

func fromClusterFlag(usage string) cli.Flag {
	return &cli.StringFlag{Name: flagFromCluster, Usage: usage + " the backups of the cluster with this `ID`, as \"hawser backup list\" shows it"}
}

// clusterID matches a cluster ID, and the short form that the names of backups use.
var clusterID = regexp.MustCompile(`^(?i:[0-9a-f]{8}|[0-9a-f]{32})$`)

// untilFromFlag returns the time in --until, or zero if the flag is not set. A time without a fraction
// includes its whole second, so that a date from "backup list" selects that backup.
func untilFromFlag(c *cli.Context) (time.Time, error) {
	if c.IsSet(flagUntil) && c.String(flagUntil) == "" { // an unset shell variable must not select the newest backup
		return time.Time{}, cmdutil.UsageErrorf("--%s must not be empty", flagUntil)
	}
	until, err := cmdutil.ParseTime(flagUntil, c.String(flagUntil), time.Now())
	if !until.IsZero() && until.Nanosecond() == 0 && !strings.Contains(c.String(flagUntil), ".") {
		until = until.Add(time.Second - 1)
	}
	return until, err
}

// backupReader opens archives, and chains that consist of a full archive and its increments.
type backupReader struct {
	env *cmdutil.Env
	c   *cli.Context
	// query selects the backup of a location.
	query backupstore.Query
	// agents selects the agents that are read when increments are applied to an archive. It has no
	// effect on an archive that is opened without increments.
	agents increment.Selection
	// needsWork is set if the command uses journals, inboxes and transactions. A selection omits those, so
	// it then applies only if the whole chain cannot be opened.
	needsWork bool
}

func newBackupReader(env *cmdutil.Env, c *cli.Context, agents increment.Selection) (r backupReader, err error) {
	if r, err = newestBackupReader(env, c); err != nil {
		return r, err
	}
	r.agents = agents
	r.query.Until, err = untilFromFlag(c)
	return r, err
}

// newestBackupReader returns a reader of all agents that ignores --until.
func newestBackupReader(env *cmdutil.Env, c *cli.Context) (r backupReader, err error) {
	r = backupReader{env: env, c: c}
	if r.query.Cluster = strings.TrimSpace(c.String(flagFromCluster)); c.IsSet(flagFromCluster) && !clusterID.MatchString(r.query.Cluster) {
		return r, cmdutil.UsageErrorf("--%s %q: expected 8 or 32 hex digits, as in the column CLUSTER of \"hawser backup list\"", flagFromCluster, r.query.Cluster)
	}
	r.query.Secrets, err = cmdutil.ReadKeys(c)
	return r, err
}

func (r backupReader) notef(format string, args ...any) {
	cmdutil.Notef(r.env.Stderr, "hawser: "+format+"\n", args...)
}

// opened is an open archive or chain. The caller must call close.
type opened struct {
	*snapshot.Archive
	close func()
	// content holds the bytes of a file outside a backup location, before decryption.
	content backupstore.Content
	// store and file identify the backup, and are zero for a file outside a backup location. later holds
	// the cluster's later backups, newest first.
	store backupstore.Place
	file  backupstore.File
	later []backupstore.File
}

// open opens the archive, increment or backup location at path.
func (r backupReader) open(path string) (o opened, err error) {
	store, f, err := locate(r.c, path)
	switch {
	case err != nil:
		return o, err
	case store == nil && !r.query.Until.IsZero():
		return o, r.needsLocation(flagUntil, path)
	case store == nil && r.query.Cluster != "":
		return o, r.needsLocation(flagFromCluster, path)
	case store == nil:
		return r.openSingle(path)
	case f.Name == "":
		return r.openNewest(store)
	case r.query.Cluster != "" && !strings.HasPrefix(strings.ToLower(r.query.Cluster), f.Cluster):
		return o, cmdutil.UsageErrorf("%s is a backup of cluster %s, not of --%s %s", f.Name, f.Cluster, flagFromCluster, r.query.Cluster)
	case !r.query.Until.IsZero():
		r.query.Cluster = f.Cluster
		return r.openNewest(store)
	}
	if o, err = r.openFile(store, f); err == nil {
		r.noteLater(&o)
	}
	return o, err
}

// needsLocation returns the error for a flag that chooses among backups, although path is a single archive.
func (r backupReader) needsLocation(flag, path string) error {
	advice := `specify the directory or bucket of the backups, or a file that "hawser backup list" shows`
	isAt := func(f cli.Flag) bool { return slices.Contains(f.Names(), cmdutil.FlagAt) }
	if flag == flagUntil && slices.ContainsFunc(r.c.Command.Flags, isAt) {
		advice = "use --at for an agent's version at that time; to choose a backup, " + advice
	}
	return cmdutil.UsageErrorf("--%s cannot be used with %s: %s", flag, sourceName(path), advice)
}

// openNewest opens the backup that r.query selects.
func (r backupReader) openNewest(store backupstore.Place) (opened, error) {
	f, err := r.choose(store)
	if err != nil {
		return opened{}, err
	}
	r.notef("using %s, the backup of %s", f.Name, cmdutil.FormatTime(f.At))
	o, err := r.openFile(store, f)
	if err == nil && !r.query.Until.IsZero() {
		r.noteLater(&o)
	}
	return o, err
}

// choose returns the backup that r.query selects, and notes the backups of other clusters.
func (r backupReader) choose(store backupstore.Place) (backupstore.File, error) {
	choice, err := backupstore.Choose(r.c.Context, store, r.query)
	if fork, ok := errors.AsType[*backupstore.ForkError](err); ok && fork.IsOneCluster() {
		return choice.File, cmdutil.UsageErrorf("%v; specify one of these files, or move the files of the other copy elsewhere", err)
	} else if ok {
		return choice.File, cmdutil.UsageErrorf("%v; choose one with --%s ID, or specify its last file (a moved or copied folder is a new cluster)", err, flagFromCluster)
	}
	if errors.Is(err, backupstore.ErrNoBackup) {
		if dir := findDataDirectory(store); dir != "" {
			return choice.File, cmdutil.WithHint(err, "this is a node's data directory; %s writes an archive of a stopped node, and \"hawser snapshot save\" of a running one",
				hawser.Suggest("hawser recover archive", nil, "FILE", "--"+cmdutil.FlagDataDir, dir).InText())
		}
		return choice.File, cmdutil.WithHint(err, "specify an archive file, or the directory or bucket to which the cluster writes its backups")
	}
	if err != nil {
		return choice.File, cmdutil.WithHint(err, "\"hawser backup list\" shows the backups; you can specify any one of them as the file")
	}
	for _, f := range choice.Ignored {
		r.notef("ignoring the empty archive %s", f.Name)
	}
	if choice.Damaged.Name != "" {
		r.notef("the newest archive is damaged, so the increments must continue an earlier archive; \"hawser backup now\" starts a new chain: %v", choice.Damaged.Unreadable)
	}
	if choice.ReplacedBy != "" {
		r.notef("cluster %s has replaced cluster %s, which wrote this backup", choice.ReplacedBy, choice.Cluster)
	} else if choice.Replaces != "" && r.query.Cluster == "" {
		r.notef("cluster %s has replaced cluster %s; --%s %[2]s selects the backups of the replaced cluster", choice.Cluster, choice.Replaces, flagFromCluster)
	}
	return choice.File, nil
}

// noteLater finds and reports the backups that are later than o.
func (r backupReader) noteLater(o *opened) {
	later, successors, err := backupstore.LeftOut(r.c.Context, o.store, backupstore.Backup{File: o.file, Header: o.Header()}, r.query.Secrets)
	if err != nil {
		r.notef("there may be later backups than %s, but the location cannot be read: %v", o.file.Name, err)
	}
	if o.later = later; len(later) > 0 {
		advice := "specify " + o.store.String() + " to get the newest"
		if !r.query.Until.IsZero() {
			advice = "they are after --" + flagUntil
		}
		r.notef("this is the state of %s, without %s up to %s (%s); %s",
			cmdutil.FormatTime(o.Header().StateTime()), cmdutil.Plural(len(later), "later backup"), cmdutil.FormatTime(later[0].At), later[0].Name, advice)
	}
	for _, cluster := range successors {
		if !strings.HasPrefix(r.query.Except, cluster) {
			r.notef("the later backups of cluster %s, which was restored from this cluster, are left out", cluster)
		}
	}
}

// openFile opens an archive or an increment of a backup location.
func (r backupReader) openFile(store backupstore.Place, f backupstore.File) (opened, error) {
	if !f.IsIncrement() {
		a, done, err := backupstore.Open(r.c.Context, store, f.Name, r.query.Secrets)
		return opened{Archive: a, close: func() { _ = done() }, store: store, file: f}, err
	}
	chain, err := r.openChain(store, f)
	if broken, ok := errors.AsType[*backupstore.BrokenChainError](err); ok {
		address := addressOf(store, broken.LastGood)
		if strings.HasPrefix(address, s3.Scheme) {
			address += ", with the bucket's parameters,"
		}
		err = cmdutil.WithHint(err, "to use the last good backup, pass %s to a \"hawser snapshot\" command;\n"+
			"if the cluster is running, \"hawser backup now\" starts a new chain", address)
	}
	if err != nil {
		return opened{}, err
	}
	r.notef("applied %s to %s", cmdutil.Plural(len(chain.Files)-1, "increment"), chain.Files[0].Name)
	return opened{Archive: chain.Archive, close: func() { _ = chain.Close() }, store: store, file: f}, nil
}

// openChain applies the increments up to f. Damage to other agents, or a lack of space for them, does not
// prevent it from opening the selected agents.
func (r backupReader) openChain(store backupstore.Place, f backupstore.File) (*backupstore.Chain, error) {
	open := func(s increment.Selection) (*backupstore.Chain, error) {
		return backupstore.OpenChain(r.c.Context, store, f, r.query.Secrets, s)
	}
	if !r.needsWork {
		return open(r.agents)
	}
	chain, wholeErr := open(increment.Selection{})
	if wholeErr == nil {
		return chain, nil
	}
	chain, err := open(r.agents)
	if err == nil {
		r.notef("warning: only the states can be read, so archived effects may run again, and messages and transactions are not checked: %s", cmdutil.Escape(wholeErr.Error()))
	}
	return chain, err
}

// addressOf returns the path or the bucket address of the backup f in store. A bucket address omits
// its parameters.
func addressOf(store backupstore.Place, f backupstore.File) string {
	return strings.TrimSuffix(store.String(), "/") + "/" + f.Name
}

// locate returns the backup directory or bucket that path names, or that contains the file at path.
// The result f describes the file, and is zero if path names the directory or bucket itself. The
// result store is nil if path is a file that is not named like a scheduled backup.
func locate(c *cli.Context, path string) (store backupstore.Place, f backupstore.File, err error) {
	if path == stdio {
		return nil, f, nil
	}
	if !strings.HasPrefix(path, s3.Scheme) {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			return ownedDirectory{backupstore.Directory(path)}, f, nil
		}
		if f, ok := backupstore.NewFile(filepath.Base(path), 0); ok {
			return ownedDirectory{backupstore.Directory(filepath.Dir(path))}, f, nil
		}
		return nil, f, nil
	}
	if bucket, name, err := parseBucketAddress(path); err == nil && name != "" {
		if f, ok := backupstore.NewFile(name, 0); ok {
			return bucket, f, nil
		}
		object, err := bucket.Open(c.Context, name)
		if err == nil {
			return nil, f, object.Close()
		}
		if !errors.Is(err, fs.ErrNotExist) || strings.HasSuffix(strings.TrimSuffix(name, ".gz"), ".hawser") {
			return nil, f, err
		}
	}
	store, err = s3.New(path, os.Getenv)
	return store, f, err
}

// restoredAgents returns the namespace and prefix of the agents that a restore must read from the
// archive. For a full restore, the result selects all agents.
func restoredAgents(c *cli.Context, isPartial bool) (increment.Selection, error) {
	if !isPartial {
		return increment.Selection{}, nil
	}
	prefix, err := hawser.NewPrefix(cmp.Or(c.String(cmdutil.FlagAgent), c.String(cmdutil.FlagPrefix)))
	if c.String(cmdutil.FlagAgent) != "" && strings.HasSuffix(prefix, "%20") { // for a LangGraph thread whose name ends in a space, the subgraphs have a different prefix, so select all agents
		prefix = ""
	}
	if restore.MayHaveDistantParts(strings.TrimSuffix(prefix, "/")) {
		prefix = ""
	}
	return increment.Selection{Namespace: c.String(cmdutil.FlagNamespace), Prefix: prefix}, err
}
