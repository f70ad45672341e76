// Package applyactor is the actor that turns committed entries into batches for the Machine. It owns the membership in
// force at each entry, and tells raft of each change before the batch goes on.
package applyactor
