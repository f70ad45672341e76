package requestcheck

import (
	"github.com/tidwall/btree"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/storeactor/internal/schema"
)

// CheckChanges gives ErrDuplicateKey for the operations that etcd refuses because they might change one key twice.
//
// Two puts of one key clash, and so do a put and a deletion that covers it, unless they are in the two branches of one
// nested txn. Two deletions of a key do not clash. Two kinds of deletion may cover a put, and are executed in order:
// one with an open end, and one in a nested txn that follows the nested txn with the put.
func CheckChanges(ops []*pb.RequestOp) error {
	if len(ops) == 0 || len(ops) == 1 && ops[0].GetRequestTxn() == nil {
		return nil
	}
	_, err := changesOf(ops)
	return err
}

// closedDeletion returns the keys that an operation deletes, unless there are none or the range has an open end.
func closedDeletion(op *pb.RequestOp) (schema.KeyRange, bool) {
	del := op.GetRequestDeleteRange()
	r := schema.NewKeyRange(del.GetKey(), del.GetRangeEnd())
	return r, del != nil && !schema.OpenEnded(r) && !r.Empty()
}

// interval is a set of keys from <= key < to. A single key k is the interval from k to k+"\0", the next byte string
// after it; so all closed ranges have one form, and uniting them is exact.
type interval struct{ from, to string }

func intervalOf(r schema.KeyRange) interval {
	if r.Single() {
		return interval{string(r.From), string(r.From) + "\x00"}
	}
	return interval{string(r.From), string(r.To)}
}

func (v interval) contains(key string) bool { return v.from <= key && key < v.to }

// reaches reports whether v, which begins at or before w, leaves no gap before it.
func (v interval) reaches(w interval) bool { return w.from <= v.to }

// extend gives v grown to the end of w.
func (v interval) extend(w interval) interval { return interval{v.from, max(v.to, w.to)} }

// changes is what operations may change: the keys they may put and the keys they may delete, the latter as intervals
// that do not touch.
type changes struct {
	puts    btree.Set[string]
	deletes *btree.BTreeG[interval]
}

func newChanges() *changes {
	return &changes{deletes: btree.NewBTreeGOptions(func(a, b interval) bool { return a.from < b.from },
		btree.Options{NoLocks: true})}
}

// changesOf gives what the operations may change, or ErrDuplicateKey. Each put is compared with what was collected
// before it: first the list's own deletions, then its nested txns in order, then its own puts. The smaller set is
// merged into the larger and nesting is bounded by the count of operations, so the cost is n log n.
func changesOf(ops []*pb.RequestOp) (*changes, error) {
	all := newChanges()
	for _, op := range ops {
		if r, ok := closedDeletion(op); ok {
			all.addDelete(intervalOf(r))
		}
	}
	for _, op := range ops {
		txn := op.GetRequestTxn()
		if txn == nil {
			continue
		}
		nested, err := changesOfTxn(txn)
		if err != nil || all.forbids(nested) {
			return nil, schema.ErrDuplicateKey
		}
		all = all.merge(nested)
	}
	for _, op := range ops {
		if put := op.GetRequestPut(); put != nil {
			key := string(put.Key)
			if all.changesKey(key) {
				return nil, schema.ErrDuplicateKey
			}
			all.puts.Insert(key)
		}
	}
	return all, nil
}

func changesOfTxn(txn *pb.TxnRequest) (*changes, error) {
	success, err := changesOf(txn.Success)
	if err != nil {
		return nil, err
	}
	failure, err := changesOf(txn.Failure)
	if err != nil {
		return nil, err
	}
	return success.merge(failure), nil
}

func (c *changes) size() int { return c.puts.Len() + c.deletes.Len() }

// forbids reports whether later puts a key that c changes. It walks the smaller one.
func (c *changes) forbids(later *changes) bool {
	clash := false
	if later.size() <= c.size() {
		later.puts.Scan(func(key string) bool {
			clash = c.changesKey(key)
			return !clash
		})
		return clash
	}
	c.puts.Scan(func(key string) bool {
		clash = later.puts.Contains(key)
		return !clash
	})
	c.deletes.Scan(func(v interval) bool {
		later.puts.Ascend(v.from, func(key string) bool {
			clash = clash || v.contains(key)
			return false
		})
		return !clash
	})
	return clash
}

func (c *changes) changesKey(key string) bool { return c.puts.Contains(key) || c.deletesKey(key) }

func (c *changes) deletesKey(key string) bool {
	covered := false
	c.deletes.Descend(interval{from: key}, func(v interval) bool {
		covered = v.contains(key)
		return false
	})
	return covered
}

// merge unites the two, and uses both up.
func (c *changes) merge(d *changes) *changes {
	if c.size() < d.size() {
		c, d = d, c
	}
	d.puts.Scan(func(key string) bool { c.puts.Insert(key); return true })
	d.deletes.Scan(func(v interval) bool { c.addDelete(v); return true })
	return c
}

// addDelete adds an interval, united with those it meets.
func (c *changes) addDelete(v interval) {
	c.deletes.Descend(v, func(before interval) bool {
		if before.reaches(v) {
			v = before.extend(v)
		}
		return false
	})
	for {
		var met *interval
		c.deletes.Ascend(interval{from: v.from}, func(w interval) bool {
			if v.reaches(w) {
				met = &w
			}
			return false
		})
		if met == nil {
			break
		}
		c.deletes.Delete(*met)
		v = v.extend(*met)
	}
	c.deletes.Set(v)
}
