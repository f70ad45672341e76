// Package versionsactor is the actor with which a leader maintains the cluster version. The actor raises that version
// as the members' programs are upgraded, and lowers it during a downgrade.
package versionsactor
