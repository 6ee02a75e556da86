// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/backupclient"
	"github.com/hawserdb/hawser/internal/backupstore"
)

// BackupCommand returns the "hawser backup" command.
func BackupCommand(env *cmdutil.Env) *cli.Command {
	return cmdutil.Group("backup", "list, create and test the backups of a cluster",
		cmdutil.Offline(backupListCommand(env)), backupNowCommand(env), cmdutil.Offline(backupDrillCommand(env), cmdutil.FlagCluster))
}

const flagIncremental = "incremental"

func backupNowCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "now", Usage: "write an archive now, in addition to the scheduled archives",
		Description: `The archive is treated like a scheduled archive: it is named in the same way,
counts as the newest, and is removed when it expires. --timeout limits the time without
data from the cluster (default for this command: 1m).

The backup must have the key of the newest archive in the location. To change the key, put
the new key on the first line of the key file, and the old key on the second. With access
control, a full archive needs the role admin, because it contains the tokens and rules.

With --incremental, the command writes only the changes since the newest backup in the
location. If that backup cannot be continued, it writes a full archive and prints the reason.

Examples:
   hawser backup now --backup-to /var/backups/hawser
   hawser backup now --backup-to /var/backups/hawser --incremental
   hawser backup now --encryption-key-file /etc/hawser/encryption.key`,
		Flags: append([]cli.Flag{
			storeFlag(), &cli.BoolFlag{Name: flagIncremental, Usage: "write only the changes since the newest backup"},
		}, cmdutil.EncryptionFlags("encrypts the archive")...),
		Action: func(c *cli.Context) error {
			store, err := storeFromFlag(c)
			if err != nil {
				return err
			}
			o := backupclient.BackupOptions{Incremental: c.Bool(flagIncremental)}
			if o.Options, err = transferOptions(env, c); err != nil {
				return err
			}
			return cmdutil.WithoutTimeout(c, func(conn *client.Client) error {
				saved, err := backupclient.Backup(c.Context, conn, store, o)
				if err != nil {
					return err
				}
				view := viewSaved(addressOf(store, saved.File), saved, o.Secrets)
				switch {
				case saved.Unchanged:
					return env.Result(c, view, "nothing has changed since %s\n", cmdutil.Escape(view.File))
				case saved.File.IsIncrement():
					return env.Result(c, view, "saved the changes up to revision %d to %s: %d bytes, increment %d after %s\n",
						view.Revision, cmdutil.Escape(view.File), view.Size, saved.Length, saved.Base.Name)
				}
				return printSaved(env, c, view)
			})
		},
	}
}

// storeFlag returns the --backup-to flag of the backup commands.
func storeFlag() cli.Flag {
	return &cli.StringFlag{Name: cmdutil.FlagBackupTo, Usage: "`PLACE` of the archives, as in the nodes' --backup-to"}
}

// storeFromFlag returns the backup store in --backup-to, which is required.
func storeFromFlag(c *cli.Context) (backupstore.Place, error) {
	store, err := cmdutil.OpenBackupStore(c.String(cmdutil.FlagBackupTo))
	if err == nil && store == nil {
		err = cmdutil.UsageErrorf("--%s is required: specify the directory or bucket of the archives", cmdutil.FlagBackupTo)
	}
	if dir, ok := store.(backupstore.Directory); ok {
		store = ownedDirectory{dir}
	}
	return store, err
}
