//go:build unix && !linux && !darwin

package disk

// Identity always returns 0 on these systems, which means that the file's identity is unknown.
func (o *osFile) Identity() (Identity, error) { return 0, nil }
