package mirror

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/cmd/troupectl/internal/pager"
)

// batchBytesMax keeps a transaction of several units below the default of --max-request-bytes.
const batchBytesMax = 1 << 20

// change is a put or a deletion of one key of the destination.
type change struct {
	key, value []byte
	deletes    bool
}

func (c change) operation() *pb.RequestOp {
	if c.deletes {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{
			RequestDeleteRange: &pb.DeleteRangeRequest{Key: c.key}}}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: c.key, Value: c.value}}}
}

// unit is changes of different keys that belong into one transaction: those of a revision, or a single correction.
type unit []change

func (u unit) bytes() (sum int) {
	for _, c := range u {
		sum += len(c.key) + len(c.value)
	}
	return sum
}

// batch collects whole units for one transaction. With one for each revision, the mirror could not keep up with a
// source that has several writers.
type batch struct {
	units []unit
	keys  map[string]bool
	bytes int
}

func (o *options) opsMax() int {
	if o.txnOpsMax == 0 {
		return math.MaxInt32
	}
	return int(min(o.txnOpsMax, math.MaxInt32))
}

// add appends a unit. It first writes the batch if that would grow too large, or change a key twice.
func (m *mirror) add(ctx context.Context, b *batch, whole unit) error {
	for u := range slices.Chunk(whole, m.opsMax()) {
		repeats := slices.ContainsFunc(u, func(c change) bool { return b.keys[string(c.key)] })
		if repeats || len(b.keys)+len(u) > m.opsMax() || b.bytes+u.bytes() > batchBytesMax {
			if err := m.flush(ctx, b); err != nil {
				return err
			}
		}
		if b.keys == nil {
			b.keys = map[string]bool{}
		}
		for _, c := range u {
			b.keys[string(c.key)] = true
		}
		b.units = append(b.units, u)
		b.bytes += u.bytes()
	}
	return nil
}

func (m *mirror) flush(ctx context.Context, b *batch) error {
	units := b.units
	if len(units) == 0 {
		return nil
	}
	clear(b.keys)
	*b = batch{keys: b.keys}
	return m.write(ctx, units)
}

// write commits units together. If the destination's limits forbid that, it splits between units before it splits one.
func (m *mirror) write(ctx context.Context, units []unit) error {
	changes := slices.Concat(units...)
	err := m.commit(ctx, changes)
	switch {
	case !pager.TooLarge(err):
		return err
	case len(changes) == 1:
		return fmt.Errorf("cannot write the key %.200q: %w", changes[0].key, err)
	case len(units) == 1:
		units = []unit{changes[:len(changes)/2], changes[len(changes)/2:]}
	}
	if err := m.write(ctx, units[:len(units)/2]); err != nil {
		return err
	}
	return m.write(ctx, units[len(units)/2:])
}

// commit repeats a transaction until it is answered. If that takes several attempts, it schedules the comparisons.
func (m *mirror) commit(ctx context.Context, changes []change) error {
	attempts := 0
	err := m.retry(ctx, m.destination, func(ctx context.Context) error {
		attempts++
		header, err := m.destination.send(ctx, changes)
		if err != nil {
			return err
		}
		m.report.written += int64(len(changes))
		return m.checkDestination(header)
	})
	switch {
	case attempts == 1:
	case m.replays():
		m.report.warn("a write was repeated. If an earlier attempt lands late, only a run without --rev corrects that")
	default:
		m.compareAt = time.Now()
		m.recheckAt = m.compareAt.Add(m.recheckAfter)
		for _, c := range changes {
			m.unanswered[string(c.key)] = true
		}
	}
	return err
}

// send uses no transaction for a single put, which may have used up the size limit at the source.
func (c *cluster) send(ctx context.Context, changes []change) (*pb.ResponseHeader, error) {
	limit := grpc.MaxCallSendMsgSize(c.env.RequestBytesMax())
	txn := &pb.TxnRequest{}
	for _, one := range changes {
		txn.Success = append(txn.Success, one.operation())
	}
	if put := txn.Success[0].GetRequestPut(); put != nil && len(changes) == 1 {
		r, err := c.kv.Put(ctx, put, limit)
		return r.GetHeader(), err
	}
	r, err := c.kv.Txn(ctx, txn, limit)
	return r.GetHeader(), err
}
