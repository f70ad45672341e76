package mvcc

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/applymetrics"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// Machine is the state machine: the store's own, changing state, and the pure core of the actor. It has no clock, no
// goroutine and no channel; the only thing it does outside its own memory is reading a value that is not in memory
// through the file handle.
//
// A turn is: execute any number of batches, then publish once. What execution has to say to others collects in `out`.
type Machine struct {
	reader // tree, recent, cache, file, revision, compacted: the live ones
	leases leaseTable
	alarms []codec.Alarm
	// defragNotices counts the entries made by DefragNotice.
	defragNotices uint64
	// noSpace and corrupt follow alarms.
	noSpace, corrupt bool

	applied    proto.Index
	term       proto.Term
	membership *proto.Membership
	// clusterVersion is that of the entry being executed; the membership changes at the end of a batch.
	clusterVersion string

	auth         proto.AuthPolicy // nil without Config.LoadAuth
	authEnabled  bool
	authRevision uint64
	sizes        dbfile.FileSizes
	keys         int
	// replacementBytes adds up those of all entries.
	replacementBytes int64

	// leaseTTLMin is the least time to live granted, in seconds.
	leaseTTLMin int64
	// quota is the size of the file above which a write raises the NOSPACE alarm; 0 is none. That write is applied, so
	// it succeeds. The quota is this member's own knowledge and changes nothing that is replicated.
	quota int64
	tally prefixTally

	compactions []*compaction // in order; the first one is being worked on

	// storedRevision is that of the last checkpoint.
	storedRevision proto.Revision

	credit  credit
	answers responseMeter
	out     Output

	// now is the shell's clock, with which each entry is timed; nil: none is. lapped is its time at the last lap.
	now    func() time.Time
	lapped time.Time
}

// Lap gives the time since the lap before.
func (m *Machine) Lap() time.Duration {
	if m.now == nil {
		return 0
	}
	now := m.now()
	took := now.Sub(m.lapped)
	m.lapped = now
	return took
}

// Output is what a turn has to tell others.
type Output struct {
	Events  []proto.Event
	Leases  []proto.LeaseChange
	Writes  []proto.BucketWrite // to be read through Records
	Answers []answer
	Records int // how many the writes stand for
	Bytes   int // of writes, as they count for the credit
	payload int // of writes, keys and values alone

	// DeletionBytes is the memory that the deleted keys take until their commit.
	DeletionBytes int64

	ConfState []byte
	Executed  bool // at least one entry
	OverQuota bool // an executed write exceeded the quota
	Compacted bool // the compact revision moved
	puts      int  // keys written, for the cache
	Tally     Tally
	Applied   []applymetrics.Entry

	Logins      []proto.Login
	AuthChanged bool

	versionKeys []byte // slab for the keys of versions

	// compactedBefore is the compact revision that the first of the compactions replaced.
	compactedBefore proto.Revision
}

// answer is what one waiter gets after the state is published.
type answer struct {
	To     proto.Answer
	Result *proto.Result
	Err    error
}

// Tally counts for the metrics what a turn did.
type Tally struct {
	Ranges, Puts, Deletes, Txns int
	PutBytes                    int
}

func (t *Tally) operations() int { return t.Ranges + t.Puts + t.Deletes }

// Read counts that many ranges of one read: several count as a txn.
func (t *Tally) Read(ranges int) {
	t.Ranges += ranges
	if ranges > 1 {
		t.Txns++
	}
}

func (o *Output) write(w proto.BucketWrite) {
	o.Writes = append(o.Writes, w)
	o.count(len(w.Key) + len(w.Value))
}

// count adds one record of that size to the totals.
func (o *Output) count(bytes int) {
	o.Records++
	o.Bytes += bytes + BackendWriteOverhead
	o.payload += bytes
}

// put writes a record. An empty value is stored as such.
func (o *Output) put(bucket proto.Bucket, key, value []byte) {
	if value == nil {
		value = []byte{}
	}
	o.write(proto.BucketWrite{Bucket: bucket, Key: key, Value: value})
}

func (o *Output) delete(bucket proto.Bucket, key []byte) {
	o.write(proto.BucketWrite{Bucket: bucket, Key: key, Delete: true})
}

// versionKeySlab is how many keys of versions share an allocation.
const versionKeySlab = 64

// versionKey gives the key of the key bucket for a version.
func (o *Output) versionKey(v proto.Version, tombstone bool) []byte {
	if cap(o.versionKeys)-len(o.versionKeys) < schema.TombstoneKeyBytes {
		o.versionKeys = make([]byte, 0, versionKeySlab*schema.TombstoneKeyBytes)
	}
	from := len(o.versionKeys)
	o.versionKeys = schema.AppendVersionKey(o.versionKeys, v)
	if tombstone {
		o.versionKeys = append(o.versionKeys, schema.TombstoneMark)
	}
	to := len(o.versionKeys)
	return o.versionKeys[from:to:to]
}

// Execute runs the commands of a batch in order. Every command moves the applied index, whatever became of it.
func (m *Machine) Execute(b *proto.Batch) { m.ExecuteUpTo(b, math.MaxInt) }

// ExecuteUpTo is Execute, but stops once the writes of this turn count for that many bytes. It returns the rest of the
// batch, or nil. A few bytes can delete any number of keys, and a follower that was behind gets deletions together that
// the leader has made one after another.
func (m *Machine) ExecuteUpTo(b *proto.Batch, bytes int) (rest *proto.Batch) {
	if n := len(b.Commands); m.out.Events == nil {
		m.out.Events = make([]proto.Event, 0, n)
		m.out.Writes = make([]proto.BucketWrite, 0, n)
	}
	for i := range b.Commands {
		c := &b.Commands[i]
		if c.Index != m.applied+1 && m.applied != 0 { // asked before, so that nothing is boxed for each entry
			actors.Must(false, "entry %d after entry %d", c.Index, m.applied)
		}
		for j := range c.Writes {
			w := &c.Writes[j]
			m.out.write(*w)
			if isClusterVersion(w) {
				m.clusterVersion = string(w.Value)
			}
		}
		result, err := m.command(c)
		m.out.Applied = applymetrics.Append(m.out.Applied, m.countedKind(c, err), err, m.Lap())
		m.applied, m.term = c.Index, c.Term
		if c.Answer != nil {
			m.out.Answers = append(m.out.Answers, answer{c.Answer, result, err})
		}
		m.out.Executed = true
		if m.out.Bytes >= bytes && c.Membership != nil && i+1 < len(b.Commands) {
			m.endBatch(c.Membership, c.ConfState)
			return &proto.Batch{Commands: b.Commands[i+1:], Membership: b.Membership, ConfState: b.ConfState}
		}
	}
	m.endBatch(b.Membership, b.ConfState)
	return nil
}

func (m *Machine) endBatch(membership *proto.Membership, confState []byte) {
	if membership != nil {
		m.membership = membership
	}
	if confState != nil {
		m.out.ConfState = confState
	}
}

// Applied returns the index of the last command that was executed to its end.
func (m *Machine) Applied() proto.Index { return m.applied }

// command executes one command. For a waiter, exactly one of result and err is set.
func (m *Machine) command(c *proto.Command) (*proto.Result, error) {
	switch {
	case c.Refused != nil:
		return nil, c.Refused
	case c.Answered != nil:
		return c.Answered, nil
	case c.Request == nil:
		return codec.BytesResult(m.revision, nil), nil
	}
	overQuota := m.quota > 0 && m.overQuota(c.Request)
	m.scanned = 0
	m.beginResponse()
	result, err := m.withScanned(m.request(c.Request, c.Index, c.Answer != nil))
	if m.loans != nil {
		if result != nil && c.Answer != nil {
			result, err = m.cover(c, result)
		}
		m.loans.endEntry()
	}
	if overQuota && (err == nil || errors.Is(err, schema.ErrAnswerTooLarge)) {
		m.out.OverQuota = true
	}
	return result, err
}

// isClusterVersion reports whether a write sets the cluster's version.
func isClusterVersion(w *proto.BucketWrite) bool {
	return w.Bucket == proto.BucketCluster && !w.Delete && bytes.Equal(w.Key, schema.ClusterVersionKey)
}

// request executes a decoded entry. Without a waiter, what changes nothing is not executed. The order of the tests is
// etcd's; an entry sets exactly one field.
func (m *Machine) request(r *pb.InternalRaftRequest, index proto.Index, waited bool) (*proto.Result, error) {
	if r.ClusterVersionSet != nil || r.ClusterMemberAttrSet != nil || r.DowngradeInfoSet != nil ||
		r.DowngradeVersionTest != nil {
		return codec.BytesResult(m.revision, nil), nil // apply's own cores have dealt with it
	}
	if err := m.gate(r); err != nil {
		return nil, err
	}
	if err := m.checkPermission(r); err != nil {
		return nil, err
	}
	switch {
	case r.Range != nil:
		if !waited {
			return nil, nil
		}
		m.out.Tally.Ranges++
		return m.answerRange(r.Range)
	case r.Put != nil:
		return m.put(r.Put, waited)
	case r.DeleteRange != nil:
		return m.deleteRange(r.DeleteRange, waited)
	case r.Txn != nil:
		return m.txn(r.Txn, waited)
	case r.Compaction != nil:
		return m.compact(proto.Revision(r.Compaction.Revision))
	case r.LeaseGrant != nil:
		return m.leaseGrant(r.LeaseGrant)
	case r.LeaseRevoke != nil:
		return m.leaseRevoke(r.LeaseRevoke)
	case r.LeaseCheckpoint != nil:
		return m.leaseCheckpoint(r.LeaseCheckpoint)
	case r.Alarm != nil:
		return m.alarm(r.Alarm, proto.RequestID(cmp.Or(r.GetHeader().GetID(), r.GetID())))
	case m.auth != nil && isAuthEntry(r):
		return m.applyAuth(r, index)
	default:
		return m.authRequest(r)
	}
}

// authRequest answers the requests about authentication in a store that has no policy. To disable what is
// disabled changes nothing and succeeds. Questions are refused. The other requests change users, roles or whether there
// is authentication at all, and nobody here proposes one: it comes from a log that etcd wrote. To pass over it would
// lose it for good, and in the worst case serve everybody what was protected a moment ago; so the member stops, with
// the log untouched.
func (m *Machine) authRequest(r *pb.InternalRaftRequest) (*proto.Result, error) {
	switch {
	case r.AuthStatus != nil:
		return codec.AuthStatusResult(m.revision, m.authEnabled, m.authRevision), nil
	case r.AuthDisable != nil && !m.authEnabled:
		return codec.BytesResult(m.revision, nil), nil
	case r.Authenticate != nil:
		return nil, schema.ErrAuthNotEnabled
	case r.AuthUserGet != nil, r.AuthUserList != nil, r.AuthRoleList != nil, r.AuthRoleGet != nil:
		return nil, schema.ErrAuthUnsupported
	case proto.RootOnlyEntry(r):
		// At auth revision 1 no user or role has ever existed, so etcd refuses everything but adding one.
		if !m.authEnabled && m.authRevision <= 1 && r.AuthUserAdd.GetName() == "" && r.AuthRoleAdd.GetName() == "" {
			return nil, schema.ErrAuthUnsupported
		}
		actors.Must(false, "entry %d changes users, roles or authentication, which this version cannot do; "+
			"run etcd on this data directory instead, or remove this member from the cluster", m.applied+1)
	}
	// Going on would leave out a change that other members make. A member that does not know an entry must not pass it.
	actors.Must(false, "entry %d holds a request of no known kind", m.applied+1)
	return nil, nil
}

// State makes the value to publish.
func (m *Machine) State() *State {
	return &State{
		Applied: m.applied, Term: m.term, Revision: m.revision, Compacted: m.compacted,
		Membership: m.membership, Alarms: m.alarms, AuthEnabled: m.authEnabled, AuthRevision: m.authRevision,
		defragNotices: m.defragNotices, leaseEndBytes: m.leases.ends.largest(), stored: m.storedRevision,
		replacementBytes: m.replacementBytes,
		Sizes:            m.sizes, Unwritten: m.credit.payload, Keys: m.keys, PrefixQuotas: m.tally.publish(),
		tree: m.tree.Copy(), recent: m.recent, leases: m.leases.publish(), cache: m.cache,
		counts: m.counts, file: m.file, Auth: m.auth, compacting: m.lastCompaction(),
	}
}

// TakeOutput gives what was collected and starts anew. What goes to others is not used again; the lists of answers and
// times are given back by recycle.
func (m *Machine) TakeOutput() Output {
	o := m.out
	m.out = Output{versionKeys: o.versionKeys}
	return o
}

// Recycle takes the lists back when all answers have been sent and all times are counted.
func (m *Machine) Recycle(o *Output) {
	clear(o.Answers)
	if m.out.Answers == nil {
		m.out.Answers, m.out.Applied = o.Answers[:0], o.Applied[:0]
	}
}

// NewMachine makes the state machine from what was restored. A quota of 0 is QuotaBytesDefault, a negative one none.
func NewMachine(r *Restored, leaseTTLMin, quota int64) *Machine {
	m := &Machine{
		tree: r.Keys.tree, cache: r.Keys.cache, file: r.View,
		revision: RestoredRevision(r), compacted: max(r.Finished, r.Scheduled), counts: newCountLog(RestoredRevision(r)),
		leases: *r.Keys.leases, keys: r.Keys.keys, storedRevision: RestoredRevision(r),
		replacementBytes: r.Keys.replacementBytes,
		applied:          r.Index, term: r.Term, membership: r.Membership,
		authEnabled: r.AuthEnabled, authRevision: r.AuthRevision, sizes: r.Sizes,
		leaseTTLMin: leaseTTLMin, quota: cmp.Or(quota, QuotaBytesDefault),
	}
	m.cache.GrowFor(m.keys)
	if r.Membership != nil {
		m.clusterVersion = r.Membership.ClusterVersion
	}
	m.setAlarms(slices.Clone(r.Alarms))
	for _, l := range r.Leases { // a longer minimum than the one they were granted under holds for them too
		if l.TTL < m.leaseTTLMin {
			l.TTL = m.leaseTTLMin
			m.leases.table.Set(l)
		}
	}
	if r.Scheduled > r.Finished {
		m.schedule(r.Scheduled)
	}
	return m
}

// Successor makes the machine of an installed snapshot, with this one's settings.
func (m *Machine) Successor(r *Restored) *Machine {
	r.Keys.cache = m.cache.Successor()
	next := NewMachine(r, m.leaseTTLMin, m.quota)
	next.Attach(m.now, m.reopen)
	next.answers.budget, next.loans = m.answers.budget, m.loans
	next.SetPrefixQuotas(m.tally.quotas())
	return next
}

// Attach gives the machine the shell's clock, and its way to a new file handle when the present one is cut off.
func (m *Machine) Attach(now func() time.Time, reopen func() (dbfile.FileView, error)) {
	m.now, m.reopen = now, reopen
}

// Revision is the revision after the last executed entry.
func (m *Machine) Revision() proto.Revision { return m.revision }

// Handle is the file handle that the machine reads through.
func (m *Machine) Handle() dbfile.FileView { return m.file }

// OutputBytes is what the writes of this turn count for in the credit.
func (m *Machine) OutputBytes() int { return m.out.Bytes }

// SweepCache does one turn's share of the eviction.
func (m *Machine) SweepCache() {
	m.cache.GrowFor(m.keys)
	m.cache.Sweep(cacheSweepValues + 4*m.out.puts)
}

// DropUnreadValues is valuecache.Cache.DropUnread for the machine's cache.
func (m *Machine) DropUnreadValues(keptBytes int64) { m.cache.DropUnread(keptBytes) }
