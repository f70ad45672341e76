package history

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// checkResponses compares what each operation says with the log at its revision.
func (c *checker) checkResponses() {
	for _, op := range c.operations {
		if op.reply != nil {
			c.checkResponse(op)
		}
		read, _ := op.request.(*pb.RangeRequest)
		if read != nil && op.failedWith(errCompacted) && !c.mayBeCompacted(read.Revision, op.end) {
			c.report(RightResponse, fmt.Sprintf("nobody has compacted revision %d", read.Revision), op.call)
		}
	}
}

func (c *checker) checkResponse(op *operation) {
	before := c.found(op.call)
	steps := stepsTaken(op.txn, op.reply, func(txn *pb.TxnRequest, response *pb.TxnResponse) {
		if len(response.GetResponses()) != len(branch(txn, response.GetSucceeded())) {
			c.report(RightResponse, "a transaction's responses do not match its operations", op.call)
		}
		if !c.mayBranch(txn, response.GetSucceeded(), before) {
			shown := []evidence{op.call}
			for _, compare := range txn.Compare {
				shown = append(shown, sourceOf(c.log.last(string(compare.Key), before)))
			}
			c.report(Serializability, fmt.Sprintf("a transaction took the wrong branch on revision %d", before), shown...)
		}
	})
	v := view{before: before}
	for _, s := range steps {
		if read := s.GetRequestRange(); read != nil {
			c.checkRead(op, v, read, s.reply.GetResponseRange())
		}
		if put := s.GetRequestPut(); put != nil {
			if put.PrevKv {
				c.checkKey(op.call, string(put.Key), before, s.reply.GetResponsePut().GetPrevKv())
			}
			v.written = append(v.written, only(string(put.Key)))
		}
		if deletion := s.GetRequestDeleteRange(); deletion != nil {
			// What it deleted is what a read would have returned.
			read := &pb.RangeRequest{Key: deletion.Key, RangeEnd: deletion.RangeEnd, CountOnly: !deletion.PrevKv}
			response := s.reply.GetResponseDeleteRange()
			c.checkRead(op, v, read, &pb.RangeResponse{Kvs: response.GetPrevKvs(), Count: response.GetDeleted()})
			v.written = append(v.written, spanOf(deletion.Key, deletion.RangeEnd))
		}
	}
}

// view is what a step of a transaction sees: the revision before the transaction, and the writes of its earlier steps.
type view struct {
	before  int64
	written []span
}

func (v view) revisionOf(key string) int64 {
	if slices.ContainsFunc(v.written, func(s span) bool { return s.has(key) }) {
		return v.before + 1
	}
	return v.before
}

func (v view) list(l *log, keys span) []*change {
	live := slices.DeleteFunc(l.list(keys, v.before), func(c *change) bool { return v.revisionOf(c.key) != v.before })
	if len(v.written) == 0 {
		return live
	}
	for _, c := range l.byRevision[v.before+1] {
		if !c.deleted && keys.has(c.key) && v.revisionOf(c.key) != v.before {
			live = append(live, c)
		}
	}
	return live
}

// checkRead compares the keys of a range. If it is sorted or filtered, only those that it returns.
func (c *checker) checkRead(op *operation, v view, read *pb.RangeRequest, response *pb.RangeResponse) {
	if read.Revision > 0 {
		v = view{before: read.Revision}
		c.checkNotCompacted(op, read.Revision)
	}
	keys, kvs := spanOf(read.Key, read.RangeEnd), response.GetKvs()
	returned := map[string]bool{}
	for _, kv := range kvs {
		key := string(kv.Key)
		if returned[key] || !keys.has(key) {
			c.report(RightResponse, fmt.Sprintf("%q is returned twice, or outside the range", key), op.call)
		}
		returned[key] = true
		c.checkKey(op.call, key, v.revisionOf(key), kv)
	}
	filtered := cmp.Or(read.MinModRevision, read.MaxModRevision, read.MinCreateRevision, read.MaxCreateRevision) != 0
	if filtered || read.SortOrder == pb.RangeRequest_DESCEND || read.SortTarget != pb.RangeRequest_KEY {
		return
	}
	if !slices.IsSortedFunc(kvs, func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) }) {
		c.report(RightResponse, "the keys of a range are not in order", op.call)
	}
	want := v.list(&c.log, keys)
	limited := read.Limit > 0 && int64(len(kvs)) == read.Limit
	for _, put := range want {
		if read.CountOnly || limited && put.key > string(kvs[len(kvs)-1].Key) {
			break
		}
		if !returned[put.key] && !c.checkKey(op.call, put.key, v.revisionOf(put.key), nil) {
			return
		}
	}
	if response.GetCount() != int64(len(want)) && c.exact(keys, v.before) {
		problem := fmt.Sprintf("a call counted %d keys, but revision %d has %d", response.GetCount(), v.before, len(want))
		c.report(Serializability, problem, op.call, sourceOf(c.log.last(keys.from, v.before)))
	}
}

// checkKey reports whether a key held a put at a revision, or was absent if that is nil. The put's content is not its
// concern: the log has compared that.
func (c *checker) checkKey(shown evidence, key string, revision int64, got *mvccpb.KeyValue) bool {
	last := c.log.last(key, revision)
	switch {
	case !c.scope.has(key):
		return true
	case got != nil && string(got.Key) != key:
		c.report(RightResponse, fmt.Sprintf("%q is shown as the previous value of %q", got.Key, key), shown)
	case got == nil && (last == nil || last.deleted || c.mayHide(key, revision).deletion):
		return true
	case got != nil && last != nil && last.revision == got.ModRevision:
		return true
	case got.GetModRevision() > revision || last == nil:
		problem := fmt.Sprintf("%q is shown at revision %d with a put of revision %d", key, revision, got.GetModRevision())
		c.report(Serializability, problem, shown)
	case c.writers[last.revision] != nil:
		c.report(Durability, fmt.Sprintf("revision %d is shown without %v", revision, last), last.source, shown)
	default:
		c.report(Serializability, fmt.Sprintf("revision %d is shown without %v", revision, last), last.source, shown)
	}
	return false
}

// mayBeCompacted reports whether somebody had asked, by a moment, for a compaction that removes a revision.
func (c *checker) mayBeCompacted(revision int64, by time.Duration) bool {
	return c.UnrecordedCompactions || slices.ContainsFunc(c.compactions, func(compaction *call) bool {
		return compaction.begin < by && compaction.request.(*pb.CompactionRequest).Revision > revision
	})
}

// checkNotCompacted requires that an acknowledged compaction lasts.
func (c *checker) checkNotCompacted(read *operation, revision int64) {
	for _, compaction := range c.compactions {
		removed := compaction.request.(*pb.CompactionRequest).Revision > revision
		if removed && compaction.response != nil && compaction.end < read.begin && read.linearizable() {
			c.report(Durability, fmt.Sprintf("revision %d was read after its compaction", revision), compaction, read.call)
			return
		}
	}
}
