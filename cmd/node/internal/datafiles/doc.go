// Package datafiles opens or creates the database and the WAL of a member. It refuses files that do not belong
// together, and finishes what a crash or a restore has left half done.
package datafiles
