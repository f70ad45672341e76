// Package replay rebuilds a cluster's database at a moment of a continuous backup, offline and with a member's own
// state machine. No timer runs, so a lease ends only where the log revokes it.
//
// Choose finds the bases from which a target can be reached. A replay downloads one and then has three stages: a
// goroutine reads and decodes segments, the store executes one batch at a time, and its backend commits without
// syncing. The revision is compared with the End of each segment.
package replay
