package main

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var writeReference = flag.Bool("reference.write", false, "rewrite the generated part of docs/configuration.md")

const (
	referencePath    = "../../docs/configuration.md"
	referenceCommand = "go test ./cmd/troupe -run TestReference -reference.write"
	referenceMarker  = "<!-- The rest is generated: " + referenceCommand + " -->\n"
)

func TestReference_MatchesTheFlags(t *testing.T) {
	page, err := os.ReadFile(referencePath)
	if err != nil {
		t.Fatal(err)
	}
	introduction, got, found := strings.Cut(string(page), referenceMarker)
	want := flagReference() + sectionReference()
	switch {
	case !found:
		t.Fatalf("%s lacks the line %s", referencePath, referenceMarker)
	case *writeReference:
		if err := os.WriteFile(referencePath, []byte(introduction+referenceMarker+want), 0o644); err != nil {
			t.Fatal(err)
		}
	case got != want:
		t.Fatalf("docs/configuration.md is stale; run: %s", referenceCommand)
	}
}

// tableCell escapes plain text for a Markdown table.
var tableCell = strings.NewReplacer("\n", "<br>", "|", `\|`, "*", `\*`, "<", "&lt;", " _", ` \_`).Replace

func codeSpan(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}

func flagReference() string {
	var b strings.Builder
	for _, g := range flagGroups {
		fs := flagsOf(g.declare)
		fmt.Fprintf(&b, "\n## %s\n\n| flag | default | meaning |\n|---|---|---|\n", g.title)
		fs.VisitAll(func(f *flag.Flag) {
			fmt.Fprintf(&b, "| `--%s` | %s | %s |\n", f.Name, codeSpan(f.DefValue), tableCell(f.Usage))
		})
	}
	b.WriteString("\n## Experimental flags\n\n| flag of etcd 3.5 or 3.6 | feature gate that it sets |\n|---|---|\n")
	for _, name := range sortedKeys(experimentalGates) {
		fmt.Fprintf(&b, "| `--experimental-%s` | `%s` |\n", name, experimentalGates[name])
	}
	fmt.Fprintf(&b, "\nAccepted with the prefix `experimental-`: `%s`.\n", strings.Join(experimentalFlags, "`, `"))
	b.WriteString("\n## Not supported\n\n| command | note |\n|---|---|\n")
	for _, name := range sortedKeys(subcommands) {
		fmt.Fprintf(&b, "| `%s` | %s |\n", name, tableCell(subcommands[name]))
	}
	fmt.Fprintf(&b, "\nAccepted and ignored, as by etcd: `--%s`.\n", strings.Join(ignoredFlags, "`, `--"))
	return b.String()
}

func sectionReference() string {
	var b strings.Builder
	fs := newFlagSet(defaultOptions())
	b.WriteString("\n## Nested keys of the configuration file\n\n| key | flag |\n|---|---|\n")
	for _, section := range sortedKeys(sections) {
		for _, key := range sortedKeys(sections[section]) {
			switch name := sections[section][key]; {
			case fs.Lookup(name) != nil:
				fmt.Fprintf(&b, "| `%s.%s` | `--%s` |\n", section, key, name)
			case name != "":
				fmt.Fprintf(&b, "| `%s.%s` | file only |\n", section, key)
			}
		}
	}
	return b.String()
}
