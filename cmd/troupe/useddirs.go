package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"time"

	"troupe/cmd/node"
)

// keepUsedDirs keeps a member on the directories that it has been using. Keys of the configuration file are read
// regardless of their case, but an earlier release ignored a key such as Data-dir. A member that has run with that
// release has its files in the directories that the lower-case keys alone select. If it followed Data-dir, it would
// start empty or with older data.
func keepUsedDirs(keys map[string]json.RawMessage, o *options) {
	lower := func(key string) (value string) {
		_ = json.Unmarshal(keys[key], &value)
		return value
	}
	used, named := cmp.Or(lower("data-dir"), cmp.Or(lower("name"), node.Default().Name)+".etcd"), o.dataDir()
	if used != named && holdsMember(used) {
		other := used
		if !holdsMember(named) || lastWrite(used).After(lastWrite(named)) {
			o.node.DataDir, other = used, named
		}
		o.warn("--config-file %s: using the member's data in %s, because %s has none or older data; write name and "+
			"data-dir in lower case, and set data-dir to the directory that is meant", o.configFile, o.dataDir(), other)
	}
	inner := filepath.Join(o.dataDir(), "member", "wal")
	dir, kept := o.node.WALDir, o.dataDir() != named
	if dir != "" && lower("wal-dir") == "" && holdsWAL(inner) && (kept || !holdsWAL(dir)) {
		o.warn("--config-file %s: using the WAL in %s, because %s does not have this member's; remove the key, or move "+
			"the files and write wal-dir in lower case", o.configFile, inner, dir)
		o.node.WALDir = ""
	}
}

func holdsMember(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "member"))
	return !errors.Is(err, os.ErrNotExist)
}

// holdsWAL reports whether dir contains a WAL file. It also returns true if dir exists but cannot be read.
func holdsWAL(dir string) bool {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) == ".wal" {
			return true
		}
	}
	return err != nil && !errors.Is(err, os.ErrNotExist)
}

// lastWrite returns when the database in a data directory was last modified, or the zero time if there is none.
func lastWrite(dir string) time.Time {
	info, err := os.Stat(filepath.Join(dir, "member", "snap", "db"))
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}
