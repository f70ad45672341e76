package snapshot

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/internal/configfile"
	"troupe/cmd/troupectl/internal/cli"
)

// DefaultBump is added to a backup's revision, unless --bump-revision is given.
const DefaultBump = replay.BumpStep

// DefaultsHelp is the part of the help that all restores share.
const DefaultsHelp = "By default the revision is bumped by at least a billion, and the history is compacted.\n" +
	"The new IDs follow from the data, which keeps out old members and those that were restored from other data.\n" +
	"With --bump-revision the IDs are etcdutl's, so give all members a new --initial-cluster-token too.\n"

// RestoreFlags describe the member that a restore creates.
type RestoreFlags struct {
	snapshotfile.RestoreOptions
	markCompacted bool
	configFile    string
	flags         *pflag.FlagSet
}

// Add declares the flags that do not depend on the source of the data.
func (o *RestoreFlags) Add(f *pflag.FlagSet) {
	o.flags = f
	f.StringVar(&o.configFile, "config-file", "",
		"The member's troupe.yaml, for its name, directories, peer URLs and cluster; flags override it")
	f.StringVar(&o.Name, "name", "default", "Name of this member")
	f.StringVar(&o.DataDir, "data-dir", "", "Data directory to create; must be empty or absent (default NAME.etcd)")
	f.StringVar(&o.WALDir, "wal-dir", "", "Separate WAL directory; must be empty or absent")
	f.StringVar(&o.InitialCluster, "initial-cluster", "default=http://localhost:2380", "All members, as name=peer-url,...")
	f.StringVar(&o.PeerURLs, "initial-advertise-peer-urls", "http://localhost:2380", "Peer URLs of this member")
	f.StringVar(&o.Token, "initial-cluster-token", "etcd-cluster", "Part of the new IDs; a new one keeps old members out")
	f.Uint64Var(&o.BumpRevision, "bump-revision", 0,
		"Add this to the revision instead of a billion; 0 keeps the revision and the history")
	f.BoolVar(&o.markCompacted, "mark-compacted", false,
		"Compact at the bumped revision, so that old watches are canceled; --bump-revision needs it")
	f.Uint64("initial-memory-map-size", 0, "No effect; accepted for scripts written for etcdutl")
	f.Duration("timeout", 0, "No effect; accepted for scripts written for etcdutl")
}

// Complete rejects flags that contradict each other, and fills in the values of flags that were not given.
func (o *RestoreFlags) Complete(warnings io.Writer) error {
	if err := o.chooseBump(); err != nil || !o.flags.Changed("config-file") {
		return err
	}
	return o.readConfigFile(warnings)
}

func (o *RestoreFlags) chooseBump() error {
	chosen := o.flags.Changed("bump-revision")
	switch {
	// --mark-compacted alone normally relies on the default bump, which raises the revision by at least a billion. With
	// --skip-hash-check, the file may be a member's database, which may get no default bump, so there would be no bumped
	// revision to mark as compacted.
	case o.markCompacted != (o.BumpRevision > 0) && (chosen || o.SkipHashCheck):
		return errors.New("--mark-compacted and a positive --bump-revision must be used together")
	case !chosen && !o.markCompacted && o.flags.Changed("mark-compacted"):
		return errors.New("--mark-compacted=false needs --bump-revision 0, because a bump compacts the history")
	case !chosen:
		o.BumpRevision = DefaultBump
		o.DefaultBump = true
	}
	return nil
}

// readConfigFile fills in the flags that were not given from --config-file. It ignores the file's
// initial-cluster-token. With that token and an explicit --bump-revision, the restored cluster would get the old
// cluster's IDs.
func (o *RestoreFlags) readConfigFile(warnings io.Writer) error {
	file, err := configfile.Read(o.configFile)
	if err != nil {
		return err
	}
	for _, warning := range file.Warnings {
		fmt.Fprintln(warnings, "Warning:", cli.Text(warning))
	}
	o.ClusterFromFile = !o.flags.Changed("initial-cluster")
	for _, key := range []string{"name", "data-dir", "wal-dir", "initial-advertise-peer-urls", "initial-cluster"} {
		if o.flags.Changed(key) {
			continue
		}
		value, err := file.Value(key)
		if err != nil {
			return err
		}
		if key == "data-dir" && !filepath.IsAbs(value) {
			fmt.Fprintf(warnings, "Warning: %s has no absolute data-dir, so the member finds the data only if it starts "+
				"in this directory\n", cli.Text(file.Path))
		}
		if value != "" {
			_ = o.flags.Set(key, value) // cannot fail, because these flags accept any string
		}
	}
	if !o.flags.Changed("initial-cluster") { // use the same default as the daemon
		o.InitialCluster = o.Name + "=" + strings.ReplaceAll(o.PeerURLs, ",", ","+o.Name+"=")
	}
	return nil
}
