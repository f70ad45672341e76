package recoverycmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/keyfile"
	"troupe/cmd/troupectl/internal/pager"
	"troupe/cmd/troupectl/internal/values"
	"troupe/proto/bytesize"
)

const fileImportHelp = `Reads a file from "troupectl export PREFIX", or standard input for -.
It checks all of it, shows how the cluster would change, and asks before it writes.

It deletes nothing, and skips equal values and locks. An existing key keeps its lease.
What a client has changed since the export is overwritten, so read the diff.
A key that a client changes after the diff is kept, and the command then fails.
Each key is a write of its own; after a failure, run it again.`

const largeImportAdvice = "export longer prefixes, or give the output of `get -w json` to `troupectl backup import`"

// importGCPercent is the GOGC value during an import. With Go's default of 100, garbage would double the memory that
// the file's keys need. Frequent collections are cheap here, because the bytes of keys and values contain no pointers.
const importGCPercent = 40

// fileImporter holds the state of one run of `troupectl import`. Unlike `backup import`, this command reads a key file,
// and writes each key only if the key has not changed in the cluster since the diff was computed. For that purpose, the
// ModRevision and Lease fields in input.keys hold the values that compare has read from the cluster.
type fileImporter struct {
	importer
	cmd                *cobra.Command
	prefix, filePrefix string
	yes, showSecrets   bool

	// oldValues holds the cluster's value of each existing key whose value in the file is different. unchanged counts the
	// keys that have the same value in the cluster and in the file.
	oldValues map[string][]byte
	unchanged int
}

// fileImportReport is the output of `import -w json`.
type fileImportReport struct {
	importReport
	Undo      string `json:"undo,omitempty"`
	Unchanged int    `json:"unchanged"`
	// Remaining counts the keys whose write was rejected, got no response, or was never sent.
	Remaining int `json:"remaining"`
}

// Import returns the import command.
func Import(e *cli.Env) *cobra.Command {
	im := fileImporter{env: e, oldValues: map[string][]byte{}}
	im.cmd = &cobra.Command{
		Use: "import FILE", Short: "Write the keys of an exported file, after a diff", Args: cli.Args(1, 1),
		Long:    fileImportHelp,
		Example: "  troupectl import config.yaml\n  troupectl import config.yaml --prefix /staging/ --yes",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if os.Getenv("GOGC") == "" {
				defer debug.SetGCPercent(debug.SetGCPercent(importGCPercent))
			}
			if err := im.readFile(cmd.Context(), args[0]); err != nil {
				return fmt.Errorf("nothing was imported: %w", err)
			}
			im.client, err = e.Writer(cmd.Context())
			if err != nil {
				return err
			}
			defer im.client.Close()
			return im.reviewAndWrite(cmd.Context())
		},
	}
	f := im.cmd.Flags()
	f.StringVar(&im.prefix, "prefix", "", "Write the keys under this `prefix` instead of the file's")
	f.BoolVarP(&im.yes, "yes", "y", false, "Do not ask for a confirmation")
	f.BoolVar(&im.dryRun, "dry-run", false, "Print the diff, and change nothing")
	f.BoolVar(&im.showSecrets, "show-secrets", false, `Also show the diffs of keys below a folder named "secrets"`)
	cli.CompleteFlag(im.cmd, "prefix")
	return im.cmd
}

func (im *fileImporter) readFile(ctx context.Context, path string) error {
	// In other commands --prefix takes no value. A user who omits the value here out of habit would turn the next flag,
	// even --dry-run, into the prefix.
	if strings.HasPrefix(im.prefix, "-") {
		return fmt.Errorf("--prefix needs a value, and %q looks like a flag; if it is none, put it in the file", im.prefix)
	}
	in, err := im.open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	if path == "-" {
		path = "standard input"
	}
	text, err := cli.Interruptible(ctx, func() (string, error) { return readText(in, keyfile.BytesMax+1) })
	if err != nil {
		return err
	}
	if len(text) > keyfile.BytesMax {
		return fmt.Errorf("%s is larger than %s\n  %s; a snapshot needs `troupectl snapshot restore FILE`", path,
			bytesize.Format(keyfile.BytesMax), largeImportAdvice)
	}
	file, err := keyfile.Parse(text)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	im.choosePrefix(file.Prefix)
	im.input.keys = make([]importKey, 0, len(file.Pairs))
	for i, pair := range file.Pairs {
		file.Pairs[i] = keyfile.Pair{} // release the pair, or all values would be in memory twice
		key := im.prefix + pair.Name
		if key == "" {
			return fmt.Errorf("%s: line %d: a key cannot be empty, but its name and the prefix both are", path, pair.Line)
		}
		im.input.keys = append(im.input.keys, importKey{Key: []byte(key), Value: []byte(pair.Value)})
	}
	slices.SortFunc(im.input.keys, func(a, b importKey) int { return bytes.Compare(a.Key, b.Key) })
	return nil
}

// readText reads at most limit bytes from in. If in is a regular file, the result's memory is allocated only once.
func readText(in io.Reader, limit int64) (string, error) {
	var text strings.Builder
	if file, ok := in.(*os.File); ok {
		if info, err := file.Stat(); err == nil {
			text.Grow(int(min(info.Size(), limit)))
		}
	}
	_, err := io.Copy(&text, io.LimitReader(in, limit))
	return text.String(), err
}

func (im *fileImporter) choosePrefix(ofFile string) {
	im.filePrefix = ofFile
	if !im.cmd.Flags().Changed("prefix") {
		im.prefix = ofFile
	}
	if im.prefix != "" && ofFile != "" && strings.HasSuffix(im.prefix, "/") != strings.HasSuffix(ofFile, "/") {
		fmt.Fprintf(im.env.Err, "Warning: %q replaces %q, but only one of them ends in a slash\n", im.prefix, ofFile)
	}
}

func (im *fileImporter) reviewAndWrite(ctx context.Context) error {
	if err := im.compare(ctx); err != nil {
		return fmt.Errorf("nothing was imported: %w", err)
	}
	printPlan := func(w io.Writer) { im.printPlan(ctx, w) }
	isWritten := func(k importKey) bool { return !im.leavesOut(k.exported) }
	if im.dryRun || !slices.ContainsFunc(im.input.keys, isWritten) {
		for i, k := range im.input.keys {
			im.input.keys[i].action = im.decide(k.exported)
		}
		return cli.Print(im.env, im.report(im.input.keys), func(w io.Writer) {
			printPlan(w)
			fmt.Fprintln(w, "Nothing was changed.")
		})
	}
	if err := cli.Confirm(ctx, im.env, im.yes, printPlan); err != nil {
		return fmt.Errorf("nothing was imported: %w", err)
	}
	return im.conclude(im.each(ctx, im.putIfUnchanged))
}

// compare reads the cluster's keys at one revision, and compares them with the file's keys. It removes from
// im.input.keys each key that already has the file's value. For each key with a different value, it records the
// cluster's value, ModRevision and lease.
func (im *fileImporter) compare(ctx context.Context) error {
	keys := im.input.keys
	if len(keys) == 0 {
		return nil
	}
	span := pager.Range{Key: keys[0].Key, End: pager.After(keys[len(keys)-1].Key)}
	for old, err := range pager.New(pager.From(im.env, im.client), span).All(ctx) {
		if err != nil {
			return err
		}
		i, wanted := slices.BinarySearchFunc(keys, old.Key, func(k importKey, key []byte) int {
			return bytes.Compare(k.Key, key)
		})
		switch {
		case !wanted:
		case bytes.Equal(old.Value, keys[i].Value):
			keys[i].action = actionKeep
		default:
			keys[i].ModRevision = old.ModRevision
			keys[i].Lease = old.Lease
			im.oldValues[string(old.Key)] = old.Value
		}
	}
	im.input.keys = slices.DeleteFunc(keys, func(k importKey) bool { return k.action == actionKeep })
	im.unchanged = len(keys) - len(im.input.keys)
	return nil
}

func (im *fileImporter) decide(pair exported) action {
	switch {
	case im.leavesOut(pair):
		return actionLock
	case pair.ModRevision == 0:
		return actionCreate
	}
	return actionOverwrite
}

func (im *fileImporter) printPlan(ctx context.Context, w io.Writer) {
	var display values.Display
	counts := map[action]int{}
	var leased, warned int
	for _, k := range im.input.keys {
		planned := im.decide(k.exported)
		counts[planned]++
		printAction(im.env, w, keyAction{k.Key, planned})
		if planned == actionLock {
			continue
		}
		if k.Lease != 0 {
			leased++
		}
		if im.hides(string(k.Key)) {
			fmt.Fprintln(w, "    (hidden; --show-secrets shows it)")
		} else {
			fmt.Fprint(w, display.Diff(ctx, im.env, k.Key, im.oldValues[string(k.Key)], k.Value))
		}
		warnings := warningLine(values.JSONWarning(im.oldValues[string(k.Key)], k.Value)) +
			warningLine(im.sizeWarning(k.exported))
		if warnings != "" {
			fmt.Fprint(w, warnings)
			warned++
		}
	}
	fmt.Fprintf(w, "%d to create, %d to overwrite, %d unchanged\n",
		counts[actionCreate], counts[actionOverwrite], im.unchanged)
	printCount(w, "Keys that keep their lease, and end with it", leased)
	printCount(w, "Keys of locks and elections, which are left alone", counts[actionLock])
	printCount(w, "Keys with a warning above", warned)
}

// hides reports whether the diff of key must be hidden because the key is a secret and --show-secrets is not set. A
// secret is a key below a folder named "secrets". hides also checks the key's name under the file's own prefix, because
// --prefix may move a secret out of its "secrets" folder.
func (im *fileImporter) hides(key string) bool {
	return !im.showSecrets && (values.IsSecret(key) || values.IsSecret(im.filePrefix+key[len(im.prefix):]))
}

// putIfUnchanged writes one key, unless the key has changed since compare read it. It waits for the response even if
// the user interrupts the command, so that the report shows whether the key was written.
func (im *fileImporter) putIfUnchanged(ctx context.Context, pair *importKey) (action, error) {
	ctx, cancel := im.env.Timeout(context.WithoutCancel(ctx))
	defer cancel()
	key := string(pair.Key)
	var options []clientv3.OpOption
	if pair.Lease != 0 {
		options = append(options, clientv3.WithIgnoreLease())
	}
	unchanged := clientv3.Compare(clientv3.ModRevision(key), "=", pair.ModRevision)
	response, err := im.client.Txn(ctx).If(unchanged).Then(clientv3.OpPut(key, string(pair.Value), options...)).Commit()
	if overQuota(err) {
		write := guardedWrite{key: key, value: string(pair.Value), exists: true, guard: pair.ModRevision}
		if revision, known := readOutcome(ctx, im.env, im.client, write); known && revision == 0 {
			return "", err
		} else if known {
			pair.revision = revision
			return im.decide(pair.exported), err
		}
	}
	switch {
	case err != nil:
		return failedWrite(err), err
	case !response.Succeeded:
		return actionKeep, nil
	}
	pair.revision = response.Header.Revision
	return im.decide(pair.exported), nil
}

func (im *fileImporter) report(keys []importKey) fileImportReport {
	r := newImportReport(keys, im.dryRun)
	if r.Keys == nil {
		r.Keys = []keyAction{} // scripts iterate over this field, so it must be [] in JSON and not null
	}
	return fileImportReport{importReport: r, Unchanged: im.unchanged, Remaining: len(keys) - len(r.Keys)}
}

// conclude prints the result of the writes, and returns an error if the import is incomplete. The diff that was printed
// before the writes has already listed the keys, so conclude lists them again only for an incomplete import.
func (im *fileImporter) conclude(failure error) error {
	report := im.report(im.input.keys)
	report.Undo = im.undoCommand()
	if failure == nil && report.Kept > 0 {
		failure = errors.New("keys have changed since the diff; run it again to see how")
	}
	undo := "To undo"
	if failure != nil {
		failure = fmt.Errorf("the import is incomplete: %w", failure)
		undo += " what is known to be done"
	}
	return errors.Join(failure, cli.Print(im.env, report, func(w io.Writer) {
		report.printKeys(im.env, w)
		if failure != nil && len(report.Keys) > 0 {
			heading := "Only this was done:"
			if len(report.Unanswered) > 0 {
				heading = "Only this is known to be done:"
			}
			fmt.Fprintln(w, heading)
			printActions(im.env, w, report.Keys)
		}
		if report.Undo != "" { // print this first, because scripts expect the counts in the last lines
			fmt.Fprintf(w, "%s: %s\n", undo, report.Undo)
		}
		fmt.Fprintln(w, "Keys written:", report.Written)
		printCount(w, "Keys kept, because a client has changed them", report.Kept)
		printCount(w, "Keys that remain", report.Remaining)
		printCount(w, "Of those, keys without an answer", len(report.Unanswered))
	}))
}

// undoCommand returns a revert command line that undoes the acknowledged writes of this import, and keeps the writes of
// all other clients. It returns "" if no write was acknowledged.
func (im *fileImporter) undoCommand() string {
	var own []int64
	leased := false
	for _, k := range im.input.keys {
		if k.revision != 0 {
			own = append(own, k.revision)
			leased = leased || k.Lease != 0
		}
	}
	if len(own) == 0 {
		return ""
	}
	slices.Sort(own)
	flags := []string{"--prefix"}
	im.cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if im.env.Connects(f) {
			flags = append(flags, cli.FlagWords(f)...)
		}
	})
	if leased {
		flags = append(flags, "--include-leased")
	}
	flags = append(flags, fmt.Sprint("--to-revision=", own[0]-1))
	keep := keepAllBut(own)
	prefix, _, _ := strings.Cut(im.prefix, "\x00") // a shell cannot pass a NUL byte in an argument
	return keyCommand("revert", prefix, append(flags, keep.flags()...))
}
