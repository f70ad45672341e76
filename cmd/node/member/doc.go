// Package member is the actor that leads a member from its start to its stop. It opens the data directory through an
// Opener, decides whether clients are served, which it publishes through package serving, stores findings, and runs the
// background duties.
//
// The core is pure and has one function per State. What may wait, such as a proposal or a request to a peer, is a Task:
// the shell runs it as a job, which ends as a message. Raft wakes the actor when leadership changes, and the store when
// the membership changes or an awaited index is applied. Each turn begins with the current Facts.
package member
