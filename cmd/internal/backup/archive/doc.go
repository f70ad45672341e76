// Package archive is the format of continuous backups, and reads, describes and prunes them. docs/archive-format.md
// specifies it.
//
// A chain is an unbroken sequence of a cluster's committed raft entries, in numbered segments, with bases: copies of
// the database, in parts, from which the entries can be replayed. A series is the chains of one history, with a gap
// between each two. Objects are small and never change.
package archive

import (
	"filippo.io/age"

	"troupe/cmd/internal/backup/objectstore"
)

// ObjectBytes is the size before compression at which a segment or a part ends.
const ObjectBytes = 8 << 20

// Archive is the chains in one store.
type Archive struct {
	Store objectstore.Store
	// Identities decrypt payloads. Headers need none.
	Identities []age.Identity
}
