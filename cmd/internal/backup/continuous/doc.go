// Package continuous is the format of continuous backups, and reads, describes and prunes them. FORMAT.md
// specifies it.
//
// Objects are small and never change. The terms, from the smallest to the largest:
//
//   - A moment is the cluster's state after one raft entry, with its revision and time.
//   - A segment is a numbered object with committed entries. A base is a copy of the database, stored in parts.
//   - A chain is an unbroken sequence of segments, with the bases to replay them from. Its head is its last segment.
//   - A span is the moments of a chain that can be restored.
//   - A run is consecutive segments that one process has dated without a break; see RunHeader.
//   - A series is the chains that members have written one after the other, with a gap between each two.
//   - A history is the series that hold the past of one cluster.
//   - The owner is the members whose clusters may write to the archive; see Owner.
package continuous

import (
	"filippo.io/age"

	"troupe/cmd/internal/backup/objectstore"
)

// ObjectBytes is the size before compression at which a segment or a part ends.
const ObjectBytes = 8 << 20

// Backup is the chains in one store.
type Backup struct {
	Store objectstore.Store
	// Identities decrypt payloads. Headers need none.
	Identities []age.Identity
}
