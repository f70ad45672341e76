package main

import (
	"flag"
	"fmt"
	"io"
	"strings"
)

// helpWidth is the width of the narrowest common terminal.
const helpWidth = 80

const helpIntroduction = `Usage: troupe [flags]

Starts one member of a cluster that speaks etcd's v3 protocol.

Examples:
  troupe        # one member on localhost:2379, with its data in ./default.etcd
  troupe dev    # three local members; see troupe dev --help
  troupe --name m1 --data-dir /var/lib/troupe --backup-url /mnt/backup
  troupe --config-file /etc/troupe/troupe.yaml
  troupe check --config-file /etc/troupe/troupe.yaml    # starts nothing

The flags are etcd's, the --experimental-* names of 3.5 and 3.6 included. Each
may also be a variable, such as TROUPE_DATA_DIR or ETCD_DATA_DIR.

Common flags, with their defaults:
`

var commonFlags = []string{
	"name", "data-dir", "listen-client-urls", "advertise-client-urls", "listen-peer-urls", "initial-advertise-peer-urls",
	"initial-cluster", "initial-cluster-state", "auto-compaction-retention", "backup-url", flagConfigFile,
}

// printHelp lists the common flags, then all in their groups, and what becomes of the others that etcd has.
func printHelp(w io.Writer) {
	fmt.Fprint(w, helpIntroduction)
	_, all := newOptions(nil)
	for _, name := range commonFlags {
		printFlag(w, all.Lookup(name))
	}
	for _, g := range flagGroups {
		fmt.Fprintf(w, "\n%s:\n", g.title)
		flagsOf(g.declare).VisitAll(func(f *flag.Flag) { printFlag(w, f) })
	}
	fmt.Fprint(w, "\nNot provided:\n")
	for _, name := range sortedKeys(subcommands) {
		wrap(w, 2, 6, name+": "+subcommands[name])
	}
	fmt.Fprint(w, "\nTaken and ignored, as by etcd:\n")
	wrap(w, 2, 2, "--"+strings.Join(ignoredFlags, " --"))
}

// printFlag describes a flag, with its default.
func printFlag(w io.Writer, f *flag.Flag) {
	separator := " "
	if kindOf(f) == kindBool {
		separator = "=" // the only form in which such a flag takes a value
	}
	wrap(w, 2, 8, "--"+f.Name+separator+shown(f.DefValue))
	for line := range strings.SplitSeq(f.Usage, "\n") {
		wrap(w, 6, 6, line)
	}
}

// wrap writes text in lines of at most helpWidth. first and further are the indentations of its lines.
func wrap(w io.Writer, first, further int, text string) {
	line := strings.Repeat(" ", first-1)
	for word := range strings.FieldsSeq(text) {
		if len(line)+1+len(word) > helpWidth {
			fmt.Fprintln(w, line)
			line = strings.Repeat(" ", further-1)
		}
		line += " " + word
	}
	fmt.Fprintln(w, line)
}
