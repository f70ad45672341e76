package main

import "flag"

func backupFlags(fs *flag.FlagSet, o *options) {
	c := &o.node.Backup
	fs.StringVar(&c.Dir, "backup-dir", c.Dir,
		"Directory for scheduled backups, outside the data directory; empty turns them off. Members may share it.")
	fs.DurationVar(&c.Interval, "backup-interval", c.Interval, "Time between backups, counted across restarts.")
	fs.IntVar(&c.Keep, "backup-keep", c.Keep, "How many of its own backups this member keeps; 0 keeps all.")
}
