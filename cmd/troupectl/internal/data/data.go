// Package data implements `troupectl data`, which examines and salvages the data directory of a stopped member.
package data

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/recoverycmd"
	"troupe/proto"
)

// Command returns the data command.
func Command(e *cli.Env) *cobra.Command {
	var walDir string
	var rank bool
	var readBackup recoverycmd.EndReader
	verifyCommand := &cobra.Command{
		Use: "verify DIR...", Short: "Check the WAL, .snap files and database of stopped members",
		Long: "Checks a data directory of troupe or etcd without changing it. If troupe would not start on it, it\n" +
			"says what can be saved and how, and exits with 1.\n" +
			"Given the directories of several members, it ranks them by their logs, and lists the ways to continue\n" +
			"without a quorum, with the entries that each gives up. With --url it ranks the continuous backup among them.",
		Args: cli.Args(1, math.MaxInt),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 && !rank && !cmd.Flags().Changed("url") {
				return run(cmd.Context(), e, func() (*report, error) { return verify(args[0], walDir) })
			}
			if walDir != "" {
				return errors.New("--wal-dir is for one directory: to rank copies, " + linkWAL)
			}
			return run(cmd.Context(), e, func() (*comparison, error) { return compare(cmd.Context(), args, readBackup) })
		},
	}
	verifyCommand.Flags().StringVar(&walDir, "wal-dir", "", "The member's --wal-dir, if it has one")
	verifyCommand.Flags().BoolVar(&rank, "rank", false, "List the ways to continue even for a single directory")
	readBackup = recoverycmd.AddRankingFlags(e, verifyCommand)
	verifyCommand.ValidArgsFunction = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs)
	cmd := &cobra.Command{
		Use: "data", Short: "Check or salvage a data directory offline", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(verifyCommand, salvageCommand(e))
	return cmd
}

// result is what `data verify` prints: the report on one directory, or the comparison of several.
type result interface {
	print(io.Writer)
	failure() error
}

func run[R result](ctx context.Context, e *cli.Env, examine func() (R, error)) error {
	var r R
	_, err := cli.Interruptible(ctx, func() (_ string, err error) {
		r, err = examine()
		return "", err
	})
	if err != nil {
		return err
	}
	if err := cli.Print(e, r, r.print); err != nil {
		return err
	}
	return r.failure()
}

type status string

const (
	statusOK      status = "ok"
	statusNote    status = "note"
	statusDamaged status = "damaged"
	// statusHarmless marks corruption that does not prevent the member from starting. statusRefused marks a problem that
	// is not corruption, but does prevent the start.
	statusHarmless status = "harmless"
	statusRefused  status = "refused"
	// statusUnknown marks a file that could not be read.
	statusUnknown status = "unknown"
)

type part string

const (
	partDatabase    part = "database"
	partWAL         part = "wal"
	partSnap        part = "snap"
	partConsistency part = "consistency"
	partFindings    part = "findings"
)

type finding struct {
	Part   part   `json:"part"`
	Status status `json:"status"`
	Detail string `json:"detail"`
}

// logEnd describes how far a WAL reaches.
type logEnd struct {
	LastTerm    proto.Term  `json:"last_term"`
	LastIndex   proto.Index `json:"last_index"`
	CommitIndex proto.Index `json:"commit_index"`
}

type remedy struct {
	Advice   string   `json:"advice"`
	Commands []string `json:"commands"`
}

type report struct {
	// Starts is true if troupe would start on the directory. Verified is true if all records of the database match valid
	// checksums.
	Starts   bool `json:"starts"`
	Verified bool `json:"verified"`
	Damaged  bool `json:"damaged"`
	// Unknown is true if a read has failed, so that the state of a file is unknown. Starts is then false.
	Unknown  bool      `json:"unknown,omitempty"`
	Findings []finding `json:"findings"`
	// Log is nil unless the WAL is intact.
	Log *logEnd `json:"log,omitempty"`
	// Remedies are alternative ways to recover, the best first.
	Remedies []remedy `json:"remedies,omitempty"`
}

func (r *report) add(p part, s status, detail string) {
	r.Findings = append(r.Findings, finding{p, s, detail})
	r.Damaged = r.Damaged || s == statusDamaged
	if s == statusUnknown {
		r.Unknown = true
		r.Starts = false
	}
}

// addFailure adds err to the report. An I/O error gets statusUnknown, and any other error counts as corruption.
func (r *report) addFailure(p part, err error) {
	if proto.IsIOFailure(err) {
		r.add(p, statusUnknown, err.Error())
	} else {
		r.add(p, statusDamaged, err.Error())
	}
}

// failure returns the error with which `data verify` exits after printing the report, or nil.
func (r *report) failure() error {
	switch {
	case r.Starts:
		return nil
	case r.Damaged:
		return errors.New("the data directory is damaged")
	case r.Unknown:
		return errors.New("the data directory could not be read completely")
	}
	return errors.New("troupe will not start on the data directory")
}

func (r *report) printFindings(w io.Writer) {
	var rows [][]string
	for _, f := range r.Findings {
		rows = append(rows, []string{string(f.Part), string(f.Status), f.Detail})
	}
	cli.Table(w, rows)
}

func (r *report) print(w io.Writer) {
	r.printFindings(w)
	fmt.Fprintf(w, "\n%s\n", r.conclusion())
	for i, option := range r.Remedies {
		fmt.Fprintf(w, "\n%d. %s\n", i+1, cli.Text(option.Advice))
		for _, command := range option.Commands {
			fmt.Fprintln(w, "    ", cli.Text(command))
		}
	}
}

func (r *report) conclusion() string {
	switch {
	case r.Damaged:
		return "troupe will not start. Copy the directory before you change it. Then take the first option that applies."
	case r.Unknown:
		return "A read has failed, so the files may be sound or damaged. Check the disk, and run this again.\n" +
			"Only if the read keeps failing, copy what you can, and take the first option that applies."
	case !r.Starts:
		return "troupe will not start, for the reason above."
	case slices.ContainsFunc(r.Findings, func(f finding) bool { return f.Status == statusHarmless }):
		return "troupe starts on this directory. The damage above has cost no data."
	case !r.Verified:
		return "No damage found, but no checksums vouch for the database."
	}
	return "No damage found."
}
