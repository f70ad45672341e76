package mirror

// The checkpoint is one key of the destination that says how far the copy has come. Every transaction of the mirror
// replaces it, on the condition that it is still the one that the mirror knows. Two things follow:
//
//   - A key of the copy with a later revision than the checkpoint is somebody else's write. others.go tells those
//     of earlier revisions.
//   - No write lands twice or late. If "put a 1" times out, is repeated, and arrives after "put a 2", its condition
//     fails. So does that of a mirror that was killed, or that runs beside this one.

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
	// checkpointPrefix begins the checkpoints' keys. No mirror copies or prunes such a key.
	checkpointPrefix = "__troupe_mirror:"
	checkpointFormat = 1
	// putKeyBytesMax keeps a checkpoint small. A put with a longer key is not stored.
	putKeyBytesMax = 1024
)

// checkpoint is a stored format. Its key is checkpointPrefix, the destination's prefix, and with --name "#NAME". Its
// value is this struct as JSON. Readers ignore unknown fields, and refuse another Format.
type checkpoint struct {
	Format int `json:"format"`
	// Nonce tells the mirror's own write from an equal one of another mirror.
	Nonce uint32 `json:"nonce"`
	// Prefix is --prefix.
	Prefix []byte `json:"prefix"`
	// Cluster, Seen, Put and Log are what the source has shown. restored.go checks that it still agrees.
	Cluster uint64    `json:"cluster,string"`
	Seen    int64     `json:"seen"`
	Put     *knownPut `json:"put,omitempty"`
	Log     logPoint  `json:"log,omitzero"`
	Copied  span      `json:"copied"`
	// Others are gaps between the mirror's revisions in the destination. One more lies between Previous and the
	// checkpoint's own revision, which the mirror cannot know when it writes.
	Others   gaps  `json:"others,omitempty"`
	Previous int64 `json:"previous,omitempty"`
	// Announced is the digests of changes that are too large to share a transaction with the checkpoint, and follow it.
	Announced []byte `json:"announced,omitempty"`
	// Stopped says how the source went back. The evidence itself goes away with the source's next writes and compaction.
	Stopped string `json:"stopped,omitempty"`
	// Direction is explained in swapped.go, and Proof in provenance.go.
	Direction direction `json:"direction,omitzero"`
	Proof     proof     `json:"proof,omitzero"`
}

// span is the revisions of the source whose changes have all reached the copy. From is 0 once a comparison has ended.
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

// IsCheckpoint reports whether a key is one in which a mirror notes how far it has come.
func IsCheckpoint(key []byte) bool { return bytes.HasPrefix(key, []byte(checkpointPrefix)) }

func (o *options) checkpointKey() []byte {
	if o.name != "" {
		return []byte(checkpointPrefix + o.destPrefix + "#" + o.name)
	}
	return []byte(checkpointPrefix + o.destPrefix)
}

// memory is the mirror's knowledge of its checkpoint.
type memory struct {
	// saved is the checkpoint in the destination, and savedAt its revision there, or 0 if there is none.
	saved   checkpoint
	savedAt int64
	// examinedAt is a revision of the destination up to which the mirror knows of all writes. It passes savedAt only while
	// a full destination takes no checkpoint.
	examinedAt int64
	// sent is the last checkpoint that the mirror has tried to write, together with sentChanges. sentValue is its JSON.
	sent        checkpoint
	sentChanges []change
	sentValue   []byte

	history history
	// discarded is proof.Discarded for the next checkpoint.
	discarded int64
}

// storedGaps leaves out those that a restore of the destination has taken away.
func (m *memory) storedGaps() gaps {
	end, _ := m.saved.Others.find(m.savedAt)
	return slices.Clone(m.saved.Others[:end]).between(m.saved.Previous, m.savedAt)
}

// nextCheckpoint returns a checkpoint with what is now known of the source.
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

// flatOpsMax is the most changes without conditions that stand directly in a transaction. More go into two nested ones,
// which the server counts separately. So 128 changes and the checkpoint still fit a --max-txn-ops of 128.
const flatOpsMax = 5

// transaction returns the request that makes changes and replaces the checkpoint, or else reads the checkpoint.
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
		if needsKey { // such a put fails the transaction if its key is missing, and takes no second condition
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

// withoutCheckpoint is for a full destination, which takes deletions but no put. The checkpoint that stays is merely
// behind: the next start finds those keys missing on both sides.
func withoutCheckpoint(txn *pb.TxnRequest) *pb.TxnRequest {
	return &pb.TxnRequest{Compare: txn.Compare, Success: txn.Success[:len(txn.Success)-1], Failure: txn.Failure}
}

func nested(ops []*pb.RequestOp) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: ops}}}
}

// settle takes the response to a transaction. If its condition has failed, an earlier attempt may have succeeded.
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

// recognize fails unless a checkpoint, which may be nil, is the known one or the last that was sent.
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

// pollDestination fails if the checkpoint has changed behind the mirror's back.
func (m *mirror) pollDestination(ctx context.Context) error {
	found, err := m.readCheckpoint(ctx)
	if err != nil {
		return err
	}
	return m.recognize(found)
}

// loadCheckpoint replaces the mirror's memory, but keeps the gaps that an unchanged checkpoint had no space for. A
// value that is no checkpoint leaves Format at 0.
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
	m.discarded = min(m.saved.Proof.Discarded, m.savedAt) // an import into another cluster gives other revisions
	if m.savedAt == known.savedAt && m.saved.Nonce == known.saved.Nonce {
		end, _ := known.history.gaps.find(m.savedAt)
		m.history.gaps = known.history.gaps[:end]
		m.history.proven = known.history.proven
	}
	m.direction = m.saved.Direction
	m.direction.ID = cmp.Or(m.direction.ID, newDirectionID())
	return nil
}
