// Package damage damages the files of real members, and checks that no client ever gets wrong data.
//
// A round injects one fault into the database, a WAL segment or a snapshot file of one member: a flipped bit, a zeroed
// sector or page, a stale or misplaced page, a truncation, or a missing file. Nine in ten are aimed at bytes in use.
// The member is stopped, killed, running, running with an empty value cache, or the leader of a member that is behind.
// A seed decides the fault, but not the timing, and so not what lies at the chosen place.
//
// Writes compare and return the previous values. They are recorded, and so are lists, reads of old revisions, watches,
// and every version in each downloaded snapshot and each restore from the archive. Package history judges them after
// each round. The leases, a user and a role are compared directly. A damaged member may fail any call.
//
// Three members run with --initial-cluster-state=auto, and a supervisor restarts one that exits. They must become three
// ready voters again, with every acknowledged write. A sole member must serve the right data, or refuse to start.
// If a running member has not been replaced by then, the round restarts it, to bring out damage that nothing has read.
//
// A member refuses a repair while it keeps the files of two earlier ones. So the campaign deletes those files after
// each repair, when the cluster is whole again. It does not test damage that recurs, or two damaged members at once.
//
// "just campaign damage keep=DIR" saves the logs of failed rounds, and the files before and after the fault.
package damage
