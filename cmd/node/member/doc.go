// Package member is the actor that takes a member from its start to its stop. The actor opens the data directory
// through an Opener, and runs the periodic jobs. It decides whether clients are served, and publishes that through
// package serving. It also stores findings, which are records of faults in the member's files.
//
// The actor's core is a pure state machine with one function for each State. Any work that may block, such as a
// proposal or a request to a peer, is a Task. The shell around the core runs a Task as a job, whose result comes back
// as a message.
//
// Raft wakes the actor when leadership changes. The store wakes it when the membership changes, or when an index that
// the actor waits for has been applied. Each turn of the actor begins by reading the current Facts.
package member
