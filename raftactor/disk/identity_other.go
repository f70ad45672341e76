//go:build unix && !linux && !darwin

package disk

// Identity cannot tell on these systems.
func (o *osFile) Identity() (Identity, error) { return 0, nil }
