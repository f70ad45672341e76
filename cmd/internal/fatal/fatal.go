// Package fatal decides which startup errors are logged at level fatal.
//
// Scripts that manage etcd take that level to mean "delete the data directory and join again". So an error is marked as
// fatal only if etcd logs the same situation at that level:
//
//   - A TCP port cannot be bound, or the data directory or a WAL file cannot be written.
//   - A TLS port lacks a usable certificate, key or CA file, or a cipher suite is unknown.
//   - --auth-token, --auto-compaction-retention or --max-learners is invalid, or an environment variable conflicts with
//     its flag.
//   - A member without a WAL cannot find or join its cluster, or its peers know that it has run before.
//   - The WAL has a garbled record, or another process has locked the WAL.
//
// Two errors are not marked, although etcd logs them as fatal:
//
//   - A mismatch in the initial corruption check, because the member may have the last good copy of the data.
//   - Corruption on a member with --initial-cluster-state=auto, because such a member repairs itself where that is
//     safe.
//
// One error is marked although etcd panics instead: a corrupt WAL has lost entries that were already applied, and
// enough of the other voters are running to form a quorum.
//
// Every other error stays unmarked. That includes other mistakes in flags, and a database that is corrupt, locked or
// too old. It also includes every case in which troupe refuses to start but etcd would try. The tests in
// integration/server/flags compare troupe's log levels with etcd's.
package fatal

import "slices"

type fatalError struct {
	error
	fatal bool
}

func (v fatalError) Unwrap() error { return v.error }

// Mark returns err with the same text, marked as fatal. It returns nil for nil.
func Mark(err error) error { return with(err, true) }

// Unmark wraps err so that it does not count as fatal, even if it wraps a marked error. Use it for an error from a step
// that etcd would not have taken. It returns nil for nil.
func Unmark(err error) error { return with(err, false) }

func with(err error, fatal bool) error {
	if err == nil {
		return nil
	}
	return fatalError{err, fatal}
}

// Is reports whether err is marked as fatal. A joined error counts only if all of its errors are marked, because etcd
// might have stopped at any one of them.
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
