//go:build !compat && !long && !kubernetes

package harness

// peersAllowed is false in the default tier, which must pass with Go alone and build nothing but troupe.
const peersAllowed = false
