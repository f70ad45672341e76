package authactor

import (
	"fmt"
	"hash/crc32"
	"slices"
)

// Digest returns a checksum of the access rules: whether authentication is on, the users with their roles, and the
// roles' permissions. It leaves out the auth revision and the password hashes, because those can differ between healthy
// members of a cluster that once ran an old etcd. Members of different releases compare their digests, so the
// computation must never change.
func (p *Policy) Digest() uint32 {
	var lines []string
	if p.Enabled() {
		lines = append(lines, "enabled")
	}
	if p != nil {
		for _, u := range p.users.Values() {
			lines = append(lines, fmt.Sprintf("user %x %x", u.record.Name, slices.Sorted(slices.Values(u.record.Roles))))
		}
		for _, r := range p.roles.Values() {
			lines = append(lines, fmt.Sprintf("role %x", r.record.Name))
			for _, k := range r.record.KeyPermission {
				lines = append(lines, fmt.Sprintf("grant %x %d %x %x", r.record.Name, k.PermType, k.Key, k.RangeEnd))
			}
		}
	}
	slices.Sort(lines)
	return crc32.ChecksumIEEE(fmt.Append(nil, lines))
}
