//go:build !unix

package datafiles

import "troupe/cmd/node/internal/config"

// CheckAccess leaves it to the first file operation to report missing permissions on this system.
func CheckAccess(*config.Config) error { return nil }
