// Command campaign runs a long test by its name. Run it in the repository's root.
//
//	go run ./integration/campaign                       # list the campaigns
//	go run ./integration/campaign chaos help            # list a campaign's keys
//	go run ./integration/campaign chaos minutes=5 seed=17
//
// A campaign is one or more `go test` commands, each of which is printed before it runs. table.go has them all.
package main

import (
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
	if len(args) == 0 {
		list(out)
		return nil
	}
	c, err := find(args[0])
	if err != nil {
		return err
	}
	if slices.Equal(args[1:], []string{"help"}) {
		fmt.Fprintf(out, "%s: %s\nkeys, with the campaign's defaults: %s\n", c.name, c.about, c.usage())
		return nil
	}
	commands, err := c.commands(args[1:])
	if err != nil {
		return err
	}
	// Ctrl-C reaches the test too. This process outlives it, so that the prompt returns after the test's cleanup.
	signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	for _, words := range commands {
		fmt.Fprintln(out, "go", shellLine(words))
		cmd := exec.Command("go", words...)
		cmd.Stdout = out
		cmd.Stderr = os.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("%s failed: %w", c.name, err)
		}
	}
	return nil
}

func list(out io.Writer) {
	fmt.Fprint(out, "usage: just campaign NAME [key=value...]; `just campaign NAME help` lists the keys\n\n")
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
