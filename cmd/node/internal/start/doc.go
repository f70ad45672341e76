// Package start decides what a member does with its files: serve, wait, withhold, repair, found a cluster or refuse.
//
// A file is sound, damaged or unknown. Unknown never leads to a write, a repair or a passed check. It leads to another
// look.
//
// A look has three steps. The Opener gathers the Facts, Decide finds their row in a table, and the Opener carries out
// what the row says. The member actor runs each look as a job, and decides when the next one is due.
//
// The facts come from the flags, the files, the archive and the peers. A look asks the peers at most once, and only
// where peers.go or bootstrap.go has a rule for its files. A founding is decided in the middle of opening the files,
// before the first of them is written, and the look then goes on with the new ones.
package start
