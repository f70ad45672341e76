package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/internal/shellword"
	"troupe/cmd/troupectl/internal/cli"
)

// options holds the flags of make-mirror, except the flags for connecting.
type options struct {
	prefix, destPrefix string
	noDestPrefix       bool
	name               string
	// replayFrom is the value of --rev. If it is not 0, the mirror only replays changes, and no comparison corrects the
	// copy.
	replayFrom   int64
	txnOpsMax    uint
	once, dryRun bool
	coalesce     bool
	overwrite    bool
	recheckAfter time.Duration

	prune, pruneWholeKeyspace, pruneToEmpty bool
}

// Command returns the make-mirror command.
func Command(e *cli.Env) *cobra.Command {
	var o options
	var destination cli.Destination
	cmd := cli.Leaf("make-mirror DESTINATION", "Copy keys to another cluster, and keep the copy up to date", 1, 1,
		func(ctx context.Context, args []string) error {
			if err := o.complete(); err != nil {
				return cli.WithExit(cli.ExitUsage, err)
			}
			other, err := destination.Env(ctx, e, strings.Split(args[0], ","))
			if err != nil {
				return errors.New(cli.ForDestination(err.Error()))
			}
			if o.overlap() && e.SharesEndpoint(other) {
				return o.overlapError("share an endpoint")
			}
			return newMirror(o, e, other).run(ctx)
		})
	cmd.Long = `Compares the keys at --endpoints with those at DESTINATION, writes what differs, and then follows every
change. DESTINATION is one or more client URLs, separated by commas. It waits out outages of either side, and
can be restarted at any time. Keys are copied without their leases.

It notes how far it has come in the destination's key ` + checkpointPrefix + `PREFIX.
It exits with 5 rather than follow a source that was restored, undo what others have written to the copy,
overwrite a cluster from its own copy, or run against the direction of a later failback.`
	cmd.Example = "  troupectl make-mirror --prefix /app/ --prune --dry-run 10.0.1.1:2379\n" +
		"  troupectl make-mirror --prefix /app/ --prune 10.0.1.1:2379,10.0.1.2:2379,10.0.1.3:2379"
	f := cmd.Flags()
	destination.AddFlags(f)
	f.StringVar(&o.prefix, "prefix", "", "copy only the keys with this `prefix`")
	f.StringVar(&o.destPrefix, "dest-prefix", "", "replace --prefix with this `prefix` in the copy")
	f.BoolVar(&o.noDestPrefix, "no-dest-prefix", false, "remove --prefix from the keys of the copy")
	f.Int64Var(&o.replayFrom, "rev", 0, "only replay the changes from this `revision` on, and copy no older key")
	f.UintVar(&o.txnOpsMax, "max-txn-ops", 128, "most operations in one transaction (0 means no limit)")
	f.BoolVar(&o.coalesce, "coalesce", false,
		"write only the last of a key's waiting changes, so that watchers of the copy may skip values")
	f.BoolVar(&o.once, "once", false, "copy the present state, and end")
	f.BoolVar(&o.overwrite, "overwrite", false,
		"like --once, but accept a restored source or a failback, and undo what others have written to the copy")
	f.StringVar(&o.name, "name", "", "keep a checkpoint of this `name`, if several mirrors share the destination's prefix")
	f.BoolVar(&o.dryRun, "dry-run", false, "print the keys that differ, change nothing, and end")
	f.BoolVar(&o.prune, "prune", false, "delete the keys under the destination's prefix that the source lacks")
	f.BoolVar(&o.pruneWholeKeyspace, "prune-whole-keyspace", false, "allow --prune if the destination's prefix is empty")
	f.BoolVar(&o.pruneToEmpty, "prune-to-empty", false, "allow --prune if the source has no key under --prefix")
	f.DurationVar(&o.recheckAfter, "recheck-after", time.Minute,
		"wait this long after an unanswered write of a value at the destination's size limit")
	return cli.DetailedExits(cmd)
}

// complete returns an error if flags contradict each other. It also fills in the defaults that depend on other flags,
// such as the destination's prefix.
func (o *options) complete() error {
	// --overwrite implies --once, so that nobody leaves it in a supervisor's command. There it would undo the writes of
	// the next failover.
	o.once = o.once || o.overwrite
	if !o.noDestPrefix {
		o.destPrefix = cmp.Or(o.destPrefix, o.prefix)
	}
	switch {
	case o.noDestPrefix && o.destPrefix != "":
		return errors.New("use either --dest-prefix or --no-dest-prefix, not both")
	case o.replayFrom < 0 || o.recheckAfter < 0:
		return errors.New("--rev and --recheck-after cannot be negative")
	case o.replays() && (o.prune || o.dryRun):
		return errors.New("--prune and --dry-run need a comparison, which --rev leaves out")
	case !o.prune && (o.pruneWholeKeyspace || o.pruneToEmpty):
		return errors.New("--prune-whole-keyspace and --prune-to-empty need --prune")
	case o.prune && o.destPrefix == "" && !o.pruneWholeKeyspace:
		return errors.New("the destination's prefix is empty, so --prune would reach every key there\n" +
			"  name a prefix, or add --prune-whole-keyspace")
	}
	return nil
}

func (o *options) replays() bool { return o.replayFrom > 0 }

// ends reports whether the command exits by itself, rather than following the source forever.
func (o *options) ends() bool { return o.once || o.dryRun }

func (o *options) overlap() bool {
	return strings.HasPrefix(o.prefix, o.destPrefix) || strings.HasPrefix(o.destPrefix, o.prefix)
}

// guards reports whether the mirror must stop rather than destroy data that only the copy has. That holds unless
// --overwrite or --dry-run is set.
func (o *options) guards() bool { return !o.overwrite && !o.dryRun }

func (o *options) overlapError(evidence string) error {
	return fmt.Errorf("both sides %s, and the prefixes %q and %q overlap, so the mirror would copy its own writes\n"+
		"  name another cluster, or a --dest-prefix outside --prefix", evidence, o.prefix, o.destPrefix)
}

func (o *options) checkpointGrant() string {
	return "the destination's user also needs the mirror's checkpoint: troupectl role grant-permission ROLE readwrite " +
		shellword.Quote(string(o.checkpointKey()))
}
