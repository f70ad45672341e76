package mvcc

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// Restored is everything a start reads from the file, and the read handle that belongs to it. Restore makes
// it; Spawn takes it over, with the handle's one reference.
type Restored struct {
	// Index and Term are the consistent index and its term; both 0 in a fresh file.
	Index proto.Index
	Term  proto.Term
	// ConfState is the decoded confState record, nil when there is none.
	ConfState *raftpb.ConfState
	// Scheduled and Finished are the compaction records, -1 when there is none: a compaction at 0 is legal, once.
	Scheduled, Finished proto.Revision
	// Keys is what the index builder made of the key bucket.
	Keys *RestoredKeys
	// Leases is the lease bucket.
	Leases []proto.Lease
	// Alarms is the alarm bucket.
	Alarms []codec.Alarm
	// Membership holds members, removed ids, cluster version and downgrade; ClusterID is not in the file and stays 0.
	Membership *proto.Membership
	// AuthEnabled and AuthRevision are the auth bucket's.
	AuthEnabled  bool
	AuthRevision uint64
	// View is a read handle on what was read, Sizes its sizes.
	View  dbfile.FileView
	Sizes dbfile.FileSizes

	// AuthRecords are the records of the three auth buckets.
	AuthRecords []proto.BucketWrite
}

// Restore reads everything a start needs out of the file, written by us or by etcd 3.4 or later. cacheBytes bounds
// the values that are kept in memory later; 0 is the default. On success the caller owns the read handle in the answer.
// A file without auth revision gets revision 1, as etcd does at its start.
func Restore(file dbfile.File, cacheBytes int64) (*Restored, error) {
	var keys *keyLoader
	if f, ok := file.(*boltfile.File); ok {
		keys, _ = f.TakeLoader().(*keyLoader)
	}
	if err := writeAuthRevision(file); err != nil {
		return nil, err
	}
	view, err := file.View()
	if err != nil {
		return nil, err
	}
	r := &Restored{View: view, Sizes: file.Sizes()}
	if err := r.read(keys, cacheBytes); err != nil {
		view.Release()
		if f, ok := file.(*boltfile.File); ok {
			err = boltfile.WithRecoveryAdvice(fmt.Errorf("read %s: %w", f.Path(), err))
		}
		return nil, err
	}
	return r, nil
}

// writeAuthRevision writes the first auth revision, in a commit of its own that is skipped when there is one.
func writeAuthRevision(file dbfile.File) error {
	view, err := file.View()
	if err != nil {
		return err
	}
	_, found, err := view.Append(nil, proto.BucketAuth, schema.AuthRevisionKey)
	view.Release()
	if err != nil || found {
		return err
	}
	first := binary.BigEndian.AppendUint64(nil, 1)
	return dbfile.Commit(file.Begin,
		proto.BucketWrite{Bucket: proto.BucketAuth, Key: schema.AuthRevisionKey, Value: first})
}

// read fills everything in. keys has the key bucket already, unless it is nil. Leases come before keys, because a key's
// lease is attached while the index is finished.
func (r *Restored) read(keys *keyLoader, cacheBytes int64) error {
	if err := r.readSmallBuckets(); err != nil {
		return err
	}
	if keys == nil {
		keys = &keyLoader{}
		add := keys.Part()
		err := r.View.Scan(proto.BucketKey, nil, nil, func(key, value []byte) bool {
			add(key, value)
			return true
		})
		if err != nil {
			return err
		}
	}
	if err := keys.damage(); err != nil {
		return err
	}
	builder := newIndexBuilder(cacheBytes)
	mergeRuns(keys.takeRuns(), builder.add)
	r.Keys = builder.finish(r.Leases)
	return nil
}

// readSmallBuckets reads all buckets but the key bucket.
func (r *Restored) readSmallBuckets() error {
	for _, part := range []func() error{
		r.readMeta, r.readLeases, r.readAlarms, r.readMembers, r.readCluster, r.readAuth, r.readAuthRecords,
	} {
		if err := part(); err != nil {
			return err
		}
	}
	return nil
}

// RestoredRevision is the store's revision: a compaction may have deleted the last record.
func RestoredRevision(r *Restored) proto.Revision {
	return max(r.Keys.revision, r.Scheduled, r.Finished, 1)
}

// record reads one record; nil when there is none, not when it is empty.
func (r *Restored) record(bucket proto.Bucket, key []byte) ([]byte, error) {
	value, found, err := r.View.Append([]byte{}, bucket, key)
	if err != nil || !found {
		return nil, err
	}
	return value, nil
}

// number reads an 8-byte record; 0 when there is none.
func (r *Restored) number(bucket proto.Bucket, key []byte) (uint64, error) {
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

func (r *Restored) readMeta() error {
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

// each runs f for every record of a bucket and stops at the first error, which it reports with its place.
func (r *Restored) each(bucket proto.Bucket, f func(key, value []byte) error) error {
	var bad error
	err := r.View.Scan(bucket, nil, nil, func(key, value []byte) bool {
		if err := f(key, value); err != nil {
			bad = damagedRecord(bucket, key, err)
		}
		return bad == nil
	})
	return cmp.Or(bad, err)
}

func (r *Restored) readLeases() error {
	return r.each(proto.BucketLease, func(key, value []byte) error {
		if len(key) != 8 {
			return errors.New("the key of a lease has 8 bytes")
		}
		var record proto.LeaseRecord
		if err := gproto.Unmarshal(value, &record); err != nil {
			return err
		}
		r.Leases = append(r.Leases, proto.Lease{
			ID: proto.LeaseID(record.GetId()), TTL: record.GetTtl(), Remaining: record.GetRemainingTtl(),
		})
		return nil
	})
}

func (r *Restored) readAlarms() error {
	return r.each(proto.BucketAlarm, func(key, _ []byte) error {
		var record pb.AlarmMember
		if err := gproto.Unmarshal(key, &record); err != nil {
			return err
		}
		r.Alarms = append(r.Alarms, codec.Alarm{Member: proto.MemberID(record.GetMemberID()), Type: record.GetAlarm()})
		return nil
	})
}

func (r *Restored) readMembers() error {
	r.Membership = &proto.Membership{}
	err := r.each(proto.BucketMembers, func(key, value []byte) error {
		id, err := strconv.ParseUint(string(key), 16, 64)
		if err != nil {
			return err
		}
		var member proto.Member
		if err := json.Unmarshal(value, &member); err != nil {
			return err
		}
		if member.ID != proto.MemberID(id) {
			return fmt.Errorf("the record is of member %s", member.ID)
		}
		r.Membership.Members = append(r.Membership.Members, member)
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
	// The file's order is that of the hex texts, which have no leading zeros.
	slices.SortFunc(r.Membership.Members, func(a, b proto.Member) int { return cmp.Compare(a.ID, b.ID) })
	slices.Sort(r.Membership.Removed)
	return err
}

func (r *Restored) readCluster() error {
	version, err := r.record(proto.BucketCluster, schema.ClusterVersionKey)
	if err != nil {
		return err
	}
	vacancy, err := r.record(proto.BucketCluster, schema.ClusterVacancyKey)
	if err != nil {
		return err
	}
	r.Membership.ClusterVersion, r.Membership.Vacancy = string(version), string(vacancy)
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

func (r *Restored) readAuth() error {
	enabled, err := r.record(proto.BucketAuth, schema.AuthEnabledKey)
	if err != nil {
		return err
	}
	r.AuthEnabled = len(enabled) == 1 && enabled[0] == 1
	r.AuthRevision, err = r.number(proto.BucketAuth, schema.AuthRevisionKey)
	return err
}

// WarnOfUnsoundKeys logs what the index builder found wrong.
func WarnOfUnsoundKeys(log zerolog.Logger, k *RestoredKeys) {
	if k.unknownLeases > 0 || k.damaged > 0 {
		log.Error().Int("keys-with-unknown-lease", k.unknownLeases).Int("damaged-values", k.damaged).
			Msg("the restored keys are not all sound")
	}
}
