//go:build !linux

package boltfile

import (
	"errors"
	"os"
)

// prefetch does nothing on these systems.
func prefetch(*os.File, int64, int64) {}

func populate(uintptr, uintptr) error { return errors.ErrUnsupported }

// majorFaults is not needed without prefetch.
func majorFaults() int64 { return 0 }

// syncData syncs the data of a file.
func syncData(file *os.File) error { return file.Sync() }

// isLastReference is false where the kernel cannot tell whether somebody else has a file open.
func isLastReference(*os.File) bool { return false }

// reopen is not needed without isLastReference.
func reopen(*os.File) (*os.File, error) { return nil, errors.ErrUnsupported }

func reopenDirect(*os.File, Options) (*os.File, error) { return nil, errors.ErrUnsupported }
