// Command commentsonly lists the files in which two commits differ only in comments. .ci/release repeats no test for
// such a change. It knows Go files and the files in .ci. Run it in the repository's root.
//
//	go run ./integration/release/checks/internal/commentsonly EARLIER LATER
package main

import (
	"errors"
	"fmt"
	"go/scanner"
	"go/token"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

var (
	// directive matches the comments that Go's tools obey, such as go:build and go:embed.
	directive = regexp.MustCompile(`^/[/*]([a-z0-9]+:[a-z0-9]|line |export | *\+build )`)
	// runsComments matches a file in which any comment may be C code, or the expected output of an example.
	runsComments = regexp.MustCompile(`(?m)^(import |\t)"C"|^func Example`)
	// scriptComment matches an empty line, or a comment on a line of its own. Only a shell could tell what a later #
	// means.
	scriptComment = regexp.MustCompile(`^\s*(#( .*)?)?$`)
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "commentsonly:", err)
		os.Exit(1)
	}
}

func run(commits []string) error {
	if len(commits) != 2 {
		return errors.New("usage: commentsonly EARLIER LATER")
	}
	changes, err := git("diff-tree", "-r", "--diff-filter=M", commits[0], commits[1],
		"--", "*.go", ".ci", ":!*/testdata/*")
	if err != nil {
		return err
	}
	for line := range strings.Lines(changes) {
		var oldMode, newMode, oldBlob, newBlob string
		if _, err := fmt.Sscanf(line, ":%s %s %s %s", &oldMode, &newMode, &oldBlob, &newBlob); err != nil {
			return fmt.Errorf("git has printed %q: %w", line, err)
		}
		before, err := git("cat-file", "blob", oldBlob)
		if err != nil {
			return err
		}
		after, err := git("cat-file", "blob", newBlob)
		if err != nil {
			return err
		}
		_, file, _ := strings.Cut(strings.TrimSpace(line), "\t")
		if oldMode == newMode && slices.Equal(code(file, before), code(file, after)) {
			fmt.Println(file)
		}
	}
	return nil
}

func git(args ...string) (string, error) {
	command := exec.Command("git", args...)
	command.Stderr = os.Stderr
	out, err := command.Output()
	return string(out), err
}

// code returns the pieces of a file that can change what it does.
func code(file, text string) []string {
	if !strings.HasSuffix(file, ".go") {
		return scriptLines(text)
	}
	if runsComments.MatchString(text) {
		return []string{text}
	}
	return goTokens(text)
}

func scriptLines(text string) (lines []string) {
	continued := false // a comment after a backslash ends the command
	for line := range strings.SplitSeq(text, "\n") {
		if continued || !scriptComment.MatchString(line) {
			lines = append(lines, line)
		}
		continued = strings.HasSuffix(line, `\`)
	}
	return lines
}

func goTokens(text string) (tokens []string) {
	var s scanner.Scanner
	keepError := func(_ token.Position, message string) { tokens = append(tokens, message) }
	s.Init(token.NewFileSet().AddFile("", -1, len(text)), []byte(text), keepError, scanner.ScanComments)
	for {
		_, kind, literal := s.Scan()
		if kind == token.EOF {
			return tokens
		}
		if kind != token.COMMENT || directive.MatchString(literal) {
			tokens = append(tokens, kind.String()+literal)
		}
	}
}
