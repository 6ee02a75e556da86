// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"iter"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// notCompared lists the kinds of records in an archive that "snapshot diff" ignores.
var notCompared = []string{
	"older versions", "labels", "tags", "pins", "fences", "messages", "sessions", "effects", "transactions", "cuts",
	"retention policies", "tokens", "access rules",
}

func diffCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "diff", Usage: "list the agents that differ between two archives", ArgsUsage: "FILE1 FILE2 [PREFIX]",
		Description: `Reads only the tables of contents. An agent counts as changed if its newest
version has a different number or content. With --exit-code, the exit code is 1 if the
archives differ. Without PREFIX, it compares all namespaces, or --namespace if that flag is set. An agent
outside the scope of one archive is not listed, but counts for --exit-code.

It does not compare ` + strings.Join(notCompared, ", ") + `. "hawser snapshot dump" prints those records.

` + chainHelp + `

Examples:
   hawser snapshot diff monday.hawser tuesday.hawser
   hawser snapshot diff monday.hawser tuesday.hawser crew -o json`,
		Flags: append([]cli.Flag{cmdutil.ExitCodeFlag()}, chainFlags("FILE2")...),
		Action: func(c *cli.Context) error {
			if c.Args().Get(0) == stdio && c.Args().Get(1) == stdio {
				return cmdutil.UsageError("only one of the two archives can be read from stdin")
			}
			readings, err := prefixReadings(c, c.Args().Get(2))
			if err != nil {
				return err
			}
			r, err := newBackupReader(env, c, increment.Selection{})
			if err != nil {
				return err
			}
			first := r
			first.query.Until, first.query.Cluster = time.Time{}, ""
			from, err := first.open(c.Args().Get(0))
			if err != nil {
				return err
			}
			defer from.close()
			to, err := r.open(c.Args().Get(1))
			if err != nil {
				return err
			}
			defer to.close()
			noteSameCluster(r, from, to)
			scope, err := newDiffScope(env, from.Archive, to.Archive, readings)
			if err != nil {
				return err
			}
			changes := cmdutil.Filter(snapshot.Diff(from.Archive, to.Archive), scope.includes)
			counts := map[string]uint64{}
			if cmdutil.WantsJSON(c) {
				err = cmdutil.StreamListField(env, struct {
					From        string   `json:"from"`
					To          string   `json:"to"`
					NotCompared []string `json:"not_compared"`
				}{c.Args().Get(0), c.Args().Get(1), notCompared}, "changes", changes, func(change snapshot.Change) ChangeView {
					v := viewChange(change)
					counts[v.Change]++
					return v
				})
			} else {
				err = printDiff(env, changes, counts)
				r.notef("compared only the newest state of each agent; not compared: %s", strings.Join(notCompared, ", "))
			}
			if err != nil {
				return err
			}
			scope.note(r)
			return cmdutil.DiffResult(c, len(counts) > 0 || scope.uncovered > 0)
		},
	}
}

// diffScope selects the changes that a comparison lists.
type diffScope struct {
	archiveview.Selection
	from, to snapshot.Header
	// elsewhere counts the changes outside the selection, and uncovered the agents that one archive cannot
	// contain.
	elsewhere, uncovered uint64
}

// newDiffScope resolves a prefix in both archives. A prefix without agents is an error, because a typing
// mistake would otherwise look like equal archives.
func newDiffScope(env *cmdutil.Env, from, to *snapshot.Archive, readings []reading) (*diffScope, error) {
	found, ok, err := resolve(env, to, readings, func(_ *snapshot.Archive, r reading) (bool, error) {
		if ok, err := hasHistoryBelow(from, r); ok || err != nil {
			return ok, err
		}
		return hasHistoryBelow(to, r)
	})
	if err != nil {
		return nil, err
	}
	if !ok && found.name != "" {
		return nil, archiveview.NoAgentsError(found.namespace, found.name)
	}
	return &diffScope{Selection: found.prefix(), from: from.Header(), to: to.Header()}, nil
}

func (s *diffScope) includes(c snapshot.Change) bool {
	switch {
	case !s.Contains(c.ID):
		s.elsewhere++
	case !archiveview.Covers(s.from, c.ID) || !archiveview.Covers(s.to, c.ID):
		s.uncovered++
	default:
		return true
	}
	return false
}

func (s *diffScope) note(r backupReader) {
	if s.elsewhere > 0 {
		selected := "namespace " + s.Namespace
		if s.Prefix != "" {
			selected = s.Namespace + "/" + s.Prefix
		}
		r.notef("omitted %s outside %s", cmdutil.Plural(s.elsewhere, "difference"), selected)
	}
	if from, to := archiveview.Scope(s.from), archiveview.Scope(s.to); from != to {
		r.notef("the archives have different scopes, %q and %q; %s could not be compared", from, to, cmdutil.Plural(s.uncovered, "agent"))
	}
}

// noteSameCluster warns if a backup of a restored cluster is compared with that same cluster. Such a
// comparison cannot check the restore.
func noteSameCluster(r backupReader, from, to opened) {
	h := from.Header()
	if (from.store != nil || to.store != nil) && h.ClusterID == to.Header().ClusterID && h.Continues != [16]byte{} {
		r.notef("both sides come from the same cluster, %s; to compare it with the cluster that it replaced, specify a backup of cluster %s",
			backupstore.ClusterOf(h.ClusterID), backupstore.ClusterOf(h.Continues))
	}
}

// printDiff prints the changes, and counts them by kind in counts.
func printDiff(env *cmdutil.Env, changes iter.Seq2[snapshot.Change, error], counts map[string]uint64) error {
	t := cmdutil.NewTable("CHANGE", "AGENT", "OLD", "NEW")
	for change, err := range changes {
		if err != nil {
			return err
		}
		v := viewChange(change)
		counts[v.Change]++
		if err := t.Stream(env.Stdout, v.Change, change.ID.String(), cmdutil.FormatNonZero(v.OldVersion), cmdutil.FormatNonZero(v.NewVersion)); err != nil {
			return err
		}
	}
	if len(counts) > 0 {
		if err := t.Write(env.Stdout); err != nil {
			return err
		}
	}
	return env.Printf("%d added, %d removed, %d changed\n", counts[added], counts[removed], counts[changed])
}

// Kinds of change.
const (
	added   = "added"
	removed = "removed"
	changed = "changed"
)

// ChangeView is the JSON form of an agent that differs between two archives.
type ChangeView struct {
	Change     string `json:"change"`
	Namespace  string `json:"namespace"`
	Agent      string `json:"agent"`
	OldVersion uint64 `json:"old_version"`
	NewVersion uint64 `json:"new_version"`
}

func viewChange(c snapshot.Change) ChangeView {
	v := ChangeView{Change: changed, Namespace: c.ID.Namespace, Agent: c.ID.Name}
	if c.Old == nil {
		v.Change = added
	} else {
		v.OldVersion = c.Old.Live
	}
	if c.New == nil {
		v.Change = removed
	} else {
		v.NewVersion = c.New.Live
	}
	return v
}
