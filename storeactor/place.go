package storeactor

import "troupe/storeactor/internal/boltfile"

// Misplaced returns the path of a database from OpenBoltFile if the file was deleted, moved or mounted over. It
// returns "" if the file is still in place, or if that cannot be determined. It may block on the file system.
func Misplaced(file File) string {
	if f, ok := file.(*boltfile.File); ok && f.Misplaced() {
		return f.Path()
	}
	return ""
}
