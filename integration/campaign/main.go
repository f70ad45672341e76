// Command campaign runs a long test by its name. Run it in the repository's root.
//
//	go run ./integration/campaign                       # list the campaigns
//	go run ./integration/campaign storm help            # list a campaign's keys
//	go run ./integration/campaign storm minutes=5 seed=17
//	go run ./integration/campaign search minutes=60     # run pieces of all randomized tests, on new seeds
//
// A campaign is one or more `go test` commands, each of which is printed before it runs. table.go has them all.
package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "campaign:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) error {
	if len(args) == 0 || slices.Equal(args, []string{"help"}) {
		list(out)
		return nil
	}
	if args[0] == "search" {
		return searchCommand(args[1:], out)
	}
	c, err := find(args[0])
	if err != nil {
		return err
	}
	if slices.Equal(args[1:], []string{"help"}) {
		fmt.Fprintf(out, "%s: %s\nkeys, with the campaign's defaults: %s\n", c.name, c.about, c.usage())
		for _, t := range c.tests {
			fmt.Fprintf(out, "explained by: git grep -hE 'flag\\.[A-Z]' %s\n", t.dir)
		}
		return nil
	}
	commands, err := c.commands(args[1:])
	if err != nil {
		return err
	}
	// Ctrl-C reaches the test too. This process outlives it, so that the prompt returns after the test's cleanup.
	signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	output := &testOutput{to: out}
	for _, words := range commands {
		fmt.Fprintln(out, "go", shellLine(words))
		cmd := exec.Command("go", words...)
		cmd.Stdout = output
		cmd.Stderr = os.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("%s failed: %w", c.name, err)
		}
	}
	if !output.began {
		return fmt.Errorf("%s has run no test; check the value of %s", c.name, runKey)
	}
	return nil
}

// testOutput passes on what `go test -v` prints, and notes whether a test has begun. go succeeds if none matches.
type testOutput struct {
	to io.Writer
	// before is what was printed until then.
	before []byte
	began  bool
}

func (o *testOutput) Write(p []byte) (int, error) {
	if !o.began {
		o.before = append(o.before, p...)
		o.began = bytes.Contains(o.before, []byte("=== RUN "))
	}
	return o.to.Write(p)
}

func list(out io.Writer) {
	fmt.Fprint(out, "usage: just campaign NAME [key=value...]; `just campaign NAME help` lists the keys\n")
	fmt.Fprint(out, "`just search` runs pieces of most of them, on new seeds\n\n")
	for _, c := range campaigns {
		fmt.Fprintf(out, "%-20s %s\n", c.name, c.about)
	}
}

func find(name string) (campaign, error) {
	var names []string
	for _, c := range campaigns {
		if c.name == name {
			return c, nil
		}
		names = append(names, c.name)
	}
	return campaign{}, fmt.Errorf("there is no campaign %q; choose from %s", name, strings.Join(names, ", "))
}

// shellLine joins words so that a shell reads them back.
func shellLine(words []string) string {
	var quoted []string
	for _, word := range words {
		if strings.ContainsAny(word, " \t\n|&;<>()$`\\\"'*?[]{}#~!") {
			word = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
		quoted = append(quoted, word)
	}
	return strings.Join(quoted, " ")
}
