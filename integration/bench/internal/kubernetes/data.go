package kubernetes

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"sync/atomic"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"troupe/integration/bench/internal/rpc"
)

const (
	nodeLeaseBytes, podBytes, eventBytes = 500, 10_000, 700
	nodeLeaseSeconds                     = 10
	// A replaced pod causes this many writes of pods and of events.
	podWrites, eventWrites = 5, 4
	namespaces             = 1000
	// recordOverhead is roughly what the database needs for a record besides its value.
	recordOverhead = 300
	// seedBatchBytes is the size of one transaction of the starting database.
	seedBatchBytes = 16 << 20
)

// resource is one type of Kubernetes object.
type resource struct {
	prefix, nameFormat string
	valueBytes         int
	perSecond          float64
	watched            bool
	// revisions holds the mod revision of each object.
	revisions []atomic.Int64
	// order is the order in which objects are updated, and updates counts them.
	order   order
	updates atomic.Int64
}

// resources returns the objects of a cluster, with their number scaled by scale and their updates by scale times rate.
func (s kubeSize) resources(scale, rate float64) []*resource {
	all := []*resource{
		{
			prefix: "/registry/leases/", nameFormat: "kube-node-lease/node-%03[1]d-%08[2]x", valueBytes: nodeLeaseBytes,
			perSecond: float64(s.nodes) / nodeLeaseSeconds, watched: true,
		},
		{
			prefix: "/registry/pods/", nameFormat: "namespace-%03[1]d/application-7d9c6b5f48-%08[2]x", valueBytes: podBytes,
			perSecond: float64(s.replaced * podWrites), watched: true,
		},
		{
			prefix: "/registry/events/", nameFormat: "namespace-%03[1]d/application-7d9c6b5f48-%08[2]x.17f3%08[2]x",
			valueBytes: eventBytes, perSecond: float64(s.replaced * eventWrites),
		},
	}
	for i, full := range []int{s.nodes, s.pods, s.events} {
		r := all[i]
		r.perSecond *= scale * rate
		r.revisions = make([]atomic.Int64, max(int(float64(full)*scale), 1))
	}
	leases, pods, events := all[0], all[1], all[2]
	leases.order = shuffled(len(leases.revisions))
	pods.order = podLives(pods)
	events.order = oldestFirst(len(events.revisions))
	return all
}

// appendKey appends an object's key. Keys are not in the order of their objects' creation.
func (r *resource) appendKey(to []byte, object int) []byte {
	id := uint32(object) * 2654435761 // odd, so no two objects share an id
	return fmt.Appendf(append(to, r.prefix...), r.nameFormat, id%namespaces, id)
}

func (r *resource) rangeEnd() string { return r.prefix[:len(r.prefix)-1] + "0" }

// next returns the object to update next.
func (r *resource) next() int { return r.order(int(r.updates.Add(1) - 1)) }

func (r *resource) writesIn(d time.Duration) int { return int(math.Round(r.perSecond * d.Seconds())) }

// seeder appends records to the key bucket of a stopped member's database, which is many times faster than the API.
type seeder struct {
	db       *bolt.DB
	tx       *bolt.Tx
	revision int64
	// batch holds the records of the open transaction, which bbolt refers to until it commits.
	batch, value []byte
	// created holds the create revision of each object, and versions its version.
	created, versions map[*resource][]int64
}

// seed writes every object and then two intervals of updates, so that the first compaction has as much to remove as the
// later ones. It returns the revisions at the end of those intervals.
func seed(ctx context.Context, path string, all []*resource, interval time.Duration) (marks [2]int64, err error) {
	db, err := bolt.Open(path, 0o600, &bolt.Options{
		NoSync: true, NoGrowSync: true, NoFreelistSync: true, InitialMmapSize: int(2 * databaseBytes(all, interval)),
	})
	if err != nil {
		return marks, err
	}
	s := &seeder{
		db: db, revision: 1, value: rpc.RandomValue(podBytes), batch: make([]byte, 0, seedBatchBytes+2*podBytes),
		created: map[*resource][]int64{}, versions: map[*resource][]int64{},
	}
	defer func() { err = errors.Join(err, s.commit(), db.Sync(), db.Close()) }()
	for _, r := range all {
		s.created[r], s.versions[r] = make([]int64, len(r.revisions)), make([]int64, len(r.revisions))
	}
	if err := interleave(ctx, all, func(r *resource) int { return len(r.revisions) }, s.put); err != nil {
		return marks, err
	}
	for i := range marks {
		update := func(r *resource, _ int) error { return s.put(r, r.next()) }
		if err := interleave(ctx, all, func(r *resource) int { return r.writesIn(interval) }, update); err != nil {
			return marks, err
		}
		marks[i] = s.revision
	}
	return marks, nil
}

// databaseBytes estimates the size of the starting database.
func databaseBytes(all []*resource, interval time.Duration) (bytes float64) {
	for _, r := range all {
		bytes += float64(len(r.revisions)+2*r.writesIn(interval)) * float64(r.valueBytes+recordOverhead)
	}
	return bytes
}

// interleave calls write with 0 to count-1 for each resource, mixing the resources evenly.
func interleave(ctx context.Context, all []*resource, count func(*resource) int,
	write func(*resource, int) error,
) error {
	steps := 0
	for _, r := range all {
		steps = max(steps, count(r))
	}
	for step := 0; step < steps && ctx.Err() == nil; step++ {
		for _, r := range all {
			for n, i := count(r), step*count(r)/steps; i < (step+1)*n/steps; i++ {
				if err := write(r, i); err != nil {
					return err
				}
			}
		}
	}
	return context.Cause(ctx)
}

func (s *seeder) put(r *resource, object int) (err error) {
	if s.tx == nil {
		if s.tx, err = s.db.Begin(true); err != nil {
			return err
		}
	}
	s.revision++
	r.revisions[object].Store(s.revision)
	if s.versions[r][object]++; s.versions[r][object] == 1 {
		s.created[r][object] = s.revision
	}
	begin := len(s.batch)
	s.batch, err = proto.MarshalOptions{}.MarshalAppend(s.batch, &mvccpb.KeyValue{
		Key: r.appendKey(nil, object), Value: s.value[:r.valueBytes],
		CreateRevision: s.created[r][object], ModRevision: s.revision, Version: s.versions[r][object],
	})
	if err != nil {
		return err
	}
	key := [17]byte{8: '_'} // the main revision, and the sub-revision 0
	binary.BigEndian.PutUint64(key[:], uint64(s.revision))
	bucket := s.tx.Bucket([]byte("key"))
	bucket.FillPercent = 0.9 // as both servers append
	if err := bucket.Put(key[:], s.batch[begin:]); err != nil || len(s.batch) < seedBatchBytes {
		return err
	}
	return s.commit()
}

func (s *seeder) commit() error {
	if s.tx == nil {
		return nil
	}
	tx := s.tx
	s.tx, s.batch = nil, s.batch[:0]
	return tx.Commit()
}

// copyFile replaces a file with a synced copy of another.
func copyFile(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	return errors.Join(err, target.Sync(), target.Close())
}
