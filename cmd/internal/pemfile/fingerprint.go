package pemfile

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

// EmptyFingerprint is the Fingerprint of no items.
const EmptyFingerprint = "none"

// Fingerprint is a short hash of the CAs or the revoked certificates in a file, in any order. Members publish it, and
// doctor compares it with other members' and with a file's.
func Fingerprint(items []string) string {
	if len(items) == 0 {
		return EmptyFingerprint
	}
	items = slices.Compact(slices.Sorted(slices.Values(items)))
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", items))
	return fmt.Sprintf("%d with hash %x", len(items), sum[:6])
}

// RevokedItem names a revoked certificate for Fingerprint. The serial number is in hexadecimal.
func RevokedItem(serial, issuer string) string { return serial + " " + issuer }
