// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"cmp"
	"encoding/hex"
	"errors"
	"iter"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

func inspectCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "inspect", Usage: "show the contents of an archive, without a server", ArgsUsage: "FILE [PREFIX]",
		Description: `Reads the header, the totals and the table of contents, but rebuilds no states.
PREFIX may begin with its namespace. Without PREFIX, lists the agents of
all namespaces, or of --namespace if that flag is set. The exit code is 3 if no agent
matches. The ratio is the size of the contents divided by the size of the file. The
figures come from the archive and are not checked; "hawser snapshot verify" checks them.

STORED counts an agent's bytes in the file, including the metadata of its versions. In
"agent list", it counts only the states, as the cluster stores them.

` + hashHelp + "\n\n" + chainHelp + `

Examples:
   hawser snapshot inspect backup.hawser
   hawser snapshot inspect backup.hawser crew --limit 0
   hawser snapshot inspect backup.hawser --namespace research -o json`,
		Flags: append([]cli.Flag{cmdutil.LimitFlag()}, chainFlags("FILE")...),
		Action: func(c *cli.Context) error {
			limit, err := cmdutil.LimitFromFlag(c)
			if err != nil {
				return err
			}
			readings, err := prefixReadings(c, c.Args().Get(1))
			if err != nil {
				return err
			}
			r, err := newBackupReader(env, c, increment.Selection{})
			if err != nil {
				return err
			}
			mayHaveHistory := func(a *snapshot.Archive, r reading) (bool, error) {
				ok, err := hasHistoryBelow(a, r)
				return ok || err != nil, nil // the list reports the error, after the totals
			}
			return r.withResolved(readings, mayHaveHistory, func(o opened, found reading) error { return r.inspect(o, found.prefix(), limit) })
		},
	}
}

func (r backupReader) inspect(o opened, s archiveview.Selection, limit int) error {
	key, err := r.keyOf(o)
	if err != nil {
		return err
	}
	totals := o.Summary()
	totals.Oldest, totals.Newest, err = archiveview.Of(o.Archive).TimeRange(r.c.Context)
	if err := r.allowInexactTimes(err); err != nil {
		return err
	}
	found := s.Namespace == "" // finding no agents is an error only if the user has selected a namespace or prefix
	listed, noteOmitted := cmdutil.Truncate(r.env, limit, cmdutil.Filter(o.Agents(s.Namespace, s.Prefix), isLive))
	defer noteOmitted()
	entries := cmdutil.Map(listed, func(e snapshot.Entry) (snapshot.Entry, error) {
		found = true
		e, err := o.ExactTimes(e)
		return e, cmp.Or(r.c.Err(), r.allowInexactTimes(err))
	})
	if cmdutil.WantsJSON(r.c) {
		err = cmdutil.StreamListField(r.env, viewArchive(r.c.Args().First(), o.Archive, totals, key), "agents", entries, viewEntry)
	} else {
		err = inspectTable(r.env, o.Archive, totals, key, entries)
	}
	if err == nil && !found {
		return archiveview.NoAgentsError(s.Namespace, s.Prefix)
	}
	return err
}

// allowInexactTimes turns damage into a warning, because the table of contents has the times to the
// millisecond.
func (r backupReader) allowInexactTimes(err error) error {
	if !errors.Is(err, hawser.ErrCorrupt) {
		return err
	}
	r.notef("warning: some times are truncated to milliseconds: %s", cmdutil.Escape(err.Error()))
	return nil
}

// keyOf returns the ID of the key that encrypts the file in the first argument, or the last file of its
// chain. It returns "" for a plain file.
func (r backupReader) keyOf(o opened) (key string, err error) {
	f := o.content
	if f == nil {
		if f, err = o.store.Open(r.c.Context, o.file.Name); err != nil {
			return "", err
		}
		defer func() { _ = f.Close() }()
	}
	_, _, key, err = encryption.OpenArchive(f, f.Size(), r.query.Secrets)
	return key, err
}

// isLive reports whether e is not deleted. Deleted agents appear only in the totals.
func isLive(e snapshot.Entry) bool { return e.Live != 0 }

// ArchiveView is the JSON form of an archive. Keys are stable: add, never rename.
type ArchiveView struct {
	File       string     `json:"file"`
	Format     int        `json:"format"`
	Size       int64      `json:"size"`
	SHA256     string     `json:"sha256"`
	ClusterID  string     `json:"cluster_id"`
	Generation uint64     `json:"generation"`
	Revision   uint64     `json:"revision"`
	CreatedAt  string     `json:"created_at"`
	Namespace  string     `json:"namespace"`
	Prefix     string     `json:"prefix"`
	Totals     totalsView `json:"totals"`
	// Key is the ID of the key with which the file is encrypted.
	Encrypted bool   `json:"encrypted"`
	Key       string `json:"key,omitempty"`
}

type totalsView struct {
	Agents       uint64  `json:"agents"`
	Deleted      uint64  `json:"deleted"`
	Versions     uint64  `json:"versions"`
	BadVersions  uint64  `json:"bad_versions"`
	ContentBytes int64   `json:"content_bytes"`
	StoredBytes  int64   `json:"stored_bytes"`
	Ratio        float64 `json:"ratio"`
	Oldest       string  `json:"oldest"`
	Newest       string  `json:"newest"`
	Segments     uint64  `json:"segments"`
	Contents     uint64  `json:"contents"`
	Policies     uint64  `json:"policies"`
	Floors       uint64  `json:"floors"`
	Transactions uint64  `json:"transactions"`
	Locks        uint64  `json:"locks"`
	Leases       uint64  `json:"leases"`
	Messages     uint64  `json:"messages"`
	Sessions     uint64  `json:"sessions"`
	Effects      uint64  `json:"effects"`
	Cuts         uint64  `json:"cuts"`
	WorkBytes    int64   `json:"work_bytes"`
	Tokens       uint64  `json:"tokens"`
	Rules        uint64  `json:"rules"`
	// Decisions counts the entries of the transaction logs.
	Decisions uint64 `json:"decisions"`
	// StepCommits counts the commits of running steps, and their copies in cuts.
	StepCommits uint64 `json:"step_commits"`
}

// EntryView is the JSON form of an agent in an archive.
type EntryView struct {
	Namespace    string  `json:"namespace"`
	Agent        string  `json:"agent"`
	Version      uint64  `json:"version"`
	Versions     uint64  `json:"versions"`
	ContentBytes int64   `json:"content_bytes"`
	StoredBytes  int64   `json:"stored_bytes"`
	Ratio        float64 `json:"ratio"`
	Oldest       string  `json:"oldest"`
	Newest       string  `json:"newest"`
	Offset       int64   `json:"offset"`
}

func viewArchive(path string, a *snapshot.Archive, s snapshot.Summary, key string) ArchiveView {
	h, sha := a.Header(), a.SHA256()
	return ArchiveView{
		File: path, Format: h.Format(), Size: a.Size(), SHA256: sha.String(), Encrypted: key != "", Key: key,
		ClusterID: hex.EncodeToString(h.ClusterID[:]), Generation: uint64(h.Generation), Revision: uint64(h.Revision),
		CreatedAt: cmdutil.FormatTimestamp(h.CreatedAt), Namespace: h.Namespace, Prefix: h.Prefix,
		Totals: totalsView{
			Agents: s.Agents, Deleted: s.Deleted, Versions: s.Versions, BadVersions: s.BadVersions,
			ContentBytes: s.ContentBytes, StoredBytes: s.StoredBytes, Ratio: ratio(s.ContentBytes, s.StoredBytes),
			Oldest: cmdutil.FormatTimestamp(s.Oldest), Newest: cmdutil.FormatTimestamp(s.Newest), Segments: s.Segments, Contents: s.Contents,
			Policies: s.Policies, Floors: s.Floors, Transactions: s.Transactions, Locks: s.Locks, Leases: s.Leases,
			Messages: s.Messages, Sessions: s.Sessions, Effects: s.Effects, Cuts: s.Cuts, WorkBytes: s.WorkBytes,
			Tokens: s.Tokens, Rules: s.Rules, Decisions: s.Decisions, StepCommits: s.StepCommits,
		},
	}
}

func viewEntry(e snapshot.Entry) EntryView {
	return EntryView{
		Namespace: e.ID.Namespace, Agent: e.ID.Name, Version: e.Live, Versions: e.Versions,
		ContentBytes: e.ContentBytes, StoredBytes: e.StoredBytes(), Ratio: ratio(e.ContentBytes, e.StoredBytes()),
		Oldest: cmdutil.FormatTimestamp(e.Oldest), Newest: cmdutil.FormatTimestamp(e.Newest), Offset: e.Offset(),
	}
}

// contentText lists an archive's numbers of versions, messages, effects, transactions, cuts, tokens
// and rules.
func contentText(s snapshot.Summary) string {
	parts := []string{cmdutil.Plural(s.Versions, "version")}
	for _, part := range []struct {
		n    uint64
		noun string
	}{{s.Messages, "message"}, {s.Effects, "effect"}, {s.Transactions, "transaction"}, {s.Cuts, "cut"}, {s.Tokens, "token"}, {s.Rules, "rule"}} {
		if part.n > 0 {
			parts = append(parts, cmdutil.Plural(part.n, part.noun))
		}
	}
	if last := len(parts) - 1; last > 0 {
		return strings.Join(parts[:last], ", ") + " and " + parts[last]
	}
	return parts[0]
}

// ratio returns content divided by stored, truncated to two decimals, or 0 if stored is 0.
func ratio(content, stored int64) float64 {
	if stored == 0 {
		return 0
	}
	return float64(content*100/stored) / 100
}

func inspectTable(env *cmdutil.Env, a *snapshot.Archive, s snapshot.Summary, key string, entries iter.Seq2[snapshot.Entry, error]) error {
	h := a.Header()
	encrypted := "no"
	if key != "" {
		encrypted = "yes, with key " + key
	}
	decisions := ""
	if h.TxnLog {
		decisions = cmdutil.FormatUint(s.Decisions)
	}
	work := cmdutil.FormatNonZero
	if h.Work {
		work = cmdutil.FormatUint
	}
	err := cmdutil.WriteFields(env.Stdout,
		"archive of", archiveview.Scope(h), "cluster", hex.EncodeToString(h.ClusterID[:]), "generation", cmdutil.FormatUint(uint64(h.Generation)), "revision", cmdutil.FormatUint(uint64(h.Revision)),
		"created at", cmdutil.FormatTimestamp(h.CreatedAt), "size", strconv.FormatInt(a.Size(), 10), "sha256", a.SHA256().String(), "note", hashNote, "encrypted", encrypted,
		"agents", cmdutil.FormatUint(s.Agents), "deleted agents", cmdutil.FormatNonZero(s.Deleted), "versions", cmdutil.FormatUint(s.Versions), "bad versions", cmdutil.FormatNonZero(s.BadVersions),
		"content bytes", strconv.FormatInt(s.ContentBytes, 10), "stored bytes", strconv.FormatInt(s.StoredBytes, 10), "ratio", ratioText(s.ContentBytes, s.StoredBytes),
		"oldest", cmdutil.FormatTime(s.Oldest), "newest", cmdutil.FormatTime(s.Newest), "policies", cmdutil.FormatNonZero(s.Policies),
		"messages", work(s.Messages), "effects", work(s.Effects), "cuts", work(s.Cuts), "transactions", cmdutil.FormatUint(s.Transactions),
		"logged decisions", decisions, "step commits", cmdutil.FormatNonZero(s.StepCommits),
		"locks", cmdutil.FormatUint(s.Locks), "leases", cmdutil.FormatUint(s.Leases), "tokens", cmdutil.FormatNonZero(s.Tokens), "rules", cmdutil.FormatNonZero(s.Rules))
	if err != nil {
		return err
	}
	var t *cmdutil.Table // stays nil for an archive without agents
	for e, err := range entries {
		if err == nil && t == nil {
			t, err = cmdutil.NewTable("AGENT", "VERSION", "VERSIONS", "CONTENT", "STORED", "RATIO", "OLDEST", "NEWEST"), env.Printf("\n")
		}
		if err == nil {
			err = t.Stream(env.Stdout, e.ID.String(), cmdutil.FormatUint(e.Live), cmdutil.FormatUint(e.Versions), strconv.FormatInt(e.ContentBytes, 10),
				strconv.FormatInt(e.StoredBytes(), 10), ratioText(e.ContentBytes, e.StoredBytes()), cmdutil.FormatTime(e.Oldest), cmdutil.FormatTime(e.Newest))
		}
		if err != nil {
			return err
		}
	}
	if t == nil {
		return nil
	}
	return t.Write(env.Stdout)
}

func ratioText(content, stored int64) string {
	return strconv.FormatFloat(ratio(content, stored), 'f', 1, 64)
}
