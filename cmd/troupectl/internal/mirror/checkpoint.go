package mirror

// The checkpoint is a key in the destination that records how far the copy has got. The mirror writes in transactions
// that also replace the checkpoint, on the condition that it is still the version that the mirror last saw. The
// exceptions are changes too large to share a transaction with the checkpoint (writeAlone), and deletions in a full
// destination (withoutCheckpoint). Apart from those, the rule has two consequences:
//
//   - If a key of the copy has a later ModRevision than the checkpoint, another client has written the key. others.go
//     explains how the mirror recognizes other clients' writes at earlier revisions.
//   - No write takes effect twice or late. Suppose that "put a 1" times out and is repeated, and that the first attempt
//     arrives only after "put a 2". The condition of that late attempt fails. So does the condition of a write from a
//     mirror that was killed, or from a second mirror that runs at the same time.

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

const (
	// checkpointPrefix is the prefix of all checkpoint keys. No mirror copies or prunes such a key.
	checkpointPrefix = "__troupe_mirror:"
	checkpointFormat = 1
	// putKeyBytesMax keeps a checkpoint small. If the key of the last known put is longer, checkpoint.Put is left out.
	putKeyBytesMax = 1024
)

// checkpoint is the JSON value of the key in the destination in which the mirror records its progress. The key consists
// of checkpointPrefix, the destination's prefix and, if --name is set, "#NAME". Other releases read this format. They
// ignore unknown fields, and reject a checkpoint with another Format.
type checkpoint struct {
	Format int `json:"format"`
	// Nonce is random, so that a mirror can tell its own checkpoint from an otherwise equal checkpoint of another mirror.
	Nonce uint32 `json:"nonce"`
	// Prefix is the value of --prefix, which is the prefix in the source.
	Prefix []byte `json:"prefix"`
	// These fields describe the source: Cluster is its cluster ID, Seen its latest known revision, Put its latest known
	// put, and Log a revision with its raft index. restored.go uses them to detect that the source was restored.
	Cluster uint64    `json:"cluster,string"`
	Seen    int64     `json:"seen"`
	Put     *knownPut `json:"put,omitempty"`
	Log     logPoint  `json:"log,omitzero"`
	Copied  span      `json:"copied"`
	// Others are ranges of revisions in the destination that other clients have made, at most storedGapsMax of them.
	// Previous is the last revision that the mirror had accounted for when it wrote the checkpoint. Any revisions between
	// Previous and the checkpoint's own revision also belong to other clients. They are not in Others, because the mirror
	// cannot know in advance which revision its write will get.
	Others   gaps  `json:"others,omitempty"`
	Previous int64 `json:"previous,omitempty"`
	// Announced contains the digests of changes that are too large to share a transaction with the checkpoint. The mirror
	// writes those changes right after this checkpoint.
	Announced []byte `json:"announced,omitempty"`
	// Stopped describes the evidence that the source was restored, if a run has stopped for that reason. It is stored
	// because the evidence itself disappears with the source's next writes and compaction.
	Stopped string `json:"stopped,omitempty"`
	// Direction is explained in swapped.go, and Proof in provenance.go.
	Direction direction `json:"direction,omitzero"`
	Proof     proof     `json:"proof,omitzero"`
}

// span is the range of the source's revisions whose changes have all reached the copy in the destination. From is 0
// once the mirror has compared all keys of both clusters and corrected the copy, because the copy then reflects all
// revisions up to Through.
type span struct {
	From    int64 `json:"from,omitempty"`
	Through int64 `json:"through"`
}

func emptySpan(from int64) span { return span{From: from, Through: from - 1} }

func (s span) has(revision int64) bool { return s.From <= revision && revision <= s.Through }

func (c change) digest() []byte { return hash(fmt.Appendf(nil, "%d:%s%s", len(c.key), c.key, c.value)) }

func (c checkpoint) announces(pair *mvccpb.KeyValue) bool {
	return bytes.Contains(c.Announced, change{key: pair.Key, value: pair.Value}.digest())
}

// IsCheckpoint reports whether key is a checkpoint key, in which a mirror records how far it has got.
func IsCheckpoint(key []byte) bool { return bytes.HasPrefix(key, []byte(checkpointPrefix)) }

func (o *options) checkpointKey() []byte {
	if o.name != "" {
		return []byte(checkpointPrefix + o.destPrefix + "#" + o.name)
	}
	return []byte(checkpointPrefix + o.destPrefix)
}

// memory is the mirror's in-memory state about its checkpoint, and about who has written to the destination.
type memory struct {
	// saved is the checkpoint in the destination. savedAt is the checkpoint's ModRevision, or 0 if there is no checkpoint.
	saved   checkpoint
	savedAt int64
	// examinedAt is a revision of the destination up to which the mirror has checked the copy for other clients' writes.
	// It can stay ahead of savedAt, the ModRevision of the checkpoint key, for example while the destination is full, and
	// therefore accepts no new checkpoint.
	examinedAt int64
	// sent is the last checkpoint that the mirror has tried to write, and sentValue is its JSON. sentChanges are the
	// changes in the same transaction.
	sent        checkpoint
	sentChanges []change
	sentValue   []byte

	history history
	// discarded is the value of proof.Discarded for the next checkpoint.
	discarded int64
}

// storedGaps returns the ranges of the destination's revisions that other clients have made, according to the
// checkpoint, the key in which the mirror records its progress. It leaves out the ranges after the checkpoint's own
// revision, which a restore of the destination has removed.
func (m *memory) storedGaps() gaps {
	end, _ := m.saved.Others.find(m.savedAt)
	return slices.Clone(m.saved.Others[:end]).between(m.saved.Previous, m.savedAt)
}

// nextCheckpoint returns a new checkpoint with the mirror's current state, and with copied as its progress.
func (m *mirror) nextCheckpoint(copied span) checkpoint {
	next := checkpoint{
		Format: checkpointFormat, Prefix: []byte(m.prefix), Cluster: m.source.id, Seen: m.source.revision, Log: m.log,
		Copied: copied, Others: m.history.gaps.ends(storedGapsMax), Previous: m.history.last,
		Direction: m.direction, Proof: m.nextProof(),
	}
	if m.lastPut != nil && len(m.lastPut.Key) <= putKeyBytesMax {
		next.Put = m.lastPut
	}
	return next
}

// flatOpsMax is the most changes that a transaction to the destination lists directly, if its only condition is on the
// mirror's checkpoint key. A larger number is split between two nested transactions, whose operations the server counts
// separately. That way, 128 changes and the checkpoint still fit a --max-txn-ops of 128.
const flatOpsMax = 5

// transaction returns the request that applies changes to the destination, and replaces the checkpoint, the key with
// the mirror's progress, with the value next. The request has the conditions that the checkpoint is unchanged, and that
// each key is as its change expects. If a condition fails, the request reads the checkpoint instead. transaction also
// stores next and changes in m.sent and m.sentChanges.
func (m *mirror) transaction(changes []change, next checkpoint) *pb.TxnRequest {
	next.Nonce = rand.Uint32() //nolint:gosec // it is no secret
	m.sent, m.sentChanges = next, changes
	m.sentValue, _ = json.Marshal(next) //nolint:errchkjson // it has only numbers, strings and bytes
	key := m.checkpointKey()
	conditions := []*pb.Compare{
		{Key: key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: m.savedAt}},
	}
	ops := make([]*pb.RequestOp, 0, len(changes)+1)
	for _, c := range changes {
		op := c.operation()
		condition, needsKey := m.history.condition(c)
		if condition != nil {
			conditions = append(conditions, condition)
		}
		if c.redundant {
			continue
		}
		if needsKey { // with IgnoreLease, a missing key fails the transaction without a second condition
			op.GetRequestPut().IgnoreLease = true
		}
		ops = append(ops, op)
	}
	if len(ops) > flatOpsMax && len(conditions) == 1 {
		ops = []*pb.RequestOp{nested(ops[:len(ops)/2]), nested(ops[len(ops)/2:])}
	}
	return &pb.TxnRequest{
		Compare: conditions,
		Success: append(ops, change{key: key, value: m.sentValue}.operation()),
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}},
	}
}

// withoutCheckpoint returns txn without the put of the checkpoint, the key with the mirror's progress. It is for a full
// destination, which accepts deletions but no puts. The old checkpoint is then merely behind, which is harmless: the
// next start finds the deleted keys missing on both sides.
func withoutCheckpoint(txn *pb.TxnRequest) *pb.TxnRequest {
	return &pb.TxnRequest{Compare: txn.Compare, Success: txn.Success[:len(txn.Success)-1], Failure: txn.Failure}
}

func nested(ops []*pb.RequestOp) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: ops}}}
}

// settle updates m.memory from the response to a write transaction in the destination. hasCheckpoint tells whether the
// transaction included the put of the checkpoint, the key with the mirror's progress.
//
// A failed condition is not an error if the destination already has the sent checkpoint, because an earlier attempt has
// then succeeded. If only the condition on a key of the copy has failed, settle returns errUnexpected. If the
// checkpoint has changed in any other way, it returns errCheckpointMoved.
func (m *mirror) settle(r *pb.TxnResponse, hasCheckpoint bool) error {
	if err := m.checkDestination(r.Header); err != nil {
		return err
	}
	if r.Succeeded {
		m.saved = m.sent
		m.examinedAt = r.Header.GetRevision()
		if hasCheckpoint {
			m.savedAt = r.Header.GetRevision()
		}
		if hasCheckpoint || len(m.sentChanges) > 0 {
			m.history.wrote(r.Header.GetRevision(), m.sentChanges)
		}
		return nil
	}
	found := onlyPair(r.Responses[0].GetResponseRange())
	if err := m.recognize(found); err != nil || bytes.Equal(found.GetValue(), m.sentValue) {
		return err
	}
	return errUnexpected
}

var errCheckpointMoved = fmt.Errorf("another mirror writes to the copy, or the destination has gone back: %w", errAgain)

// recognize checks whether anybody else has changed the checkpoint, the key with the mirror's progress. found is that
// key as read from the destination, or nil if it is missing. If found is the checkpoint that the mirror has last sent,
// recognize records that write as successful. If it is neither that nor the last checkpoint known to be stored,
// recognize returns errCheckpointMoved.
func (m *mirror) recognize(found *mvccpb.KeyValue) error {
	switch {
	case found != nil && bytes.Equal(found.Value, m.sentValue):
		if found.ModRevision != m.savedAt {
			m.history.wrote(found.ModRevision, m.sentChanges)
		}
		m.saved, m.savedAt = m.sent, found.ModRevision
	case found.GetModRevision() != m.savedAt:
		return errCheckpointMoved
	}
	return nil
}

func onlyPair(r *pb.RangeResponse) *mvccpb.KeyValue {
	if len(r.GetKvs()) == 0 {
		return nil
	}
	return r.Kvs[0]
}

func (m *mirror) readCheckpoint(ctx context.Context) (*mvccpb.KeyValue, error) {
	r, err := m.destination.kv.Range(ctx, &pb.RangeRequest{Key: m.checkpointKey()})
	if err != nil {
		return nil, err
	}
	return onlyPair(r), m.checkDestination(r.Header)
}

// pollDestination reads the checkpoint, and returns an error if something other than this mirror has changed it.
func (m *mirror) pollDestination(ctx context.Context) error {
	found, err := m.readCheckpoint(ctx)
	if err != nil {
		return err
	}
	return m.recognize(found)
}

// loadCheckpoint reads the checkpoint from the destination, and rebuilds m.memory from it. If the stored value is not a
// valid checkpoint, m.saved.Format stays 0.
//
// A checkpoint has space for only a part of two lists of the destination's revisions. So if the checkpoint has not
// changed, loadCheckpoint keeps the fuller lists that are already in memory:
//
//   - history.gaps, the revisions at which other clients may have written under the prefix. These are kept up to the
//     checkpoint's revision.
//   - history.proven, the revisions that are known not to be the ModRevision of another client's key.
func (m *mirror) loadCheckpoint(ctx context.Context) error {
	found, err := m.readCheckpoint(ctx)
	if m.dryRun && errors.Is(err, rpctypes.ErrGRPCPermissionDenied) {
		m.report.warn("a real run would be refused: " + m.checkpointGrant())
		err = nil
	}
	if err != nil {
		return err
	}
	known := m.memory
	m.lookout.close()
	m.memory = memory{savedAt: found.GetModRevision()}
	if json.Unmarshal(found.GetValue(), &m.saved) != nil {
		m.saved = checkpoint{}
	}
	m.history = historyFrom(m.savedAt, m.storedGaps())
	m.history.proven = m.storedProof()
	// Discarded can exceed savedAt if the keys were imported into another cluster, where they got other revisions.
	m.discarded = min(m.saved.Proof.Discarded, m.savedAt)
	if m.savedAt == known.savedAt && m.saved.Nonce == known.saved.Nonce {
		end, _ := known.history.gaps.find(m.savedAt)
		m.history.gaps = known.history.gaps[:end]
		m.history.proven = known.history.proven
	}
	m.direction = m.saved.Direction
	m.direction.ID = cmp.Or(m.direction.ID, newDirectionID())
	return nil
}
