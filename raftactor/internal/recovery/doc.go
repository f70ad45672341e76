// Package recovery reads and changes a member's log while no actor runs. It checks and repairs the log at a start,
// implements --force-new-cluster, and creates the log of a restored member.
package recovery
