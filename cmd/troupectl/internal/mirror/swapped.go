package mirror

// A mirror must not run against the direction in which the operator has last copied. Its source gives that away,
// because it holds the checkpoint of the opposite mirror. There are two such cases, for a mirror from A to B:
//
//   - It has no checkpoint in B. Its sides are swapped, and it would replace production's keys by their old copies.
//   - It has one, but a failback has copied B to A since. A supervisor starts it again, or it has never stopped.
//     Beside the mirror from B to A, each would take the other's writes for changes of its source.
//
// Cluster IDs cannot settle this, since equal flags give equal IDs to separate clusters: in a chain A → B → C, the
// checkpoint in B may seem to come from C. So each direction has a random number, and its checkpoint lists those of the
// opposite checkpoints that it has met. Whoever finds its own number in such a list has been superseded.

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

// direction is a part of the checkpoint. It is zero in one of 0.12.
type direction struct {
	// ID lasts until --overwrite accepts a failback or another source.
	ID         uint32   `json:"id"`
	Supersedes []uint32 `json:"supersedes,omitempty"`
}

func newDirectionID() uint32 { return 1 + rand.Uint32N(math.MaxUint32) } //nolint:gosec // it is no secret

// opposite is a checkpoint in the source whose mirror has read the destination's prefix in a cluster with its ID.
type opposite struct {
	checkpoint
	key     []byte
	savedAt int64
}

// precedence says which of two opposite mirrors may run.
type precedence int

const (
	precedenceOwn precedence = iota
	precedenceOpposite
	// precedenceFirstStart is the opposite's, unless the destination is empty. That has nothing to lose, and may be a
	// rebuilt copy that once served a failback.
	precedenceFirstStart
	// precedenceByRevisions is the opposite's, unless it has followed a third cluster.
	precedenceByRevisions
)

// precedenceOver takes the destination's revision. The revisions decide if neither direction lists the other, because a
// checkpoint is of 0.12, or the other mirror's user may not read this one's.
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

// refuseSwappedSides fails if an opposite mirror has precedence. Otherwise the next checkpoint supersedes them all.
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

// evidenceOfSwap says why an opposite mirror has precedence, or returns "".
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

// destinationLacks reports whether the destination's history is known to lack a put, which may be nil.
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

// findOpposites reads the opposite checkpoints, and notes the requests for them that the source's user may make. A
// limited user may have been granted a single key.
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

// readOpposites repeats no request that is denied, since each would leave a line in the source's audit log.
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

// pollOpposites stops a running mirror after a failback. It tries the source only once.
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
	// The opposite mirror may have seen a later revision of the destination than this one has.
	if answered, err := m.try(ctx, m.destination, m.destination.env.CommandTimeout(), m.pollDestination); !answered {
		m.oppositesReadAt = 0
		return err
	}
	return m.refuseSwappedSides(ctx, found)
}
