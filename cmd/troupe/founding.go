package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/cmd/internal/configfile"
	"troupe/cmd/troupe/internal/dev"
)

// isNew reports whether the member has never run in the directories that the options name.
func (o *options) isNew() bool {
	return !holdsWAL(cmp.Or(o.node.WALDir, filepath.Join(o.dataDir(), "member/wal")))
}

// dataDirWords matches the keys for data-dir that are too far from it for a typo, such as etcd_data_directory.
var dataDirWords = regexp.MustCompile(`(?i)data[-_. ]?(dir|path|folder)`)

// checkFounding refuses to found a cluster with settings that show a slip. A member that has data goes on.
func (o *options) checkFounding() error {
	if !o.isNew() || o.node.InitialClusterState == "existing" {
		return nil
	}
	return errors.Join(o.checkLostDataDir(), o.checkLostState(), o.checkIdleRestrictions())
}

// checkLostDataDir refuses a data-dir that is misspelled, or that holds data and does not count, and a file that was
// emptied. The member would leave its data where it is, and serve an empty cluster from ./NAME.etcd.
func (o *options) checkLostDataDir() error {
	used := slices.IndexFunc(o.mentions, func(m mention) bool {
		return m.flag == flagDataDir && holdsWAL(filepath.Join(m.value, "member/wal"))
	})
	var slip string
	switch {
	case o.node.DataDir != "":
		return nil
	case used >= 0:
		slip = o.mentions[used].origin + " does not apply, although its directory holds a member's data"
	case o.configFile == "":
		return nil
	case o.dataDirTypo != "":
		slip = "the unknown key " + o.dataDirTypo + " seems meant for data-dir"
	case len(o.set) == 0:
		slip = "--config-file " + o.configFile + " sets nothing"
	default:
		return nil
	}
	return fmt.Errorf("%s: %w in ./%s; %s", slip, errWouldFound, o.dataDir(), o.placeOf(flagDataDir))
}

// checkLostState refuses an `existing` that has given way to the default.
func (o *options) checkLostState() error {
	i := slices.IndexFunc(o.mentions, func(m mention) bool { return m.flag == flagClusterState && m.value == "existing" })
	if i < 0 || o.set[flagClusterState] {
		return nil
	}
	return fmt.Errorf("%s does not apply: %w; %s", o.mentions[i].origin, errWouldFound, o.placeOf(flagClusterState))
}

// checkIdleRestrictions refuses a revocation list or allowed names on a port that asks for no certificate. With
// --peer-auto-tls, that is on purpose. A member with auto may only be rejoining.
func (o *options) checkIdleRestrictions() (err error) {
	if o.node.InitialClusterState == "auto" {
		return nil
	}
	for _, ca := range []string{flagClientCA, flagPeerCA} {
		c, listens := o.tlsSide(tlsSectionOf(ca))
		restricts := c.CRLFile != "" || len(c.AllowedCNs)+len(c.AllowedHostnames) > 0
		if listens && restricts && !asksForCertificate(c) && !c.AutoTLS {
			err = errors.Join(err, fmt.Errorf("a revocation list or an allowed name keeps no caller out, because the port "+
				"asks for no certificate: %w, or give it a CA; %s", errLostProtection, o.placeOf(ca)))
		}
	}
	return err
}

// foundingGauge tells doctor what the member would do if it lost its data.
func (o *options) foundingGauge() prometheus.Collector {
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
