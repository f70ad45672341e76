// Package fatal decides which failed starts are logged at level fatal.
//
// Scripts around etcd take that level to mean "delete the data directory and join again". So an error is marked only
// if etcd logs the same situation at that level:
//
//   - a TCP port cannot be bound, or the data directory or a WAL file cannot be written;
//   - a TLS port lacks a usable certificate, key or CA file, or a cipher suite is unknown;
//   - --auth-token, --auto-compaction-retention or --max-learners is invalid, or a variable conflicts with its flag;
//   - a member without a WAL cannot find or join its cluster, or its peers know that it has run before;
//   - the WAL has a garbled record, or another process has locked it.
//
// Unlike in etcd, a mismatch in the initial corruption check is not marked, because the member may have the last good
// copy. Nor is damage on a member with --initial-cluster-state=auto, which repairs itself where that is safe.
//
// There is one addition, where etcd panics: damage to the WAL hides applied entries, and a quorum of the other voters
// runs. Every other error stays unmarked: other mistakes in flags, a database that is damaged, locked or too old, and
// each refusal of a start that etcd attempts. integration/server/flags compares the levels with etcd's.
package fatal

import "slices"

type fatalError struct {
	error
	fatal bool
}

func (v fatalError) Unwrap() error { return v.error }

// Mark returns err with the same text, marked as fatal. It returns nil for nil.
func Mark(err error) error { return with(err, true) }

// Unmark hides a mark, for an error from a step that etcd would not have taken. It returns nil for nil.
func Unmark(err error) error { return with(err, false) }

func with(err error, fatal bool) error {
	if err == nil {
		return nil
	}
	return fatalError{err, fatal}
}

// Is reports whether err is marked. Joined errors must all be marked: etcd might have stopped at any of them.
func Is(err error) bool {
	switch e := err.(type) { //nolint:errorlint // errors.As would accept one mark among several errors
	case fatalError:
		return e.fatal
	case interface{ Unwrap() error }:
		return Is(e.Unwrap())
	case interface{ Unwrap() []error }:
		return !slices.ContainsFunc(e.Unwrap(), func(err error) bool { return !Is(err) })
	}
	return false
}
