package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/cmd/internal/configfile"
)

// isNew reports whether the member has never run in the directories that the options name.
func (o *options) isNew() bool {
	return !holdsWAL(cmp.Or(o.node.WALDir, filepath.Join(o.dataDir(), "member/wal")))
}

// dataDirWords matches the keys for data-dir that are too far from it for a typo, such as etcd_data_directory.
var dataDirWords = regexp.MustCompile(`(?i)data[-_. ]?(dir|path|folder)`)

// checkLostDataDir refuses a file that has lost its data-dir, by a typo or by being emptied. The member would leave its
// data where it is, and serve an empty cluster from ./NAME.etcd. One that has already run there goes on.
func (o *options) checkLostDataDir() error {
	var slip string
	switch {
	case o.configFile == "" || o.node.DataDir != "" || !o.isNew() || o.node.InitialClusterState == "existing":
		return nil
	case o.dataDirTypo != "":
		slip = "the unknown key " + o.dataDirTypo + " seems meant for data-dir"
	case len(o.set) == 0:
		slip = "the file sets nothing"
	default:
		return nil
	}
	return fmt.Errorf("--config-file %s: %s: %w in ./%s; set data-dir, at the top level of the file", o.configFile, slip,
		errWouldFound, o.dataDir())
}

// foundingGauge tells doctor what the member would do if it lost its data.
func (o *options) foundingGauge() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "troupe_founds_if_empty", Help: "1 if the next start has --initial-cluster-state=new.",
	}, func() float64 {
		if o.nextClusterState() == "new" {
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
	state, _ := file.Value("initial-cluster-state") // a value of another type stops the start
	return cmp.Or(state, "new")
}
