package main

import (
	"flag"
	"slices"
	"strings"
)

// backingUp reports whether a flag or a TROUPE_* variable turns the continuous backup on.
func backingUp(variables []variable, given []string) bool {
	return slices.Contains(given, "backup-url") || slices.ContainsFunc(variables, func(v variable) bool {
		return v.flag == "backup-url" && !strings.HasPrefix(v.key, "ETCD_")
	})
}

func continuousBackupFlags(fs *flag.FlagSet, o *options) {
	c := &o.node.Archive
	fs.StringVar(&c.URL, "backup-url", c.URL,
		"Directory or s3://bucket/prefix for continuous backup; empty turns it off. Give all members the same.")
	fs.StringVar(&c.CredentialsFile, "backup-credentials-file", c.CredentialsFile,
		"File with the keys for S3, in AWS's format; by default they come from the AWS_* variables.")
	fs.StringVar(&c.EncryptTo, "backup-encrypt-to", c.EncryptTo,
		"Public age keys, separated by commas, to which the archive is encrypted.")
	fs.DurationVar(&c.FlushInterval, "backup-flush-interval", c.FlushInterval,
		"Time between uploads of new entries. The loss of all members loses at most three times that.")
	fs.DurationVar(&c.BaseInterval, "backup-base-interval", c.BaseInterval,
		"Longest time between two copies of the whole database.")
	fs.DurationVar(&c.Retention, "backup-retention", c.Retention, "Age of the oldest moment that is kept; 0 keeps all.")
	r := &o.node.InitialRestore
	fs.StringVar(&r.RestorePoint, "initial-restore", r.RestorePoint,
		"With --initial-cluster-state=auto, what to restore from "+
			"--backup-url when all members are empty: latest, a revision, or a time with its date.")
	fs.StringVar(&r.Chain, "initial-restore-chain", r.Chain, "The only chain that --initial-restore uses.")
	fs.StringVar((*string)(&r.Users), "initial-restore-users", string(r.Users), "Which users and roles an earlier "+
		"--initial-restore gets if they have changed since: moment or latest. Without a choice, it waits.")
	fs.StringVar(&r.IdentityFile, "initial-restore-identity-file", r.IdentityFile,
		"File with the age secret keys for --initial-restore; it is read only by a restore.")
}
