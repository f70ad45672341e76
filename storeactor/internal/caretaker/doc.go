// Package caretaker is the store's maintenance actor. It compacts and defragments automatically, warns before the
// database reaches its quota, and disarms the NOSPACE alarm when there is space again. The actor reads the store's
// published state on a timer, and acts by proposing raft entries or by requesting a defragmentation from the store.
// Three pure types make the decisions: autoCompactor, defragPlanner and quotaWatch.
//
// The actor also records when the cluster reached each revision, so that users can find out when a key changed. See
// timeRecorder.
package caretaker
