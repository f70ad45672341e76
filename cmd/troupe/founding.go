package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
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
