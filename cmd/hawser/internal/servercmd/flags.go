// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/config"
)

// Names of the server's flags. Flags that other commands also use are declared in package cmdutil.
//
// serverConfig copies the flags to a cluster.Config. Every flag is also an environment variable and
// a key in the --config file, so docs/hawser.yaml must describe every flag.
const (
	flagClientAddr      = "client-addr"
	flagPeerAddr        = "peer-addr"
	flagGossipAddr      = "gossip-addr"
	flagHTTPAddr        = "http-addr"
	flagHTTPHost        = "http-host"
	flagHTTPConnections = "http-connections"
	flagAdvertiseHost   = "advertise-host"
	flagBootstrapExpect = "bootstrap-expect"
	flagJoin            = "join"
	flagLogStore        = "log-store"
	flagLogLevel        = "log-level"
	flagLogFormat       = "log-format"
	flagMinFreeDisk     = "min-free-disk"
	flagHoldUpgrade     = "hold-upgrade"
	flagTLSClientCA     = "tls-client-ca"
	flagTLSClientNeeded = "tls-client-required"
	flagInsecure        = "insecure"
	flagOpenProbes      = "open-probes"
	flagVoters          = "voters"
	flagZone            = "zone"
	flagNeverVote       = "never-vote"
	flagAwaitArchive    = "await-archive"
	flagPprof           = "pprof"
	flagTraceTo         = "trace-to"
	flagWebhookFile     = "webhook-file"
	flagBackupKeep      = "backup-keep"
	flagBackupKeyFile   = "backup-encryption-key-file"
	flagConfig          = "config"
	flagCheck           = "check"
)

func serverFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: flagConfig, Usage: "configuration `FILE` with one NAME: VALUE per line, using these flag names; flags and environment variables override the file"},
		&cli.BoolFlag{Name: flagCheck, Usage: "check the configuration, its files, addresses and data directory, print all errors, and exit without changing anything"},
		&cli.StringFlag{Name: cmdutil.FlagDataDir, Usage: "`DIR` for all of the node's data; created if missing"},
		&cli.StringFlag{Name: cmdutil.FlagName, Usage: "`NAME` of the node, which is part of its ID"},
		&cli.StringFlag{Name: flagClientAddr, Value: "127.0.0.1:7420", Usage: "`ADDRESS` to listen on for clients"},
		&cli.StringFlag{Name: flagPeerAddr, Value: "127.0.0.1:7421", Usage: "`ADDRESS` to listen on for other nodes"},
		&cli.StringFlag{Name: flagGossipAddr, Value: "127.0.0.1:7422", Usage: "`ADDRESS` to listen on for gossip (TCP and UDP)"},
		&cli.StringFlag{Name: flagHTTPAddr, Value: "127.0.0.1:7480", Usage: "`ADDRESS` to listen on for the HTTP API, /healthz, /readyz and /metrics"},
		&cli.StringSliceFlag{Name: flagHTTPHost, Usage: "`HOSTS` that the HTTP API accepts in addition to IP addresses, localhost, --advertise-host and the names in --tls-cert; comma-separated or repeated"},
		OriginFlag(),
		&cli.IntFlag{Name: flagHTTPConnections, Usage: "accept up to `N` HTTP connections; each reader of a stream holds one", DefaultText: "1/16 of the limit on open files, at most 2048"},
		&cli.StringFlag{Name: flagAdvertiseHost, Usage: "`HOST` to advertise to clients and peers if the node listens on all interfaces"},
		&cli.StringFlag{Name: cmdutil.FlagSecretFile, Usage: "`FILE` with the cluster secret from \"hawser secret generate\""},
		&cli.IntFlag{Name: flagBootstrapExpect, Usage: "bootstrap a new cluster once `N` nodes, all listed in --join, can reach each other; 0 joins an existing cluster"},
		&cli.BoolFlag{Name: flagAwaitArchive, Usage: "refuse clients of a new cluster until \"hawser snapshot restore\" has completed"},
		&cli.StringSliceFlag{Name: flagJoin, Usage: "peer `ADDRESSES` of the cluster's nodes; comma-separated or repeated"},
		&cli.IntFlag{Name: flagVoters, Usage: "maintain `N` voters; additional nodes are standbys", DefaultText: "3, or --bootstrap-expect if higher"},
		&cli.StringFlag{Name: flagZone, Usage: "`NAME` of this node's failure domain; if all nodes have one, the cluster spreads its voters over the zones"},
		&cli.BoolFlag{Name: flagNeverVote, Usage: "keep this node a standby, such as a copy at a distant site; excludes --bootstrap-expect"},
		&cli.StringFlag{Name: flagLogStore, Value: "wal", Usage: "Raft log `STORE`: wal or boltdb"},
		&cli.Int64Flag{Name: flagMinFreeDisk, Usage: "treat the disk as full below this number of free `BYTES`; a negative value disables the check", DefaultText: "5 % of the disk, at least 2 GiB, at most a quarter"},
		&cli.StringFlag{Name: flagCacheSize, Usage: "total `SIZE` of the node's caches, such as 2GiB", DefaultText: "an eighth of the memory, from 32MiB to 16GiB"},
		&cli.StringFlag{Name: flagCatchUpRate, Usage: "send the store to new or lagging nodes at up to `SIZE` per second", DefaultText: defaultRateText},
		&cli.StringFlag{Name: flagBackupRate, Usage: "read the store for a scheduled backup at up to `SIZE` per second", DefaultText: defaultRateText},
		&cli.StringFlag{Name: flagHoldUpgrade, Usage: "after an upgrade, keep new features disabled and a downgrade possible until this node has run for `TIME`; \"manual\" waits for \"hawser cluster finish-upgrade\""},
		&cli.StringFlag{Name: cmdutil.FlagTLSCert, Usage: "`FILE` with the TLS certificate that the node presents to clients"},
		&cli.StringFlag{Name: cmdutil.FlagTLSKey, Usage: "`FILE` with the private key for --tls-cert"},
		&cli.StringFlag{Name: flagTLSClientCA, Usage: "`FILE` with the CA certificates that verify client certificates"},
		&cli.BoolFlag{Name: flagTLSClientNeeded, Usage: "reject clients without a certificate signed by --tls-client-ca"},
		&cli.BoolFlag{Name: flagInsecure, Usage: "serve remote clients without TLS or access control; logs a warning at every start"},
		&cli.StringFlag{Name: cmdutil.FlagAdminTokenFile, Usage: "`FILE` with the first administrator's token, identical on all initial nodes; without it, nodes that are reachable from other machines generate a token"},
		&cli.BoolFlag{Name: flagOpenProbes, Usage: "serve /healthz, /readyz and /metrics to any machine, omitting reasons and the names of agents and queues"},
		cmdutil.EncryptionFlags("encrypts the states and the log on this node's disk")[0],
		cmdutil.EncryptionFlags("")[1],
		&cli.StringFlag{Name: cmdutil.FlagBackupTo, Usage: "back up the cluster to `PLACE`: a directory, ideally shared by all nodes, or s3://BUCKET/PREFIX"},
		&cli.StringFlag{Name: cmdutil.FlagBackupEvery, Value: defaultBackupEvery, Usage: "`TIME` between archives, such as 6h or 1d"},
		&cli.StringFlag{Name: cmdutil.FlagBackupIncrementalEvery, Value: "0", Usage: "`TIME` between increments, which contain only the changes, such as 1m; 0 writes none"},
		&cli.StringFlag{Name: flagBackupKeep, Value: defaultBackupKeep, Usage: "remove archives after this `TIME`, except the three newest intact ones; 0 keeps all"},
		&cli.StringFlag{Name: flagBackupKeyFile, Usage: "`FILE` with the key that encrypts the backups, identical on all nodes", DefaultText: "the key of the node's disk"},
		&cli.StringFlag{Name: flagWebhookFile, Usage: "`FILE` with a webhook URL, such as Slack's, to which the leader posts questions and other alerts"},
		&cli.StringFlag{Name: flagLogLevel, Value: "info", Usage: "`LEVEL` of the log on stderr: debug, info, warn, error, or a file that contains the level"},
		&cli.StringFlag{Name: flagLogFormat, Value: "text", Usage: "log `FORMAT`: text or json"},
		&cli.IntFlag{Name: flagPprof, Usage: "serve Go's profiler (pprof) on this `PORT` of 127.0.0.1", DefaultText: "disabled"},
		&cli.StringFlag{Name: flagTraceTo, Usage: "send the spans of traced calls to the OpenTelemetry collector at `URL`"},
		&cli.BoolFlag{Name: cmdutil.FlagStopWithStdin, Hidden: true, Usage: "stop gracefully when stdin is closed"},
		&cli.BoolFlag{Name: cmdutil.FlagTestClock, Hidden: true, Usage: "run as the temporary node of \"hawser dev --test-clock\""},
		&cli.BoolFlag{Name: cmdutil.FlagOwnUser, Hidden: true, Usage: "accept only connections of this user and root"},
		&cli.BoolFlag{Name: cmdutil.FlagDemo, Hidden: true, Usage: "run as a temporary node of \"hawser demo\""},
	}
}

func serverConfig(c *cli.Context) cluster.Config {
	return cluster.Config{
		DataDir:         config.ExpandHome(c.String(cmdutil.FlagDataDir)),
		Name:            cmdutil.NodeName(c.String(cmdutil.FlagName)),
		ClientAddr:      c.String(flagClientAddr),
		PeerAddr:        c.String(flagPeerAddr),
		GossipAddr:      c.String(flagGossipAddr),
		HTTPAddr:        c.String(flagHTTPAddr),
		AdvertiseHost:   c.String(flagAdvertiseHost),
		SecretFile:      config.ExpandHome(c.String(cmdutil.FlagSecretFile)),
		BootstrapExpect: c.Int(flagBootstrapExpect),
		AwaitArchive:    c.Bool(flagAwaitArchive),
		Join:            config.Addresses(c.StringSlice(flagJoin)...),
		LogStore:        c.String(flagLogStore),
		Voters:          c.Int(flagVoters),
		Zone:            c.String(flagZone),
		NeverVote:       c.Bool(flagNeverVote),
		MinFreeDisk:     c.Int64(flagMinFreeDisk),
		TLSCert:         config.ExpandHome(c.String(cmdutil.FlagTLSCert)),
		TLSKey:          config.ExpandHome(c.String(cmdutil.FlagTLSKey)),
		TLSClientCA:     config.ExpandHome(c.String(flagTLSClientCA)),

		TLSClientRequired: c.Bool(flagTLSClientNeeded),

		EncryptionKeyFile: config.ExpandHome(c.String(cmdutil.FlagEncryptionKeyFile)), EncryptionKeyCommand: c.String(cmdutil.FlagEncryptionKeyCommand),

		Insecure:       c.Bool(flagInsecure),
		AdminTokenFile: config.ExpandHome(c.String(cmdutil.FlagAdminTokenFile)),
		OpenProbes:     c.Bool(flagOpenProbes),
		WebhookFile:    config.ExpandHome(c.String(flagWebhookFile)),

		Tuning: serverTuning(c),
	}
}

// DemoStabilise replaces the time for which the leader waits for a silent voter, in the nodes of "hawser demo".
const DemoStabilise = 3 * time.Second

// serverTuning returns the node's Tuning. A node with a test clock is temporary and has no peers, so
// it reserves little disk space.
func serverTuning(c *cli.Context) cluster.Tuning {
	t := cluster.Tuning{HTTPConnections: c.Int(flagHTTPConnections)}
	if c.Bool(cmdutil.FlagTestClock) {
		t.TestClock, t.Alone, t.BallastBytes = true, true, -1
		t.Retention = consensus.Retention{SegmentBytes: 4 << 20, KeepBytes: 8 << 20}
	}
	if c.Bool(cmdutil.FlagDemo) {
		t.Stabilise = DemoStabilise
	}
	return t
}

// logConfig logs the node's effective configuration. It logs the paths of secret files, but never a
// secret. It also omits the encryption key command, which may contain a secret.
func logConfig(logger *slog.Logger, cfg cluster.Config) {
	backupTo := ""
	if cfg.Backup.To != nil {
		backupTo = cfg.Backup.To.String()
	}
	hold := cfg.HoldUpgrade.String()
	if cfg.HoldUpgrade == cluster.HoldUntilFinished {
		hold = holdManual
	}
	logger.Info("effective configuration",
		"data_dir", cfg.DataDir, "name", cfg.Name,
		"client_addr", cfg.ClientAddr, "peer_addr", cfg.PeerAddr, "gossip_addr", cfg.GossipAddr, "http_addr", cfg.HTTPAddr,
		"advertise_host", cfg.AdvertiseHost, "http_hosts", cfg.HTTPHosts, "http_connections", cfg.Tuning.HTTPConnections, "cluster_secret_file", loggedPath(cfg.SecretFile),
		"bootstrap_expect", cfg.BootstrapExpect, "await_archive", cfg.AwaitArchive, "join", cfg.Join,
		"voters", cmp.Or(cfg.Voters, max(cluster.DefaultVoters, cfg.BootstrapExpect)), "zone", cfg.Zone, "never_vote", cfg.NeverVote,
		"log_store", cfg.LogStore, "min_free_disk", cfg.MinFreeDisk, "hold_upgrade", hold,
		"cache_size", cfg.Resources.CacheSize, "catch_up_rate", cfg.Resources.CatchUpRate, "backup_rate", cfg.Resources.BackupRate,
		"tls_cert", cfg.TLSCert, "tls_key", loggedPath(cfg.TLSKey),
		"tls_client_ca", cfg.TLSClientCA, "tls_client_required", cfg.TLSClientRequired, "insecure", cfg.Insecure,
		"backup_to", backupTo, "backup_every", cfg.Backup.Every, "backup_incremental_every", cfg.Backup.IncrementalEvery, "backup_keep", cfg.Backup.Keep,
		"admin_token_file", loggedPath(cfg.AdminTokenFile), "open_probes", cfg.OpenProbes, "webhook_file", cfg.WebhookFile,
		"encryption_key_file", loggedPath(cfg.EncryptionKeyFile), "has_encryption_key_command", cfg.EncryptionKeyCommand != "", "version", cfg.Version)
}

// loggedPath returns path for use in the log. It returns a placeholder if path looks like a secret
// that the user passed instead of a file name.
func loggedPath(path string) string {
	if config.CheckPath(path) != nil {
		return config.Hidden
	}
	return path
}

// holdManual is the value of --hold-upgrade that holds the upgrade indefinitely.
const holdManual = "manual"

// holdFromFlag parses --hold-upgrade.
func holdFromFlag(c *cli.Context) (time.Duration, error) {
	text := c.String(flagHoldUpgrade)
	switch text {
	case "":
		return 0, nil
	case holdManual:
		return cluster.HoldUntilFinished, nil
	}
	hold, err := cmdutil.ParseAge(flagHoldUpgrade, text)
	if err != nil {
		return 0, cmdutil.UsageErrorf("--%s %q: expected a duration, such as 90m or 2d, or %q", flagHoldUpgrade, text, holdManual)
	}
	return hold, nil
}
