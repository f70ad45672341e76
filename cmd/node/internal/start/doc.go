// Package start decides what a member does with its files: serve, wait, withhold, repair or refuse.
//
// A file is sound, damaged or unknown. Unknown never leads to a write, a repair or a passed check. It leads to another
// look.
//
// A look has three steps. The Opener gathers the Facts, Decide finds their row in a table, and the Opener carries out
// what the row says. The member actor runs each look as a job, and decides when the next one is due.
package start
