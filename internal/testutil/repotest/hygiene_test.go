// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package repotest

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: every handwritten source file has a copyright and licence header.
func TestHygiene_LicenceHeaders(t *testing.T) {
	t.Chdir(root)
	const owner, licence = "Copyright 2026 The Hawser Authors\n", "SPDX-License-Identifier: Apache-2.0\n"
	for _, file := range tree(t, ".go", ".proto") {
		text := read(t, file)
		if !isGenerated(text) && !strings.HasPrefix(text, "// "+owner+"// "+licence+"\n") {
			t.Errorf("%s does not begin with the licence header and a blank line", file)
		}
	}
	for _, file := range []string{"Makefile", ".ci/run", "scripts/fuzz.sh"} {
		if text := read(t, file); !strings.Contains(text, "# "+owner+"# "+licence) {
			t.Errorf("%s has no licence header", file)
		}
	}
}

// Claim: every package for pip and npm has a copy of the licence. These tools pack no file from
// outside the package's folder.
func TestHygiene_PackagesHaveTheLicence(t *testing.T) {
	t.Chdir(root)
	manifests, err := filepath.Glob("sdk/*/package.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, manifest := range append(manifests, "sdk/python/pyproject.toml") {
		if file := filepath.Join(filepath.Dir(manifest), "LICENSE"); read(t, file) != read(t, "LICENSE") {
			t.Errorf("%s is no copy of LICENSE", file)
		}
	}
}

// Claim: a plain "go test" uses the same seed as CI.
func TestHygiene_DefaultSeed(t *testing.T) {
	t.Chdir(root)
	if committed := strings.TrimSpace(read(t, ".ci/seed")); committed != fmt.Sprint(testutil.DefaultSeed) {
		t.Errorf(".ci/seed contains %q, but testutil.DefaultSeed is %d", committed, testutil.DefaultSeed)
	}
}

// Claim: every package has exactly one package comment.
func TestHygiene_PackageDocs(t *testing.T) {
	t.Chdir(root)
	docs := map[string][]string{} // folder -> files with a package comment
	for _, file := range tree(t, ".go") {
		text := read(t, file)
		if strings.HasSuffix(file, "_test.go") || isGenerated(text) {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, text, parser.PackageClauseOnly|parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		dir := filepath.Dir(file)
		docs[dir] = append(docs[dir], nil...)
		if parsed.Doc == nil {
			continue
		}
		docs[dir] = append(docs[dir], file)
		begin, text := "Package "+parsed.Name.Name+" ", parsed.Doc.Text()
		if parsed.Name.Name == "main" { // the comment of a program may begin with "Command NAME" or with the program's name alone
			begin = filepath.Base(dir) + " "
			text = strings.ToLower(text[:1]) + text[1:]
			text = strings.TrimPrefix(text, "command ")
		}
		if !strings.HasPrefix(text, begin) {
			t.Errorf("%s: the package comment does not begin with %q", file, begin)
		}
	}
	for dir, files := range docs {
		if len(files) != 1 {
			t.Errorf("%s: %d package comments, want one: %v", dir, len(files), files)
		}
	}
}

var (
	markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading      = regexp.MustCompile(`(?m)^#+ +(.+)$`)
	codeBlock    = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	notInAnchor  = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// Claim: every link between the repository's documents has an existing target.
func TestHygiene_MarkdownLinks(t *testing.T) {
	testutil.SkipUnderRace(t)
	t.Chdir(root)
	anchors := anchorCache{}
	for _, file := range tree(t, ".md") {
		for _, match := range markdownLink.FindAllStringSubmatch(codeBlock.ReplaceAllString(read(t, file), ""), -1) {
			if strings.Contains(match[1], "://") || strings.HasPrefix(match[1], "mailto:") {
				continue
			}
			if err := checkLink(anchors, file, match[1]); err != nil {
				t.Errorf("%s: link %s: %v", file, match[1], err)
			}
		}
	}
}

// Claim: checkLink detects a link to a missing file and a link to a missing heading.
func TestHygiene_LinkCheckerFindsFaults(t *testing.T) {
	t.Chdir(root)
	anchors := anchorCache{}
	for link, good := range map[string]bool{
		"docs/decisions/README.md": true, "Makefile": true, "CONTRIBUTING.md#commits": true,
		"no-such-file.md": false, "CONTRIBUTING.md#no-such-heading": false, "#no-such-heading": false,
	} {
		if err := checkLink(anchors, "README.md", link); (err == nil) != good {
			t.Errorf("checkLink(%q) = %v, want it to be good: %v", link, err, good)
		}
	}
}

func checkLink(anchors anchorCache, from, link string) error {
	path, anchor, _ := strings.Cut(link, "#")
	target := from
	if path != "" {
		target = filepath.Join(filepath.Dir(from), filepath.FromSlash(path))
	}
	if _, err := os.Stat(target); err != nil {
		return err
	}
	if anchor == "" {
		return nil
	}
	known, err := anchors.of(target)
	if err != nil {
		return err
	}
	if !slices.Contains(known, anchor) {
		return fmt.Errorf("%s has no heading for #%s", target, anchor)
	}
	return nil
}

// anchorCache maps a document to the anchors of its headings, so that it is parsed only once.
type anchorCache map[string][]string

func (c anchorCache) of(file string) ([]string, error) {
	if anchors, ok := c[file]; ok {
		return anchors, nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	for _, match := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(string(text), ""), -1) {
		words := notInAnchor.ReplaceAllString(strings.ToLower(match[1]), "")
		c[file] = append(c[file], strings.ReplaceAll(words, " ", "-"))
	}
	return c[file], nil
}

// Claim: decision records are numbered, titled, and listed in the index. Gaps in the numbering are
// allowed, because a number may be reserved for an unfinished record.
func TestHygiene_Decisions(t *testing.T) {
	t.Chdir(root)
	files, err := filepath.Glob("docs/decisions/[0-9]*.md")
	if err != nil || len(files) == 0 {
		t.Fatalf("no decision records: %v", err)
	}
	index := read(t, "docs/decisions/README.md")
	slices.Sort(files)
	taken := map[string]string{}
	for _, file := range files {
		name := filepath.Base(file)
		number, _, _ := strings.Cut(name, "-")
		if other := taken[number]; other != "" || len(number) != 4 {
			t.Errorf("%s needs a number of its own, of four digits: %s", file, other)
		}
		taken[number] = file
		if title := "# " + number + ": "; !strings.HasPrefix(read(t, file), title) {
			t.Errorf("%s does not begin with %q", file, title)
		}
		if !strings.Contains(index, "]("+name+")") {
			t.Errorf("%s is not linked from docs/decisions/README.md", file)
		}
	}
}

var (
	command    = regexp.MustCompile(`(?m)^(?:\$ )?(?:[A-Z_]+=\S+ )*(make|go run) +(\S+)`)
	fenced     = regexp.MustCompile("(?ms)^ *```(?:sh|console|bash)\n(.*?)^ *```")
	makeTarget = regexp.MustCompile(`(?m)^([a-z-]+):`)
)

// Claim: the make targets and go run paths in the documentation exist.
func TestHygiene_DocumentedCommands(t *testing.T) {
	t.Chdir(root)
	var targets []string
	for _, match := range makeTarget.FindAllStringSubmatch(read(t, "Makefile")+read(t, "tests/trials/Makefile"), -1) {
		targets = append(targets, match[1])
	}
	checked := 0
	for _, file := range tree(t, ".md") {
		for _, block := range fenced.FindAllStringSubmatch(read(t, file), -1) {
			for _, match := range command.FindAllStringSubmatch(block[1], -1) {
				checked++
				switch program, arg := match[1], match[2]; {
				case program == "make" && !slices.Contains(targets, arg):
					t.Errorf("%s: make has no target %q", file, arg)
				case program == "go run" && strings.HasPrefix(arg, "./") && arg != "./mine": // users create ./mine themselves when they follow the documentation
					if sources, _ := filepath.Glob(filepath.Join(arg, "*.go")); len(sources) == 0 {
						t.Errorf("%s: go run %s: no such package", file, arg)
					}
				}
			}
		}
	}
	if checked == 0 {
		t.Error("no command found in any document: the check checks nothing")
	}
}

// Claim: the manual explains every exit code with which a node can
// stop itself, in the same words as the node.
func TestHygiene_ExitCodesAreDocumented(t *testing.T) {
	t.Chdir(root)
	guide := read(t, "docs/errors.md")
	last := halt.Directory
	for ; !strings.HasPrefix(last.String(), "reason "); last++ {
		if row := fmt.Sprintf("| %d | %s | ", last.ExitCode(), last); !strings.Contains(guide, row) {
			t.Errorf("docs/errors.md has no row %q", row)
		}
	}
	if last <= halt.Removed {
		t.Errorf("only codes up to %d were checked", last-1)
	}
}

// tree returns the repository's files with one of the extensions, in order, excluding files that
// the project does not maintain.
func tree(t *testing.T, extensions ...string) []string {
	t.Helper()
	var files []string
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && isForeign(path) {
			return fs.SkipDir
		}
		if !entry.IsDir() && slices.Contains(extensions, filepath.Ext(path)) {
			files = append(files, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(files) == 0 {
		t.Fatalf("no %v files found", extensions)
	}
	return files
}

// isForeign reports whether a directory holds build output, dependencies or test data. The list must work
// in a copy without git, so it repeats the directories of the .gitignore files.
func isForeign(dir string) bool {
	names := []string{".git", ".next", ".swc", ".well-known", "__pycache__", "bin", "dist", "node_modules", "testdata"}
	return dir == "mine" || slices.Contains(names, filepath.Base(dir))
}

// Claim: the checks of the repository read no build output.
func TestHygiene_SkipsBuildOutput(t *testing.T) {
	t.Chdir(t.TempDir())
	page := &fstest.MapFile{}
	files := fstest.MapFS{"docs/page.md": page, "dist/site/page.md": page, "sdk/typescript/dist/page.md": page}
	if err := os.CopyFS(".", files); err != nil {
		t.Fatal(err)
	}
	if got, want := tree(t, ".md"), []string{filepath.Join("docs", "page.md")}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

var generatedMark = regexp.MustCompile(`(?m)^// Code generated .* DO NOT EDIT\.$`)

func isGenerated(text string) bool { return generatedMark.MatchString(text) }

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
