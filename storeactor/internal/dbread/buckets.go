// Package dbread decodes and checks the records of a whole database. It is used at a member's start, for a received
// snapshot and for a backup. It writes nothing.
package dbread

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/proto/gogo"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// Buckets is the decoded content of all buckets except the key bucket.
type Buckets struct {
	// View is the read transaction from which Read fills the other fields.
	View dbfile.FileView

	// Index and Term are the consistent index and its term. Both are 0 in a new database.
	Index proto.Index
	Term  proto.Term
	// ConfState is the decoded confState record, nil when there is none.
	ConfState *raftpb.ConfState
	// Scheduled and Finished are the revisions of the last scheduled and the last finished compaction. A missing record is
	// -1 and not 0, because a first compaction at revision 0 is legal.
	Scheduled, Finished proto.Revision
	// Leases is the content of the lease bucket.
	Leases []proto.Lease
	// Alarms is the content of the alarm bucket.
	Alarms []codec.Alarm
	// Membership is read from the buckets members, members_removed and cluster. It includes the members, the IDs of
	// removed members, the cluster version and the target of a downgrade. Its ClusterID stays 0, because the database does
	// not contain the cluster's ID.
	Membership *proto.Membership
	// AuthEnabled and AuthRevision are the two settings in the auth bucket.
	AuthEnabled  bool
	AuthRevision uint64
	// AuthRecords are the records of the three auth buckets.
	AuthRecords []proto.BucketWrite
}

// Read reads all buckets but the key bucket.
func (r *Buckets) Read() error {
	for _, part := range []func() error{
		r.readMeta, r.readLeases, r.readAlarms, r.readMembers, r.readCluster, r.readAuth, r.readAuthRecords,
	} {
		if err := part(); err != nil {
			return err
		}
	}
	return nil
}

// record returns the value of one record. The result is nil if the record does not exist, and an empty non-nil slice if
// its value is empty.
func (r *Buckets) record(bucket proto.Bucket, key []byte) ([]byte, error) {
	value, found, err := r.View.Append([]byte{}, bucket, key)
	if err != nil || !found {
		return nil, err
	}
	return value, nil
}

// number reads a record that is an 8-byte big-endian number. It returns 0 if the record does not exist.
func (r *Buckets) number(bucket proto.Bucket, key []byte) (uint64, error) {
	value, err := r.record(bucket, key)
	if err != nil || value == nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, damagedRecord(bucket, key, fmt.Errorf("%d bytes instead of 8", len(value)))
	}
	return binary.BigEndian.Uint64(value), nil
}

func damagedRecord(bucket proto.Bucket, key []byte, err error) error {
	return fmt.Errorf("%w: bucket %s, key %q: %w", dbfile.ErrDamaged, bucket, key, err)
}

func (r *Buckets) readMeta() error {
	index, err := r.number(proto.BucketMeta, schema.MetaConsistentIndex)
	if err != nil {
		return err
	}
	term, err := r.number(proto.BucketMeta, schema.MetaTerm)
	if err != nil {
		return err
	}
	r.Index, r.Term = proto.Index(index), proto.Term(term)
	compactions, err := schema.ReadCompactions(r.View)
	if err != nil {
		return err
	}
	r.Scheduled, r.Finished = compactions.Scheduled, compactions.Finished
	conf, err := r.record(proto.BucketMeta, schema.MetaConfState)
	if err != nil || conf == nil {
		return err
	}
	r.ConfState = &raftpb.ConfState{}
	if err := json.Unmarshal(conf, r.ConfState); err != nil {
		return damagedRecord(proto.BucketMeta, schema.MetaConfState, err)
	}
	return nil
}

// each calls f for every record of a bucket. It stops at the first error of f, and returns that error as corruption,
// with the bucket and the key of the record.
func (r *Buckets) each(bucket proto.Bucket, f func(key, value []byte) error) error {
	var bad error
	err := r.View.Scan(bucket, nil, nil, func(key, value []byte) bool {
		if err := f(key, value); err != nil {
			bad = damagedRecord(bucket, key, err)
		}
		return bad == nil
	})
	return cmp.Or(bad, err)
}

func (r *Buckets) readLeases() error {
	return r.each(proto.BucketLease, func(key, value []byte) error {
		if len(key) != 8 {
			return errors.New("the key of a lease has 8 bytes")
		}
		var record proto.LeaseRecord
		if err := gogo.UnmarshalStored(value, &record); err != nil {
			return err
		}
		r.Leases = append(r.Leases, proto.Lease{
			ID: proto.LeaseID(record.GetId()), TTL: record.GetTtl(), Remaining: record.GetRemainingTtl(),
		})
		return nil
	})
}

func (r *Buckets) readAlarms() error {
	return r.each(proto.BucketAlarm, func(key, _ []byte) error {
		var record pb.AlarmMember
		if err := gogo.UnmarshalStored(key, &record); err != nil {
			return err
		}
		r.Alarms = append(r.Alarms, codec.Alarm{Member: proto.MemberID(record.GetMemberID()), Type: record.GetAlarm()})
		return nil
	})
}

func (r *Buckets) readMembers() error {
	r.Membership = &proto.Membership{}
	err := r.each(proto.BucketMembers, func(key, value []byte) error {
		id, err := strconv.ParseUint(string(key), 16, 64)
		if err != nil {
			return err
		}
		var member proto.StoredMember
		if err := json.Unmarshal(value, &member); err != nil {
			return err
		}
		if member.ID != proto.MemberID(id) {
			return fmt.Errorf("the record is of member %s", member.ID)
		}
		r.Membership.Members = append(r.Membership.Members, member.Member)
		if member.Settings != nil {
			if r.Membership.Settings == nil {
				r.Membership.Settings = map[proto.MemberID]*proto.MemberSettings{}
			}
			r.Membership.Settings[member.ID] = member.Settings
		}
		return nil
	})
	if err != nil {
		return err
	}
	err = r.each(proto.BucketMembersRemoved, func(key, _ []byte) error {
		id, err := strconv.ParseUint(string(key), 16, 64)
		r.Membership.Removed = append(r.Membership.Removed, proto.MemberID(id))
		return err
	})
	// The buckets are ordered by the IDs in hexadecimal without leading zeros, which is not numerical order.
	slices.SortFunc(r.Membership.Members, func(a, b proto.Member) int { return cmp.Compare(a.ID, b.ID) })
	slices.Sort(r.Membership.Removed)
	return err
}

func (r *Buckets) readCluster() error {
	version, err := r.record(proto.BucketCluster, schema.ClusterVersionKey)
	if err != nil {
		return err
	}
	pendingReplacement, err := r.record(proto.BucketCluster, schema.ClusterPendingReplacementKey)
	if err != nil {
		return err
	}
	r.Membership.ClusterVersion, r.Membership.Vacancy = string(version), string(pendingReplacement)
	if err := r.readRevocations(); err != nil {
		return err
	}
	value, err := r.record(proto.BucketCluster, schema.ClusterDowngradeKey)
	if err != nil || value == nil {
		return err
	}
	var downgrade struct {
		Target  string `json:"target-version"`
		Enabled bool   `json:"enabled"`
	}
	if err := json.Unmarshal(value, &downgrade); err != nil {
		return damagedRecord(proto.BucketCluster, schema.ClusterDowngradeKey, err)
	}
	if downgrade.Enabled {
		r.Membership.DowngradeTarget = downgrade.Target
	}
	return nil
}

func (r *Buckets) readRevocations() error {
	records := map[string]proto.RevocationRecord{}
	err := r.each(proto.BucketCluster, func(key, value []byte) error {
		id, isRevocation := strings.CutPrefix(string(key), proto.RevocationKeyPrefix)
		if !isRevocation {
			return nil
		}
		record, ok := proto.DecodeRevocationRecord(id, value)
		if !ok {
			return errors.New("the revocations do not match their hash")
		}
		records[id] = record
		return nil
	})
	if len(records) > 0 {
		r.Membership.Revocations = &proto.Revocations{Records: records}
	}
	return err
}

func (r *Buckets) readAuth() error {
	enabled, err := r.record(proto.BucketAuth, schema.AuthEnabledKey)
	if err != nil {
		return err
	}
	r.AuthEnabled = len(enabled) == 1 && enabled[0] == 1
	r.AuthRevision, err = r.number(proto.BucketAuth, schema.AuthRevisionKey)
	return err
}

// readAuthRecords copies the three auth buckets, and checks that users and roles can be decoded.
func (r *Buckets) readAuthRecords() error {
	for _, bucket := range []proto.Bucket{proto.BucketAuth, proto.BucketAuthRoles, proto.BucketAuthUsers} {
		err := r.each(bucket, func(key, value []byte) error {
			r.AuthRecords = append(r.AuthRecords, proto.BucketWrite{Bucket: bucket, Key: bytes.Clone(key),
				Value: bytes.Clone(value)})
			return checkAuthRecord(bucket, key, value)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func checkAuthRecord(bucket proto.Bucket, key, value []byte) error {
	var record interface {
		gproto.Message
		GetName() []byte
	}
	switch bucket {
	case proto.BucketAuthUsers:
		record = &authpb.User{}
	case proto.BucketAuthRoles:
		record = &authpb.Role{}
	default:
		return nil
	}
	if err := gogo.UnmarshalStored(value, record); err != nil {
		return err
	}
	if !bytes.Equal(record.GetName(), key) {
		// The error does not quote the name, because a corrupt name may extend into the password hash.
		return errors.New("the record holds another name")
	}
	return nil
}
