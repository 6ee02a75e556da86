// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mutant

// These are the simulator's checks of backups.
const (
	equal  = "restores equal their source"
	intact = "intact backups stay intact"
	forked = "a fork is refused"
)

// ofBackups returns the mutants of backups and restores that the simulator must detect.
func ofBackups() []Mutant {
	// The download gives up after three attempts, a dropped connection ends an archive's items, and no
	// reader misses the remaining items.
	threeAttempts := Edit{"internal/backupstore/s3/download.go", []string{"attempts == maxAttempts ||", "attempts == 3 ||"}}
	uncounted := Edit{"snapshot/tally.go", []string{"got != want {", "got > want {"}}
	const endsAtEOF = "\t\t\tif strings.HasSuffix(err.Error(), \"EOF\") {\n\t\t\t\treturn nil, 0, errEnd\n\t\t\t}\n"
	light := []string{"locks"} // the simulator's resident creates the data
	return []Mutant{
		{
			Name: "dropped-connection-ends-archive", Defect: "a restore, a drill and a purge take a dropped connection for the end of an archive",
			By:   []string{equal},
			File: "snapshot/scanner.go", Change: []string{"\t\"iter\"\n", "\t\"iter\"\n\t\"strings\"\n", "\t\t\ts.payload = nil\n", "\t\t\ts.payload = nil\n" + endsAtEOF},
			Also:      []Edit{threeAttempts, uncounted},
			Workloads: light, Faults: []string{"bucket-drop"},
		},
		{
			Name: "purge-loses-agents", Defect: "a purge takes a failed read for the end of an agent, and removes the original archive",
			By:   []string{equal},
			File: "snapshot/without.go", Change: []string{
				"\t\tif err == nil {\n\t\t\terr = r.read.addEncoded(encoded)\n\t\t}\n", "\t\tif err != nil {\n\t\t\treturn nil\n\t\t}\n\t\terr = r.read.addEncoded(encoded)\n",
			},
			Also:      []Edit{threeAttempts, uncounted},
			Workloads: light, Faults: []string{"bucket-drop"},
		},
		{
			Name: "cut-download-called-corrupt", Defect: "a download does not resume, and its increment counts as truncated",
			By:   []string{intact},
			File: "internal/increment/reader.go", Change: []string{"case n == len(b) || iofault.IsEnd(err):", "case n == len(b) || !errors.Is(err, hawser.ErrCorrupt):"},
			Also:      []Edit{{threeAttempts.File, []string{"attempts == maxAttempts ||", "n > 0 || attempts == maxAttempts ||"}}},
			Workloads: light, Faults: []string{"bucket-cut"},
		},
		{
			Name: "failed-read-called-tampering", Defect: "an encrypted backup counts as modified if a read fails",
			By:   []string{intact},
			File: "internal/storage/encryption/table.go", Change: []string{"blockOffset(first)); got < len(buf) {", "blockOffset(first)); got < len(buf) && err == nil {"},
			Also:      []Edit{threeAttempts},
			Workloads: light, Faults: []string{"bucket-drop", "rotate-key"},
		},
		{
			Name: "unread-archive-removed", Defect: "a node removes its new archive if the bucket fails while the node reads it back",
			By:   []string{intact},
			File: "cluster/backup/schedule.go", Change: []string{"secrets, false); errors.Is(err, hawser.ErrCorrupt) {", "secrets, false); err != nil {"},
			Also:      []Edit{{threeAttempts.File, []string{"attempts == maxAttempts ||", "attempts == 1 ||"}}},
			Workloads: light, Faults: []string{"bucket-drop", "bucket-cut", "rotate-key"},
		},
		{
			Name: "full-bucket-stays-full", Defect: "a node removes expired backups only after it has written an archive",
			By:   []string{"a full bucket recovers"},
			File: "cluster/backup/prune.go", Change: []string{"if s.cfg.Keep == 0 || ctx.Err() != nil {", "if true {"},
			Workloads: light, Faults: []string{"bucket-full"},
		},
		{
			Name: "full-bucket-emptied", Defect: "a node frees a full bucket by removing all expired archives, even the last one",
			By:   []string{intact},
			File: "internal/backupstore/prune.go", Change: []string{"files[max(young, stay):]", "files[max(young, min(stay, 0)):]", ">= p.Span &&", ">= 100*p.Span &&"},
			Workloads: light, Faults: []string{"bucket-full"},
		},
		{
			Name: "stall-awaited", Defect: "a request waits for a silent connection until its timeout of minutes",
			By:   []string{"stalled requests end"},
			File: "internal/backupstore/s3/watchdog.go", Change: []string{"a.isStalled.Store(true)\n\t\tcancel()", "a.isStalled.Store(true)"},
			Workloads: light, Faults: []string{"bucket-stall"},
		},
		{
			Name: "rehearsal-takes-over", Defect: "a restore chooses a rehearsal's backups, although the cluster has written backups since",
			By:   []string{forked},
			File: "internal/backupstore/history.go", Change: []string{"&& own.Newest.Time().Before(next.First.Time())", `&& own.Cluster != ""`},
			Workloads: light, Faults: []string{"rehearsal"},
		},
		{
			Name: "fork-unreported", Defect: "no condition reports that the history of the backups has forked",
			By:   []string{forked},
			File: "cluster/backup/history.go", Change: []string{"s.status.Forked = text", `s.status.Forked = ""`},
			Workloads: light, Faults: []string{"rehearsal"},
		},
		{
			Name: "later-increments-unmentioned", Defect: "a restore by name does not report the later increments",
			By:   []string{"restores name what they omit"},
			File: "internal/backupstore/choose.go", Change: []string{"return f.To <= offset", "return true"},
			Workloads: light, Faults: []string{"bucket-throttle"},
		},
		{
			Name: "restore-time-wrong", Defect: "a restore prints a later time than that of its state",
			By:   []string{equal},
			File: "snapshot/header.go", Change: []string{"\treturn h.CreatedAt\n", "\treturn h.CreatedAt.Add(time.Second)\n"},
			Workloads: light, Faults: []string{"bucket-throttle"},
		},
		{
			Name: "plaintext-beside-encrypted", Defect: "a manual backup without a key writes plaintext among encrypted backups",
			By:   []string{"backups stay encrypted"},
			File: "internal/app/backupclient/backup.go", Change: []string{
				"b.checkKey(ctx, status.BackupEvery != 0); err != nil {", "b.checkKey(ctx, status.BackupEvery != 0); err != nil && len(o.Secrets) > 0 {",
			},
			Workloads: light, Faults: []string{"backup-now"},
		},
		{
			Name: "tokens-omitted", Defect: "a manual backup with the role operate omits the tokens and rules",
			By:   []string{equal},
			File: "internal/app/backupclient/backup.go", Change: []string{"needsAccess: true", "needsAccess: false"},
			Workloads: light, Faults: []string{"backup-now"},
		},
		{
			Name: "endless-archives", Defect: "nodes with different keys replace each other's archives without end",
			By:   []string{"full archives are few"},
			File: "internal/backupstore/key.go", Change: []string{"c.Match = KeyReplaced\n", "c.Match = KeyNew\n"},
			Workloads: light, Faults: []string{"own-keys"},
		},
		{
			Name: "retention-unpaused", Defect: "retention erases old agents and versions right after a restore",
			By:   []string{"retention waits after a restore"},
			File: "fsm/history/retention_pause.go", Change: []string{"= s.Time, true", "= s.Time, false"},
			Workloads: light, Faults: []string{"lose-cluster"},
		},
		{
			Name: "limit-forgotten-by-restore", Defect: "a restored cluster grants the slots of a limit while their owners still run",
			By:   []string{"limits hold across a restore"},
			File: "fsm/queue/restore.go", Change: []string{"h.since+int64(RestoreGrace))", "h.since)"},
			Workloads: light, Faults: []string{"lose-cluster"},
		},
		{
			Name: "rate-forgotten-by-restore", Defect: "a restored cluster ignores the last start under a rate",
			By:   []string{"limits hold across a restore"},
			File: "fsm/queue/restore.go", Change: []string{"h.since+b.interval", "h.since"},
			Workloads: light, Faults: []string{"lose-cluster"},
		},
		{
			Name: "tags-not-restored", Defect: "a restore does not index the tags",
			By:   []string{"tags survive a restore"},
			File: "fsm/history/tags.go", Change: []string{"if rec.Number != a.Live {", "if true {"},
			Workloads: light, Faults: []string{"lose-cluster"},
		},
		{
			Name: "stream-gap-hidden", Defect: "after a restore, a stream's reader gets half of a text and a normal end",
			By:   []string{"streams show a restore's gap"},
			File: "fsm/stream/lost.go", Change: []string{"if tx.State.Level < table.Level5 {", "if true {"},
			Workloads: light, Faults: []string{"lose-cluster"},
		},
	}
}
