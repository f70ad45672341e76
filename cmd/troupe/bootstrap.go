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

// checkBootstrap returns an error if the member would bootstrap a new cluster with settings that indicate an operator
// error, such as a misspelled data-dir. A member that has data, or that has initial-cluster-state=existing, always
// passes.
func (o *options) checkBootstrap() error {
	if !o.isNew() || o.node.InitialClusterState == "existing" {
		return nil
	}
	err := errors.Join(o.checkSpoiltDataDir(), o.checkLostDataDir(), o.checkLostState())
	// With auto, a member without data may merely be rejoining its cluster. So the result of checkOpenBootstrap, which
	// rejects protective settings that would have no effect, is passed on as node.Seams.FoundingSlip, and takes effect
	// only if the member is really about to bootstrap.
	if o.node.InitialClusterState == "auto" {
		return err
	}
	return errors.Join(err, o.checkOpenBootstrap())
}

// checkSpoiltDataDir rejects a data-dir that begins or ends with a quote, white space or a carriage return. An
// environment file can leave such a character in the value, which then names a different, empty directory.
func (o *options) checkSpoiltDataDir() error {
	dir := o.node.DataDir
	if dir == strings.Trim(dir, "\"' \t\r") {
		return nil
	}
	return fmt.Errorf("data-dir is %q, with a quote, a space or a carriage return at one end: %w there. Remove that "+
		"character, or write ./NAME/ if it belongs to the name", dir, errWouldBootstrap)
}

// emptyPlace finds a flag or variable for data-dir or config-file that is given with an empty value, as happens with an
// unset shell variable. It returns a description for an error message, or "". fs must have parsed the command line.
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

// checkLostDataDir returns an error if data-dir is unset, although the operator seems to have meant to set it. The
// member would otherwise ignore its real data, and serve an empty cluster from ./NAME.etcd. The cases are:
//
//   - data-dir names a directory with a WAL, but in a place that is ignored, such as a flag beside --config-file.
//   - There is no configuration file, and a flag or variable for data-dir or config-file is empty.
//   - An unknown key of the configuration file resembles data-dir, or an unknown variable does if there is no such
//     file.
//   - The configuration file sets nothing, as if it had been emptied by accident.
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

// checkLostState returns an error if initial-cluster-state=existing is written in a place that is ignored. The default
// would then apply, and the member would bootstrap a cluster instead of joining one.
func (o *options) checkLostState() error {
	i := slices.IndexFunc(o.mentions, func(m mention) bool { return m.flag == flagClusterState && m.value == "existing" })
	if i < 0 || o.set[flagClusterState] {
		return nil
	}
	return fmt.Errorf("%s does not apply: %w; %s", o.mentions[i].origin, errWouldBootstrap, o.placeOf(flagClusterState))
}

// bootstrapGauge returns a metric that tells `troupectl doctor` whether the member would bootstrap a new cluster if it
// lost its data.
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

// nextClusterState returns the initial-cluster-state that the next start would have. It reads the configuration file
// again, because operators change that key after the bootstrap without restarting the member.
func (o *options) nextClusterState() string {
	if info, err := os.Stat(o.configFile); err != nil || !info.Mode().IsRegular() { // a pipe would block
		return o.node.InitialClusterState
	}
	file, err := configfile.Read(o.configFile)
	if err != nil {
		return o.node.InitialClusterState
	}
	state, _ := file.Value(flagClusterState) // a value that is no string would fail the next start anyway
	return cmp.Or(state, "new")
}
