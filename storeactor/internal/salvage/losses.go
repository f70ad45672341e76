package salvage

import (
	"fmt"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
)

// contents describes the content of each bucket for the messages of Losses. Losses does not report the buckets that are
// missing here, whose records a new cluster writes again (see renewable).
var contents = map[proto.Bucket]string{
	proto.BucketKey:       "keys and values",
	proto.BucketLease:     "leases (a key whose lease is lost never expires)",
	proto.BucketAuth:      "the settings of authentication",
	proto.BucketAuthUsers: "users",
	proto.BucketAuthRoles: "roles",
	proto.BucketMeta:      "the applied index and the compacted revision",
	proto.BucketCluster:   "the cluster's version and revoked client certificates (use the newest --client-crl-file)",
}

// Losses returns messages for the operator. Each message in lost describes data that a copy of the database lacks. Each
// message in unverified describes data in the copy that may be wrong.
func (d *Database) Losses() (lost, unverified []string) {
	if d.Verified {
		return nil, nil
	}
	if d.reader.failure != nil {
		unverified = append(unverified, fmt.Sprintf("Some pages could not be read (%v). They count as lost here, but "+
			"may be sound.", d.reader.failure))
	}
	if !d.checksummed() {
		unverified = append(unverified, "No usable checksums cover the database, so any record in it may be changed.")
	}
	for _, bucket := range dbfile.Buckets {
		if d.intact(bucket) || contents[bucket] == "" {
			continue
		}
		for _, gap := range d.gaps[bucket] {
			lost = append(lost, describeGap(bucket, gap))
		}
		if d.checksummed() {
			unverified = append(unverified, fmt.Sprintf("The checksum over %s fails. It cannot say which of the saved "+
				"records are changed, or whether others are missing.", contents[bucket]))
		}
	}
	if d.strays > 0 && !d.intact(proto.BucketKey) {
		unverified = append(unverified, fmt.Sprintf("%d versions from the unreadable revisions were found on other pages "+
			"and saved. They can bring back a key that was deleted before the last compaction.", d.strays))
	}
	return lost, unverified
}

func describeGap(bucket proto.Bucket, gap boltfile.Gap) string {
	name := func(key []byte, end string) string {
		switch {
		case key == nil:
			return end
		case bucket == proto.BucketKey:
			return fmt.Sprint("revision ", revisionOf(key))
		case bucket == proto.BucketLease:
			return fmt.Sprintf("%x", key)
		}
		return fmt.Sprintf("%q", key)
	}
	span := fmt.Sprintf("between %s and %s", name(gap.After, "the beginning"), name(gap.Before, "the end"))
	if bucket == proto.BucketKey {
		return "Writes " + span + " are unreadable. Their keys may be missing, outdated, or back after a deletion."
	}
	return fmt.Sprintf("Records of %s are unreadable %s.", contents[bucket], span)
}
