package datafiles

import "troupe/cmd/internal/walmatch"

// IsDamage reports whether an error of Open confirms that the database, the WAL or a received snapshot is damaged. It
// is false if a flag, a mount, a lock, a permission, a full disk or an old format can explain the error.
func IsDamage(err error) bool { return walmatch.IsDamage(err) }
