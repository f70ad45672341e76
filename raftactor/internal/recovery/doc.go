// Package recovery reads and changes a member's log while no actor runs: the checks and repairs of a start, a forced
// new cluster, and the log of a restored member.
package recovery
