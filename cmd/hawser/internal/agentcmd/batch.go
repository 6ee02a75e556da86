// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sync/errgroup"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/rewind"
)

// batchConcurrency is the number of agents that a command with --prefix changes concurrently.
const batchConcurrency = 32

// prefixFlags returns the flags of a command that takes either an agent or --prefix. condition
// begins the usage of --dry-run and --yes.
func prefixFlags(condition, force string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: cmdutil.FlagPrefix, Usage: "instead of AGENT, select all agents whose names start with the whole segments of `PREFIX`"},
		&cli.BoolFlag{Name: cmdutil.FlagDryRun, Usage: condition + "list the selected agents without changing them"},
		&cli.BoolFlag{Name: cmdutil.FlagYes, Usage: condition + "skip the confirmation prompt"},
		&cli.BoolFlag{Name: cmdutil.FlagForce, Usage: force},
	}
}

// checkPrefixFlags validates the flags from prefixFlags. batchFlags names the flags that need
// --prefix, and singleAgentFlags names the flags that cannot be combined with it.
func checkPrefixFlags(c *cli.Context, batchFlags []string, singleAgentFlags ...string) error {
	other, needs := batchFlags, "--"+cmdutil.FlagPrefix
	switch {
	case !isBatch(c) && c.NArg() == 0:
		return cmdutil.UsageErrorf("AGENT is missing")
	case !isBatch(c):
	case c.NArg() > 0 && c.IsSet(cmdutil.FlagTag):
		return cmdutil.UsageErrorf("AGENT and --%s are mutually exclusive", cmdutil.FlagTag)
	case c.NArg() > 0:
		return cmdutil.UsageErrorf("AGENT and --%s are mutually exclusive", cmdutil.FlagPrefix)
	case c.IsSet(cmdutil.FlagPrefix) && c.String(cmdutil.FlagPrefix) == "":
		return cmdutil.UsageErrorf("--%s is empty, which would select every agent of the namespace", cmdutil.FlagPrefix)
	default:
		other, needs = singleAgentFlags, "AGENT"
	}
	for _, flag := range other {
		if c.IsSet(flag) {
			return cmdutil.UsageErrorf("--%s needs %s", flag, needs)
		}
	}
	return nil
}

// isBatch reports whether the flags select several agents.
func isBatch(c *cli.Context) bool {
	return c.IsSet(cmdutil.FlagPrefix) || c.IsSet(cmdutil.FlagTag) || c.Bool(flagOrphans)
}

// batch is a change to all agents that --prefix and --tag select.
type batch struct {
	// verb is the name of the change, such as "delete", and done is its past tense. The
	// confirmation prompt ends with the text in warning.
	verb, done, warning string
	items               []batchItem
	change              func(context.Context, batchItem) error
	// prepare is called between the confirmation and the first change. It may be nil.
	prepare func() error
	// left describes what the change does not reach. Each of reviews completes it after the change.
	left    leftovers
	reviews []func(*batch) error
	// mayCoverSender reports whether an earlier run of the same erasure may have purged a sender. It may be nil.
	mayCoverSender func(hawser.Unstarted) bool
	// selects reports whether an agent has the prefix and the tags of an erasure. It may be nil.
	selects func(hawser.Unstarted) bool
	// isErasure makes the batch fail if left shows that a conversation may remain.
	isErasure bool
	// order divides an undelete into stages. It is nil for other commands.
	order rewind.Order
	// report describes the work that an undelete starts.
	report rewind.Report
}

// names returns the names of the items that are not skipped.
func (b batch) names() (names []string) {
	for _, item := range b.filter(false) {
		names = append(names, item.Agent)
	}
	return names
}

// batchItem is one agent of a batch, and also its JSON form.
type batchItem struct {
	Agent      string `json:"agent"`
	Versions   uint64 `json:"versions"`
	StoredSize int64  `json:"stored_size"`
	DeletedAt  string `json:"deleted_at,omitempty"`
	Changed    bool   `json:"changed"`
	// LeftOut is the reason why the agent is skipped.
	LeftOut string `json:"left_out,omitempty"`
	head    uint64
	// deletedAt is DeletedAt at full precision.
	deletedAt time.Time
	// isDenied is true if the caller lacks the role to change the agent.
	isDenied bool
}

func liveItem(a hawser.Agent) batchItem {
	return batchItem{Agent: a.ID.Name, Versions: a.Versions, StoredSize: a.StoredSize, head: a.Version.Number}
}

func deletedItem(d hawser.DeletedAgent) batchItem {
	return batchItem{Agent: d.ID.Name, Versions: d.Versions, StoredSize: d.StoredSize, DeletedAt: cmdutil.FormatTime(d.DeletedAt.Truncate(time.Second)), deletedAt: d.DeletedAt}
}

// skipError is the reason why one agent of a batch is skipped.
type skipError string

func (e skipError) Error() string { return string(e) }

// isPerAgentError reports whether err affects only one agent, so that the batch can continue.
func isPerAgentError(err error) bool {
	_, isLeftOut := errors.AsType[skipError](err)
	return isLeftOut || slices.Contains(
		[]hawser.Code{hawser.CodeTxnLocked, hawser.CodeRefused, hawser.CodeNotFound, hawser.CodePermissionDenied}, hawser.CodeOf(err))
}

// executeBatch asks for confirmation, applies the change and prints the outcome. It returns the
// number of changed agents.
func executeBatch(env *cmdutil.Env, c *cli.Context, call cmdutil.Caller, b batch) (changed int, err error) {
	env.PrintReport(b.report)
	if !c.Bool(cmdutil.FlagDryRun) {
		if err := confirmBatch(env, c, b); err != nil {
			return 0, err
		}
		if b.prepare != nil {
			if err := b.prepare(); err != nil {
				return 0, err
			}
		}
		changed, err = runBatch(env, call, b)
	}
	if unknown, ok := errors.AsType[*hawser.UnknownOutcomeError](err); ok { // replace this error, because its text suggests --request-id, which cannot be used with --prefix
		err = &hawser.Error{Code: hawser.CodeOutcomeUnknown, Op: b.verb, Key: unknown.RequestID.Agent.String(), Err: unknown.Err}
	}
	if err != nil {
		err = fmt.Errorf("stopped after %s; repeat the command to %s the rest: %w", cmdutil.Plural(changed, "agent"), b.verb, err)
	}
	for i := 0; err == nil && i < len(b.reviews); i++ {
		if err = b.reviews[i](&b); err != nil {
			err = fmt.Errorf("check for remaining agents: %w", err)
		}
	}
	b.left.print(env)
	if err = errors.Join(err, printBatch(env, c, b, changed)); err != nil {
		return changed, err
	}
	if left := b.filter(true); len(left) > 0 && !c.Bool(cmdutil.FlagDryRun) {
		code := hawser.CodeConflict
		if slices.ContainsFunc(left, func(item batchItem) bool { return item.isDenied }) {
			code = hawser.CodePermissionDenied // report the missing permission, because repeating the command would not help
		}
		return changed, &hawser.Error{Code: code, Op: b.verb, Key: prefixKey(c), Msg: "skipped " + cmdutil.Plural(len(left), "agent")}
	}
	switch {
	case !b.isErasure:
		return changed, nil
	case c.Bool(cmdutil.FlagDryRun):
		return changed, b.left.unselected(prefixKey(c))
	}
	return changed, b.left.incomplete(prefixKey(c))
}

func prefixKey(c *cli.Context) string {
	return c.String(cmdutil.FlagNamespace) + "/" + c.String(cmdutil.FlagPrefix)
}

// selection describes which agents the flags select.
func selection(c *cli.Context) string {
	text := "below " + cmdutil.Escape(prefixKey(c))
	if c.Bool(flagOrphans) {
		text = "of orphaned threads " + text
	}
	if c.IsSet(cmdutil.FlagTag) {
		text = "tagged " + cmdutil.FormatTags(c.StringSlice(cmdutil.FlagTag)) + " " + text
	}
	return text
}

// filter returns the skipped items if skipped is true, and the other items otherwise.
func (b batch) filter(skipped bool) []batchItem {
	return slices.DeleteFunc(slices.Clone(b.items), func(item batchItem) bool { return (item.LeftOut != "") != skipped })
}

// summary describes the agents that the change affects.
func (b batch) summary(c *cli.Context) string {
	var sum batchItem
	var deleted []string
	chosen := b.filter(false)
	for _, item := range chosen {
		sum.Versions, sum.StoredSize = sum.Versions+item.Versions, sum.StoredSize+item.StoredSize
		if item.DeletedAt != "" {
			deleted = append(deleted, item.DeletedAt)
		}
	}
	text := fmt.Sprintf("%s %s, with %s (%s)", cmdutil.Plural(len(chosen), "agent"), selection(c), cmdutil.Plural(sum.Versions, "version"), cmdutil.FormatBytes(sum.StoredSize))
	if len(deleted) > 0 {
		text += fmt.Sprintf("; %d deleted from %s to %s", len(deleted), slices.Min(deleted), slices.Max(deleted))
	}
	if n := len(b.items) - len(chosen); n > 0 {
		text += fmt.Sprintf("; %d more skipped", n)
	}
	return text
}

// confirmBatch lists the first agents of the batch and asks for confirmation.
func confirmBatch(env *cmdutil.Env, c *cli.Context, b batch) error {
	chosen := b.filter(false)
	if c.Bool(cmdutil.FlagYes) || len(chosen) == 0 {
		return nil
	}
	for _, item := range chosen[:min(len(chosen), cmdutil.MaxNamesShown)] {
		cmdutil.Notef(env.Stderr, "   %s\n", cmdutil.Escape(item.Agent))
	}
	if len(chosen) > cmdutil.MaxNamesShown {
		cmdutil.Notef(env.Stderr, "   and %d more (--%s lists all)\n", len(chosen)-cmdutil.MaxNamesShown, cmdutil.FlagDryRun)
	}
	if rest := b.left.RestOfThreads; len(rest) > 0 {
		b.warning = fmt.Sprintf("It leaves %s of the same threads. %s", cmdutil.Plural(len(rest), "agent"), b.warning)
	}
	return env.Confirm(fmt.Sprintf("This will %s %s.\n%s", b.verb, b.summary(c), b.warning))
}

// runBatch applies the change to each item, and stores the outcome in the item. It stops at an error
// that is not specific to one agent.
func runBatch(env *cmdutil.Env, call cmdutil.Caller, b batch) (changed int, err error) {
	bar := env.NewProgressBar(b.done)
	defer bar.Clear()
	var mu sync.Mutex // guards changed and bar
	apply := func(item *batchItem) error {
		err := call(func(ctx context.Context) error { return b.change(ctx, *item) })
		if isPerAgentError(err) {
			item.LeftOut, item.isDenied = err.Error(), hawser.CodeOf(err) == hawser.CodePermissionDenied
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		if item.Changed = err == nil; item.Changed {
			changed++
		}
		bar.Show(int64(changed), int64(len(b.items)), cmdutil.Plural(changed, "agent"))
		return err
	}
	for _, stage := range b.stages() {
		group, failed := errgroup.WithContext(context.Background())
		group.SetLimit(batchConcurrency)
		for i := 0; i < len(stage) && failed.Err() == nil; i++ {
			group.Go(func() error { return apply(stage[i]) })
		}
		if err := group.Wait(); err != nil {
			return changed, err
		}
	}
	return changed, nil
}

// stages groups the items that are not skipped. Each group must be complete before the next begins.
func (b batch) stages() (stages [][]*batchItem) {
	var items []*batchItem
	for i, item := range b.items {
		if item.LeftOut == "" {
			items = append(items, &b.items[i])
		}
	}
	if b.order == nil {
		return [][]*batchItem{items}
	}
	compare := func(x, y *batchItem) int { return b.order.CompareStages(x.Agent, y.Agent) }
	slices.SortStableFunc(items, compare)
	start := 0
	for i, item := range items {
		if compare(items[start], item) != 0 {
			stages = append(stages, items[start:i])
			start = i
		}
	}
	return append(stages, items[start:])
}

func printBatch(env *cmdutil.Env, c *cli.Context, b batch, changed int) error {
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(struct {
			Namespace string        `json:"namespace"`
			Prefix    string        `json:"prefix"`
			Tags      []string      `json:"tags,omitempty"`
			DryRun    bool          `json:"dry_run"`
			Agents    []batchItem   `json:"agents"`
			Report    rewind.Report `json:"report,omitzero"`
			leftovers
		}{c.String(cmdutil.FlagNamespace), c.String(cmdutil.FlagPrefix), c.StringSlice(cmdutil.FlagTag), c.Bool(cmdutil.FlagDryRun), append([]batchItem{}, b.items...), b.report, b.left})
	}
	if c.Bool(cmdutil.FlagDryRun) {
		t := cmdutil.NewTable("AGENT", "VERSIONS", "STORED", "DELETED", "LEFT OUT")
		for _, item := range b.items {
			t.Add(item.Agent, cmdutil.FormatUint(item.Versions), cmdutil.FormatBytes(item.StoredSize), item.DeletedAt, item.LeftOut)
		}
		defer cmdutil.Notef(env.Stderr, "hawser: dry run: the command would %s %s\n", b.verb, b.summary(c))
		return t.Write(env.Stdout)
	}
	left := b.filter(true)
	for _, item := range left[:min(len(left), cmdutil.MaxNamesShown)] {
		cmdutil.Notef(env.Stderr, "hawser: skipped %s: %s\n", cmdutil.Escape(item.Agent), cmdutil.Escape(item.LeftOut))
	}
	if len(left) > cmdutil.MaxNamesShown {
		cmdutil.Notef(env.Stderr, "hawser: skipped %d more (-o json lists all)\n", len(left)-cmdutil.MaxNamesShown)
	}
	return env.Printf("%s %s %s\n", b.done, cmdutil.Plural(changed, "agent"), selection(c))
}
