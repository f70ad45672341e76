package mirror

// This file stops a mirror that runs against the direction in which the operator has last copied. Each mirror records
// its progress in its destination, in a key called the checkpoint. So a mirror with the wrong direction finds the
// checkpoint of the opposite mirror in its own source. For a mirror from A to B, there are two cases:
//
//   - The mirror has no checkpoint in B. The operator has swapped the two sides by mistake, and the mirror would
//     replace the production keys in B with their old copies from A.
//   - The mirror has a checkpoint in B, but a failback has copied B to A since. A supervisor has restarted the old
//     mirror, or it has never stopped. If it ran together with the mirror from B to A, each would take the other's
//     writes for changes in its source.
//
// Cluster IDs cannot decide this, because separate clusters with equal flags have equal IDs. With mirrors from A to B
// and from B to C, the checkpoint in B may seem to come from C. So each direction has a random ID, and its checkpoint
// lists the IDs of the opposite checkpoints that its mirror has found. A mirror that finds its own ID in such a list
// has been superseded.

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/cmd/troupectl/internal/cli"
)

var errSwapped = errors.New("the sides may be swapped, so the mirror stops\n" +
	"  --endpoints names the source, and the argument names the destination; if this is a failback:" + overwriteAdvice)

// direction is the part of the checkpoint that identifies the direction of the mirror. It is zero in a checkpoint of
// troupectl 0.12.
type direction struct {
	// ID is random. It stays the same until --overwrite accepts a failback or another source.
	ID         uint32   `json:"id"`
	Supersedes []uint32 `json:"supersedes,omitempty"`
}

func newDirectionID() uint32 { return 1 + rand.Uint32N(math.MaxUint32) } //nolint:gosec // it is no secret

// opposite is the checkpoint (the progress key) of a mirror that appears to copy in the opposite direction. The
// checkpoint is stored in this mirror's source, and names the cluster ID and the prefix of this mirror's destination as
// its own source.
type opposite struct {
	checkpoint
	key     []byte
	savedAt int64
}

// precedence is the decision which of two mirrors with opposite directions may run.
type precedence int

const (
	precedenceOwn precedence = iota
	precedenceOpposite
	// precedenceFirstStart applies if this mirror has not yet saved any progress, but a mirror has copied in the opposite
	// direction. This mirror must then stop, unless this mirror's destination is empty. An empty destination has nothing
	// to lose, and may be a rebuilt copy that was once the source of a failback.
	precedenceFirstStart
	// precedenceByRevisions applies if only the revisions suggest that the opposite mirror ran later. The opposite mirror
	// wins, unless its source turns out to have been a third cluster.
	precedenceByRevisions
)

// precedenceOver decides whether this mirror or o, a mirror of the opposite direction, may run. revision is the
// destination's current revision.
//
// Normally the checkpoint (the progress key) of the mirror that started later lists the other mirror's ID as
// superseded, and the later mirror wins. That is not so if one checkpoint is from troupectl 0.12, or if the other
// mirror's user may not read this mirror's checkpoint. The revisions in the two checkpoints then decide.
func (m *memory) precedenceOver(o opposite, revision int64) precedence {
	switch own := m.saved; {
	case m.savedAt == 0:
		return precedenceFirstStart
	case slices.Contains(o.Direction.Supersedes, own.Direction.ID):
		return precedenceOpposite
	case slices.Contains(own.Direction.Supersedes, o.Direction.ID):
		return precedenceOwn
	case o.savedAt > own.Seen && m.savedAt <= o.Seen && o.Seen <= revision:
		return precedenceByRevisions
	}
	return precedenceOwn
}

// refuseSwappedSides returns an error if this mirror must yield to one of opposites, the mirrors that have copied in
// the opposite direction. With --overwrite or --dry-run, it only warns. If it returns nil, this mirror's next
// checkpoint (its progress key) lists their IDs as superseded, which makes those mirrors stop.
func (m *mirror) refuseSwappedSides(ctx context.Context, opposites []opposite) error {
	var superseded []uint32
	for _, o := range opposites {
		evidence, err := m.evidenceOfSwap(ctx, o)
		if err != nil {
			return err
		}
		if evidence != "" {
			refusal := fmt.Errorf("%s, as its key %q says: %w", evidence, o.key, errSwapped)
			if m.guards() {
				return refusal
			}
			m.report.overridden(refusal, m.overwrite)
			m.direction.ID = newDirectionID()
		}
		if o.Direction.ID != 0 {
			superseded = append(superseded, o.Direction.ID)
		}
	}
	m.direction.Supersedes = superseded
	return nil
}

// evidenceOfSwap returns the reason why the opposite mirror o has precedence, or "" if this mirror may run.
func (m *mirror) evidenceOfSwap(ctx context.Context, o opposite) (string, error) {
	switch m.precedenceOver(o, m.destination.revision) {
	case precedenceOwn:
		return "", nil
	case precedenceFirstStart:
		if first, err := m.newKeyCursor(m.destination).peek(ctx); err != nil || first == nil {
			return "", err
		}
		return "the source is a copy of the destination", nil
	case precedenceByRevisions:
		if lacks, err := m.destinationLacks(ctx, o.Put); err != nil || lacks {
			return "", err
		}
	case precedenceOpposite:
	}
	return "the source has since become a copy of the destination", nil
}

// destinationLacks reports whether the destination's history is known to lack put. It returns false if put is nil.
func (m *mirror) destinationLacks(ctx context.Context, put *knownPut) (lacks bool, err error) {
	if put == nil {
		return false, nil
	}
	err = m.retry(ctx, m.destination, func(ctx context.Context) error {
		found, err := m.destination.read(ctx, put.Key, put.SeenAt)
		if err != nil && transient(err) {
			return err
		}
		lacks = err == nil && !put.is(found)
		return nil
	})
	return lacks, err
}

// findOpposites reads from the source the checkpoints (progress keys) of mirrors that copy in the opposite direction.
// It first tries one range that covers them all. If that is denied, it tries narrower reads, because a restricted user
// may have been granted only a single key. It keeps the allowed requests in m.oppositeReads for later polls.
func (m *mirror) findOpposites(ctx context.Context) (found []opposite, err error) {
	unnamed := checkpointPrefix + m.prefix
	named := &pb.RangeRequest{Key: []byte(unnamed + "#"), RangeEnd: []byte(unnamed + "$")}
	for _, requests := range [][]*pb.RangeRequest{
		{{Key: []byte(unnamed), RangeEnd: named.RangeEnd}},
		{{Key: []byte(unnamed)}, {Key: []byte(unnamed + "#" + m.name)}, named},
	} {
		m.oppositeReads = requests
		err = m.retry(ctx, m.source, func(ctx context.Context) (err error) {
			found, err = m.readOpposites(ctx)
			return err
		})
		if err != nil || len(m.oppositeReads) > 0 {
			break
		}
	}
	return found, err
}

// readOpposites makes the requests in m.oppositeReads, and returns the checkpoints (progress keys) that mirrors of the
// opposite direction have left in the source. It removes each denied request from that list, because every repetition
// would leave a line in the source's audit log.
func (m *mirror) readOpposites(ctx context.Context) (found []opposite, _ error) {
	unnamed := checkpointPrefix + m.prefix
	revision := m.source.revision
	var allowed []*pb.RangeRequest
	for _, request := range m.oppositeReads {
		r, err := m.source.kv.Range(cli.ExpectDenial(ctx), request)
		if errors.Is(err, rpctypes.ErrGRPCPermissionDenied) {
			continue
		}
		if err != nil {
			return nil, err
		}
		allowed = append(allowed, request)
		for _, pair := range r.Kvs {
			o := opposite{key: pair.Key, savedAt: pair.ModRevision}
			ofPrefix := string(pair.Key) == unnamed || bytes.HasPrefix(pair.Key, []byte(unnamed+"#"))
			if ofPrefix && json.Unmarshal(pair.Value, &o.checkpoint) == nil &&
				o.Cluster == m.destination.id && string(o.Prefix) == m.destPrefix {
				found = append(found, o)
			}
		}
	}
	m.oppositeReads = allowed
	m.oppositesReadAt = revision
	return found, nil
}

// pollOpposites returns an error if a failback has happened while this mirror was running. It tries the source only
// once, and does not retry.
func (m *mirror) pollOpposites(ctx context.Context) error {
	if m.oppositesReadAt == m.source.revision || !m.guards() {
		return nil
	}
	var found []opposite
	answered, err := m.try(ctx, m.source, m.source.env.CommandTimeout(), func(ctx context.Context) (err error) {
		found, err = m.readOpposites(ctx)
		return err
	})
	if !answered || len(found) == 0 {
		return err
	}
	// Refresh the destination's revision first, because the opposite mirror may have seen a later revision of it than this
	// mirror has.
	if answered, err := m.try(ctx, m.destination, m.destination.env.CommandTimeout(), m.pollDestination); !answered {
		m.oppositesReadAt = 0
		return err
	}
	return m.refuseSwappedSides(ctx, found)
}
