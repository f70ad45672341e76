package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// computed stands for a part of a message that is known only when it is printed.
const computed = "1"

var (
	// suggested matches a command in quotes, or on an indented line of an example.
	suggested = regexp.MustCompile("(?m)`troupectl ([a-z-][^`]+)`" +
		`|"troupectl ([a-z-][^"]+)"|(?:^  |\| )troupectl ([^|\n]+)`)
	afterCommand = regexp.MustCompile(`(  | [<>#]).*`)
	shellWord    = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\S)+`)
	formatVerb   = regexp.MustCompile(`%(\[\d\])?[sdvx]`)
	requiredFlag = regexp.MustCompile(` --([a-z-]+) [A-Z-]+$`)
)

// With -v this lists the commands that the messages and examples of both programs quote. Words in capitals are for the
// reader to fill in. The commands that doctor, revert and `data verify` assemble are run by the process tests.
func TestSuggestedCommandsAreComplete(t *testing.T) {
	count := 0
	eachMessage(t, func(place, message string) {
		message = strings.ReplaceAll(message, "\\\n    ", "")
		for _, match := range suggested.FindAllStringSubmatch(message, -1) {
			command := afterCommand.ReplaceAllString(strings.Join(match[1:], ""), "")
			t.Logf("%s: troupectl %s", place, command)
			if err := parseSuggestion(command); err != nil {
				t.Errorf("%s: %q is refused: %v", place, command, err)
			}
			count++
		}
	})
	if count < 80 {
		t.Errorf("only %d commands were found", count)
	}
}

func parseSuggestion(command string) error {
	command = strings.Replace(command, "backup list %s", "backup list --url %s", 1) // that verb stands for flags
	root, _ := newRoot()
	cmd, rest, err := root.Find(shellWord.FindAllString(formatVerb.ReplaceAllString(command, computed), -1))
	if err != nil {
		return err
	}
	cmd.InitDefaultHelpFlag()
	if err := cmd.ParseFlags(rest); err != nil || cmd.Flags().Changed("help") {
		return err
	}
	if cmd.Hidden || cmd.HasAvailableSubCommands() {
		return fmt.Errorf("%q does nothing", cmd.CommandPath())
	}
	if required := requiredFlag.FindStringSubmatch(cmd.Use); required != nil && !cmd.Flags().Changed(required[1]) {
		return fmt.Errorf("it needs --%s", required[1])
	}
	return cmd.ValidateArgs(cmd.Flags().Args())
}

// eachMessage visits the strings of the source, except for the descriptions in the help, which only name commands.
func eachMessage(t *testing.T, visit func(place, message string)) {
	files := token.NewFileSet()
	inspect := func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.KeyValueExpr:
			return fmt.Sprint(n.Key) != "Long"
		case ast.Expr:
			if text := textOf(n); strings.Contains(text, "troupectl") {
				visit(files.Position(n.Pos()).String(), text)
				return false
			}
		}
		return true
	}
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if path == "../../integration" {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err == nil {
			ast.Inspect(file, inspect)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func textOf(expression ast.Expr) string {
	switch e := expression.(type) {
	case *ast.BinaryExpr:
		return textOf(e.X) + textOf(e.Y)
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil {
			return text
		}
	}
	return computed
}
