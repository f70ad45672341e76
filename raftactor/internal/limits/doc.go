// Package limits holds the bounds that raft's core, its mailbox and apply share, each with its reason. They are in one
// place because they depend on each other.
package limits
