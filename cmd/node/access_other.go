//go:build !unix

package node

// checkAccess leaves it to the first file operation to report missing permissions on this system.
func checkAccess(*Config) error { return nil }
