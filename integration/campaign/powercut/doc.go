// Package powercut cuts the power of members that run on real file systems. It needs Linux and root.
//
// Each member, the archive and the target of restores has an ext4 or XFS image on a loop device, in a private mount
// namespace. A cut kills the processes, shuts the file system down without flushing its journal, and mounts it again.
// That loses what was not synced. Before one cut in three, random pages are written back, which tears unsynced writes.
//
// After each cut every member must start, hold every acknowledged write, compaction and membership change, and have the
// same hash. The archive must verify, and restore the revision that the members reported as archived. A backup or a
// restore that reported success must be whole.
//
// Cuts fall during writes, compactions, defragmentations, snapshot installs, membership changes, restores and
// archiving. Each cluster takes 48. The host needs loop devices and mkfs.ext4, or mkfs.xfs with fs=xfs.
//
// The writes are recorded, and so is a read of all keys after each cut and from each restored copy. Package history
// judges them. A failure lists the cuts with their times in that history.
//
// The method does not tear a sector or reorder the writes in a disk's cache. A missing sync of a directory shows only
// if no other sync commits the journal before the cut. A cluster rarely lives long enough to fill a WAL segment.
// The simulators cover these.
package powercut
