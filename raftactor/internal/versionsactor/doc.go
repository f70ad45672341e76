// Package versionsactor is the actor with which a leader keeps the cluster version: it follows the members' programs
// upwards, and goes down during a downgrade.
package versionsactor
