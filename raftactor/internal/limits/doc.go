// Package limits defines the limits that raft's core, its mailbox and the apply actor share, each with its reason. They
// are in one place because they depend on each other.
package limits
