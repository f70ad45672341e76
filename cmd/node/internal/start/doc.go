// Package start decides what a starting member does with its data directory. The member may serve the files, wait and
// try again, keep running without serving them, repair itself, bootstrap a cluster, or exit with an error.
//
// A file is intact, corrupt, or in an unknown condition, for example because a read has failed. An unknown condition
// never leads to a write or a repair, and never counts as a passed check. It leads to another start attempt, unless
// retrying cannot help (see lasting.go).
//
// A start attempt has three steps. The Opener gathers the Facts, Decide finds the matching row in a decision table, and
// the Opener carries out the row's action. The member actor runs each attempt as a job, and decides when the next
// attempt is due.
//
// The facts come from the flags, the files, the continuous backup and the peers. An attempt queries the peers at most
// once, and only if a rule in peers.go or bootstrap.go applies to its files. The decision to bootstrap is made while
// the files are being opened, before the first of them is written. The same attempt then continues with the new files.
package start
