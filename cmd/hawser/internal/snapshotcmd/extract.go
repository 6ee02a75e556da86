// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/storage/atomicfile"
	"github.com/hawserdb/hawser/snapshot"
)

func extractCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "extract", Usage: "write versions of an agent to files, without a server", ArgsUsage: "FILE AGENT",
		Description: `Writes the newest version, one by number or by time, or all versions. Each version is
checked against its SHA-256 first. With --dir, the files are named AGENT@NUMBER, and all
characters of AGENT except letters, digits, - and _ are percent-encoded. Existing files
are replaced only with --force. If the agent's history is damaged, the command writes the
versions that it can rebuild. It cannot read a truncated archive, because the index is at
the end. AGENT may begin with its namespace, and end with @VERSION.

` + chainHelp + `

Examples:
   hawser snapshot extract backup.hawser researcher-7 -f state.json
   hawser snapshot extract backup.hawser researcher-7 --version 12 -f -
   hawser snapshot extract backup.hawser crew/planner --all -d states`,
		Flags: append([]cli.Flag{
			&cli.Uint64Flag{Name: cmdutil.FlagVersion, Usage: "extract version `N`", DefaultText: "the newest"},
			cmdutil.AtFlag("extract the version that the agent had at this"),
			&cli.BoolFlag{Name: flagAll, Usage: "extract all versions"},
			&cli.StringFlag{Name: cmdutil.FlagDir, Aliases: []string{"d"}, Usage: "write the files to `DIR`, which is created if missing"},
			&cli.StringFlag{Name: cmdutil.FlagFile, Aliases: []string{"f"}, Usage: "write one version to `FILE`; - is stdout"},
			&cli.BoolFlag{Name: cmdutil.FlagForce, Usage: "replace existing files"},
		}, chainFlags("FILE")...),
		Action: func(c *cli.Context) error {
			if (c.String(cmdutil.FlagDir) == "") == (c.String(cmdutil.FlagFile) == "") {
				return cmdutil.UsageErrorf("specify exactly one of --%s and --%s", cmdutil.FlagDir, cmdutil.FlagFile)
			}
			if c.Bool(flagAll) && (c.IsSet(cmdutil.FlagVersion) || c.IsSet(cmdutil.FlagAt) || c.String(cmdutil.FlagFile) != "") {
				return cmdutil.UsageErrorf("--%s requires --%s, and cannot be used with --%s or --%s", flagAll, cmdutil.FlagDir, cmdutil.FlagVersion, cmdutil.FlagAt)
			}
			return withHistory(env, c, !c.Bool(flagAll), func(a *snapshot.Archive, ref hawser.VersionRef) error { return extract(env, c, a, ref) })
		},
	}
}

// extractedView is the JSON form of an extracted file.
type extractedView struct {
	File    string `json:"file"`
	Version uint64 `json:"version"`
	Size    int64  `json:"size"`
	SHA256  string `json:"sha256"`
}

func extract(env *cmdutil.Env, c *cli.Context, a *snapshot.Archive, ref hawser.VersionRef) error {
	h, err := openHistory(env, a, ref.Agent)
	if err != nil {
		return err
	}
	wanted := func(*snapshot.Version) bool { return true }
	if !c.Bool(flagAll) {
		v, state, err := archiveview.Rebuild(c.Context, h, ref.Number, "")
		if err != nil {
			return err
		}
		if c.String(cmdutil.FlagFile) != "" {
			return extractFile(env, c, v, state)
		}
		wanted = func(other *snapshot.Version) bool { return other.Number == v.Number }
	}
	files, err := extractDir(c, ref.Agent, h, wanted)
	if len(files) == 0 && err != nil {
		return err
	}
	return errors.Join(printExtracted(env, c, files), err)
}

// openHistory opens an agent's history. If the history is damaged, it prints a warning and returns
// the readable part.
func openHistory(env *cmdutil.Env, a *snapshot.Archive, id hawser.AgentID) (*snapshot.History, error) {
	return archiveview.Of(a).ReadableHistory(id, func(text string) { cmdutil.Notef(env.Stderr, "hawser: %s\n", cmdutil.EscapeLines(text)) })
}

func extractFile(env *cmdutil.Env, c *cli.Context, v *snapshot.Version, state []byte) error {
	path := c.String(cmdutil.FlagFile)
	if path == "-" {
		_, err := env.Stdout.Write(state)
		return err
	}
	f, err := cmdutil.CreatePartialFile(path, c.Bool(cmdutil.FlagForce))
	if err != nil {
		return err
	}
	if _, err := f.Write(state); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", path, err), f.Discard())
	}
	if err := f.Commit(); err != nil {
		return err
	}
	return printExtracted(env, c, []extractedView{{path, v.Number, v.Size, v.SHA256.String()}})
}

// extractDir writes the wanted versions into --dir. It continues after a version that cannot be
// rebuilt.
func extractDir(c *cli.Context, id hawser.AgentID, h *snapshot.History, wanted func(*snapshot.Version) bool) ([]extractedView, error) {
	dir := c.String(cmdutil.FlagDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }()
	var files []extractedView
	var failed error
	bad := 0
	for v, err := range h.Versions() {
		if err != nil {
			return files, err
		}
		if !wanted(v) {
			continue
		}
		if err := c.Err(); err != nil {
			return files, err
		}
		state, err := h.Materialise(v)
		if err != nil {
			bad++
			failed = err
			continue
		}
		name := fileName(hawser.VersionRef{Agent: id, Number: v.Number})
		if err := writeInto(root, name, state, c.Bool(cmdutil.FlagForce)); err != nil {
			return files, fmt.Errorf("write %s: %w", filepath.Join(dir, name), err)
		}
		files = append(files, extractedView{filepath.Join(dir, name), v.Number, v.Size, v.SHA256.String()})
	}
	if bad > 0 {
		return files, fmt.Errorf("%s cannot be rebuilt; last error: %w", cmdutil.Plural(uint64(bad), "version"), failed)
	}
	return files, atomicfile.SyncDir(dir)
}

// writeInto atomically writes a file in root.
func writeInto(root *os.Root, name string, data []byte, replace bool) (err error) {
	if _, err := root.Lstat(name); err == nil && !replace {
		return cmdutil.WithHint(os.ErrExist, "use --%s to replace the file", cmdutil.FlagForce)
	}
	tmp := name + ".partial"
	if err := root.Remove(tmp); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	f, err := root.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = root.Rename(tmp, name)
	}
	if err != nil {
		return errors.Join(err, root.Remove(tmp))
	}
	return nil
}

func printExtracted(env *cmdutil.Env, c *cli.Context, files []extractedView) error {
	t := cmdutil.NewTable("FILE", "VERSION", "SIZE", "SHA256")
	for _, f := range files {
		t.Add(f.File, cmdutil.FormatUint(f.Version), strconv.FormatInt(f.Size, 10), f.SHA256[:12])
	}
	return env.ResultTable(c, append([]extractedView{}, files...), t)
}

// maxStem is the max length of the encoded agent name in a file name. It keeps file names within
// the limits of file systems.
const maxStem = 160

// fileName returns the file name for a version: the encoded agent name, "@" and the number.
// Letters, digits, - and _ are kept, and all other bytes are percent-encoded. A long name is
// truncated and gets a hash. The result has no dot or separator and always contains an @, so no
// archive can produce a name that escapes the directory, is hidden, or refers to a device.
func fileName(ref hawser.VersionRef) string {
	var stem strings.Builder
	for i := range len(ref.Agent.Name) {
		c := ref.Agent.Name[i]
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '-' && i > 0, c == '_':
			stem.WriteByte(c)
		default:
			fmt.Fprintf(&stem, "%%%02X", c)
		}
	}
	name := stem.String()
	if len(name) > maxStem {
		sum := sha256.Sum256([]byte(ref.Agent.Name))
		name = name[:maxStem] + "~" + hex.EncodeToString(sum[:8])
	}
	return fmt.Sprintf("%s@%d", name, ref.Number)
}
