package pemfile

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

// EmptyFingerprint is the Fingerprint of no items.
const EmptyFingerprint = "none"

// Fingerprint returns the number and a short hash of items, which are the CAs or the revoked certificates in a file.
// Their order does not matter. Each member publishes the fingerprints of its files, and `troupectl doctor` compares
// them between members, and with the fingerprint of a file.
func Fingerprint(items []string) string {
	if len(items) == 0 {
		return EmptyFingerprint
	}
	items = slices.Compact(slices.Sorted(slices.Values(items)))
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", items))
	return fmt.Sprintf("%d with hash %x", len(items), sum[:6])
}

// RevokedItem returns the item that stands for a revoked certificate in a call of Fingerprint. serial is in
// hexadecimal.
func RevokedItem(serial, issuer string) string { return serial + " " + issuer }
