package datafiles

import "troupe/cmd/internal/walmatch"

// IsDamage reports whether an error from Open proves that the database, the WAL or a received snapshot is corrupt. It
// returns false if the error could have another cause: a wrong flag or mount, a lock, missing permissions, a full disk
// or an old file format.
func IsDamage(err error) bool { return walmatch.IsDamage(err) }
