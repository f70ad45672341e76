// Package data implements `troupectl data`, which examines the data directory of a stopped member.
package data

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
)

// Command returns the data command.
func Command(e *cli.Env) *cobra.Command {
	var walDir string
	verifyCommand := &cobra.Command{
		Use: "verify DIR", Short: "Check the WAL, .snap files and database of a stopped member", Args: cli.Args(1, 1),
		Long: "Checks a data directory of troupe or etcd without changing it. If something is damaged, it says what\n" +
			"can be saved and how, and exits with 1.",
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs),
		RunE: func(cmd *cobra.Command, args []string) error {
			var r *report
			_, err := cli.Interruptible(cmd.Context(), func() (_ string, err error) {
				r, err = verify(args[0], walDir)
				return "", err
			})
			if err != nil {
				return err
			}
			if err := cli.Print(e, r, r.print); err != nil || !r.Damaged {
				return err
			}
			return errors.New("the data directory is damaged")
		},
	}
	verifyCommand.Flags().StringVar(&walDir, "wal-dir", "", "The member's --wal-dir, if it has one")
	cmd := &cobra.Command{
		Use: "data", Short: "Examine a data directory offline", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(verifyCommand)
	return cmd
}

type status string

const (
	statusOK      status = "ok"
	statusNote    status = "note"
	statusDamaged status = "damaged"
)

type part string

const (
	partDatabase    part = "database"
	partWAL         part = "wal"
	partSnap        part = "snap"
	partConsistency part = "consistency"
)

type finding struct {
	Part   part   `json:"part"`
	Status status `json:"status"`
	Detail string `json:"detail"`
}

type remedy struct {
	Advice   string   `json:"advice"`
	Commands []string `json:"commands"`
}

type report struct {
	Damaged  bool      `json:"damaged"`
	Findings []finding `json:"findings"`
	// Remedies are alternatives, the best first.
	Remedies []remedy `json:"remedies,omitempty"`
}

func (r *report) add(p part, s status, detail string) {
	r.Findings = append(r.Findings, finding{p, s, detail})
	r.Damaged = r.Damaged || s == statusDamaged
}

func (r *report) print(w io.Writer) {
	var rows [][]string
	for _, f := range r.Findings {
		rows = append(rows, []string{string(f.Part), string(f.Status), f.Detail})
	}
	cli.Table(w, rows)
	if !r.Damaged {
		fmt.Fprintln(w, "\nNo damage found.")
		return
	}
	fmt.Fprintln(w, "\nCopy the directory before you change it. Then take the first option that applies.")
	for i, option := range r.Remedies {
		fmt.Fprintf(w, "\n%d. %s\n", i+1, cli.Text(option.Advice))
		for _, command := range option.Commands {
			fmt.Fprintln(w, "    ", cli.Text(command))
		}
	}
}
