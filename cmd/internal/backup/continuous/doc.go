// Package continuous implements the format of continuous backups, and reads, describes and prunes them. FORMAT.md
// specifies the format.
//
// A backup consists of small objects that never change. The package uses these terms, from the smallest to the largest:
//
//   - A restore point is the cluster's state after one raft entry, with its revision and time.
//   - A segment is a numbered object with committed entries.
//   - A base backup is a copy of the database. It is stored in several objects, called parts.
//   - A chain is an unbroken sequence of segments, with the base backups onto which they are replayed. The head of a
//     chain is its last segment.
//   - A span is a range of a chain in which every restore point can be restored.
//   - A run is a range of consecutive segments whose times one process has recorded without a break; see RunHeader.
//   - A series is the chains that members have written one after the other. A gap separates each chain from the next.
//   - A timeline is all the series that hold the past of one cluster.
//   - The owner is the set of members whose clusters may write to the backup; see Owner.
package continuous

import (
	"filippo.io/age"

	"troupe/cmd/internal/backup/objectstore"
)

// ObjectBytes is the uncompressed size at which a writer ends a segment, or a part of a base backup.
const ObjectBytes = 8 << 20

// Backup gives access to all chains in one object store.
type Backup struct {
	Store objectstore.Store
	// Identities are the secret keys that decrypt payloads. Headers can be read without a key.
	Identities []age.Identity
}
