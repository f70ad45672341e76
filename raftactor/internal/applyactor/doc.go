// Package applyactor is the actor that converts committed entries into batches for the state machine. It tracks the
// membership that is in force at each entry. It reports each membership change to raft before it passes the batch to
// the state machine.
package applyactor
