package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/cmd/internal/configfile"
	"troupe/cmd/troupe/internal/dev"
)

// isNew reports whether the member has never run in the directories that the options name.
func (o *options) isNew() bool {
	return !holdsWAL(cmp.Or(o.node.WALDir, filepath.Join(o.dataDir(), "member/wal")))
}

// checkBootstrap refuses to found a cluster with settings that show a slip. A member that has data goes on.
func (o *options) checkBootstrap() error {
	if !o.isNew() || o.node.InitialClusterState == "existing" {
		return nil
	}
	err := errors.Join(o.checkSpoiltDataDir(), o.checkLostDataDir(), o.checkLostState())
	if o.node.InitialClusterState == "auto" { // it may only be rejoining, so node.Seams.FoundingSlip has the rest
		return err
	}
	return errors.Join(err, o.checkOpenBootstrap())
}

// checkSpoiltDataDir refuses what a file of variables has left in the path, which then names another directory.
func (o *options) checkSpoiltDataDir() error {
	dir := o.node.DataDir
	if dir == strings.Trim(dir, "\"' \t\r") {
		return nil
	}
	return fmt.Errorf("data-dir is %q, with a quote, a space or a carriage return at one end: %w there. Remove that "+
		"character, or write ./NAME/ if it belongs to the name", dir, errWouldBootstrap)
}

// emptyPlace names a flag or a variable that would say where the data is, but is empty, as after an unset shell
// variable. fs has read the command line.
func emptyPlace(fs *flag.FlagSet, environ []string) string {
	given := givenFlags(fs)
	for _, name := range []string{flagDataDir, flagConfigFile} {
		if given[name] && fs.Lookup(name).Value.String() == "" {
			return "the flag --" + name
		}
		for _, prefix := range environmentPrefixes {
			if key := prefix + strings.ToUpper(strings.ReplaceAll(name, "-", "_")); slices.Contains(environ, key+"=") {
				return "the variable " + key
			}
		}
	}
	return ""
}

// checkLostDataDir refuses a data-dir that is misspelled or empty, or that holds data and does not count, and a
// file that was emptied. The member would leave its data where it is, and serve an empty cluster from ./NAME.etcd.
func (o *options) checkLostDataDir() error {
	used := slices.IndexFunc(o.mentions, func(m mention) bool {
		return m.flag == flagDataDir && m.kind == written && holdsWAL(filepath.Join(m.value, "member/wal"))
	})
	typo := slices.IndexFunc(o.mentions, func(m mention) bool { return m.flag == flagDataDir && m.kind == misspelled })
	var operatorError string
	switch {
	case o.node.DataDir != "":
		return nil
	case used >= 0:
		operatorError = o.mentions[used].origin + " does not apply, although its directory holds a member's data"
	case o.configFile == "" && o.emptyPlace != "":
		operatorError = o.emptyPlace + " is empty"
	case o.configFile == "" && typo >= 0:
		operatorError = "the unknown variable " + o.mentions[typo].origin + " seems meant for data-dir"
	case o.configFile == "":
		return nil
	case typo >= 0:
		operatorError = "the unknown key " + o.mentions[typo].origin + " seems meant for data-dir"
	case len(o.set) == 0:
		operatorError = "--config-file " + o.configFile + " sets nothing"
	default:
		return nil
	}
	return fmt.Errorf("%s: %w in ./%s; %s", operatorError, errWouldBootstrap, o.dataDir(), o.placeOf(flagDataDir))
}

// checkLostState refuses an `existing` that has given way to the default.
func (o *options) checkLostState() error {
	i := slices.IndexFunc(o.mentions, func(m mention) bool { return m.flag == flagClusterState && m.value == "existing" })
	if i < 0 || o.set[flagClusterState] {
		return nil
	}
	return fmt.Errorf("%s does not apply: %w; %s", o.mentions[i].origin, errWouldBootstrap, o.placeOf(flagClusterState))
}

// bootstrapGauge tells doctor what the member would do if it lost its data.
func (o *options) bootstrapGauge() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "troupe_founds_if_empty", Help: "1 if the next start has --initial-cluster-state=new.",
	}, func() float64 {
		if o.nextClusterState() == "new" && os.Getenv(dev.MemberVariable) == "" {
			return 1
		}
		return 0
	})
}

// nextClusterState reads the configuration file again, because operators end the founding there without a restart.
func (o *options) nextClusterState() string {
	if info, err := os.Stat(o.configFile); err != nil || !info.Mode().IsRegular() { // a pipe would block
		return o.node.InitialClusterState
	}
	file, err := configfile.Read(o.configFile)
	if err != nil {
		return o.node.InitialClusterState
	}
	state, _ := file.Value(flagClusterState) // a value of another type stops the start
	return cmp.Or(state, "new")
}
