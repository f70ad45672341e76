package storeactor

import "troupe/storeactor/internal/boltfile"

// Misplaced returns the path of a database from OpenBoltFile if it was deleted, moved or mounted over. It returns "" if
// the database is in place, and if that cannot be told. It may wait for the file system.
func Misplaced(file File) string {
	if f, ok := file.(*boltfile.File); ok && f.Misplaced() {
		return f.Path()
	}
	return ""
}
