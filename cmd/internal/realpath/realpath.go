// Package realpath gives each file one name, so that paths can be compared however the user has spelled them.
package realpath

import "path/filepath"

// Of makes path absolute, and resolves its symbolic links. If only a leading part of path exists, Of resolves the links
// in that part, and keeps the rest as it is.
func Of(path string) string {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return filepath.Clean(path)
	}
	if resolved, err := filepath.EvalSymlinks(absolute); err == nil {
		return resolved
	}
	parent := filepath.Dir(absolute)
	if parent == absolute {
		return absolute
	}
	return filepath.Join(Of(parent), filepath.Base(absolute))
}
