// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// Help text is wrapped at helpWidth columns. The left column of a list is helpLeft wide, and a
// longer entry gets its own line.
const (
	helpWidth = 80
	helpLeft  = 26
)

// addHelp sets the help templates of the program and of the command that words select. A command's
// help shows its usage, its description and its flags.
func addHelp(app *cli.App, words []string) {
	app.CustomAppHelpTemplate = escapeTemplate(fmt.Sprintf("%s - %s\n\nUSAGE:\n   %s\n%s\nRun \"hawser help COMMAND\" for details.\n\n%s\n",
		app.Name, app.Usage, app.UsageText, groupedCommands(app), app.Description))
	commands := app.Commands
	for _, word := range words {
		i := slices.IndexFunc(commands, func(c *cli.Command) bool { return c.HasName(word) })
		commands[i].CustomHelpTemplate = escapeTemplate(helpText(commands[i]))
		commands = commands[i].Subcommands
	}
}

func helpText(c *cli.Command) string {
	text := wrapParagraphs(c.HelpName+" - "+c.Usage) + "\nUSAGE:\n   "
	if len(c.Subcommands) > 0 {
		text += c.UsageText + "\n" + commandList("COMMANDS", c.Subcommands)
		if c.Description != "" {
			text += "\n" + wrapParagraphs(c.Description)
		}
		return text
	}
	text += strings.TrimSpace(c.HelpName+" [flags] "+c.ArgsUsage) + "\n"
	if len(c.Aliases) > 0 {
		text += fmt.Sprintf("   %s%s is an alias\n", strings.TrimSuffix(c.HelpName, c.Name), strings.Join(c.Aliases, ", "))
	}
	if c.Description != "" {
		text += "\n" + wrapParagraphs(c.Description)
	}
	return text + flagLists(c.Flags)
}

// escapeTemplate returns a template that prints text literally.
func escapeTemplate(text string) string { return strings.ReplaceAll(text, "{{", `{{"{{"}}`) }

// helpGroups arranges the top-level commands in the program's help.
var helpGroups = []struct {
	title    string
	commands []string
}{
	{"MAIN COMMANDS", []string{"cluster", "state", "txn", "snapshot"}},
	{"RUNNING NODES", []string{"server", "dev", "demo"}},
	{"AGENTS AND THEIR WORK", []string{"agent", "message", "effect", "cut", "queue", "stream", "lock", "watch", "namespace"}},
	{"OPERATIONS", []string{"doctor", "console", "backup", "recover", "retention", "limits", "drill", "bench"}},
	{"SECURITY", []string{"token", "access", "audit", "cert", "secret"}},
	{"THIS PROGRAM", []string{"context", "version", "completion"}},
}

func groupedCommands(app *cli.App) string {
	var text strings.Builder
	for _, group := range helpGroups {
		text.WriteString(commandList(group.title, jsonview.All(group.commands, app.Command)))
	}
	return text.String()
}

func commandList(title string, commands []*cli.Command) string {
	var list strings.Builder
	for _, c := range commands {
		list.WriteString(helpEntry(strings.Join(c.Names(), ", "), c.Usage, 12))
	}
	return "\n" + title + ":\n" + list.String()
}

// flagLists formats the visible flags, with the global flags last.
func flagLists(flags []cli.Flag) string {
	var own, global string
	flags = slices.SortedFunc(slices.Values(flags), func(a, b cli.Flag) int { return strings.Compare(a.Names()[0], b.Names()[0]) })
	for _, f := range flags {
		about, ok := f.(cli.DocGenerationFlag)
		if visible, can := f.(cli.VisibleFlag); !ok || can && !visible.IsVisible() {
			continue
		}
		usage := about.GetUsage()
		if text := about.GetDefaultText(); text != "" && !cmdutil.IsBoolFlag(f) {
			usage += " (default: " + text + ")"
		}
		value := ""
		if parts := strings.SplitN(usage, "`", 3); len(parts) == 3 { // backquotes mark the name of the value
			value, usage = " "+parts[1], strings.Join(parts, "")
		}
		var names []string
		for _, name := range f.Names() {
			names = append(names, "-"+strings.Repeat("-", min(len(name)-1, 1))+name+value)
		}
		text := helpEntry(strings.Join(names, ", "), usage, helpLeft)
		if category, ok := f.(cli.CategorizableFlag); ok && category.GetCategory() == cmdutil.GlobalCategory {
			global += text
		} else {
			own += text
		}
	}
	if own != "" {
		own = "\nFLAGS:\n" + own
	}
	return own + "\n" + cmdutil.GlobalCategory + ":\n" + global
}

// helpEntry formats one entry of a two-column list, and wraps the right column.
func helpEntry(left, right string, width int) string {
	left, indent := "   "+left, 3+width+2
	if utf8.RuneCountInString(left)+2 > indent {
		return left + "\n" + wrap(strings.Repeat(" ", indent), right, indent)
	}
	return wrap(fmt.Sprintf("%-*s", indent, left), right, indent)
}

// wrapParagraphs wraps the paragraphs of text. Lines that begin with a space are left unchanged.
func wrapParagraphs(text string) string {
	var wrapped, paragraph string
	for line := range strings.Lines(text + "\n") {
		if isText := line != "\n" && line[0] != ' '; isText {
			paragraph += line
			continue
		}
		if paragraph != "" {
			wrapped, paragraph = wrapped+wrap("", paragraph, 0), ""
		}
		wrapped += line
	}
	if paragraph != "" {
		wrapped += wrap("", paragraph, 0)
	}
	return wrapped
}

// wrap appends words to begin, and wraps them onto lines with the given indent.
func wrap(begin, words string, indent int) string {
	text, column := begin, utf8.RuneCountInString(begin)
	for i, word := range strings.Fields(words) {
		length := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case column+1+length > helpWidth:
			text, column = text+"\n"+strings.Repeat(" ", indent), indent
		default:
			text, column = text+" ", column+1
		}
		text, column = text+word, column+length
	}
	return text + "\n"
}
