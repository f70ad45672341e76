package mirror

// A first start overwrites what differs. With its sides swapped, it would replace production's keys by their old
// copies, and with --prune delete the newer ones. The copy gives that away: it holds the right mirror's checkpoint.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

var errSwapped = errors.New("the sides may be swapped, so the mirror stops\n" +
	"  --endpoints names the source, and the argument names the destination; if this is a failback:" + overwriteAdvice)

// refuseSwappedSides is for a mirror without a checkpoint. Equal IDs prove nothing, since equal flags give those to
// separate clusters. An empty destination has nothing to lose, and may be a rebuilt copy that once served a failback.
func (m *mirror) refuseSwappedSides(ctx context.Context) error {
	if m.source.id == m.destination.id {
		return nil
	}
	key, err := m.reverseCheckpoint(ctx)
	if err != nil || key == nil {
		return err
	}
	if first, err := m.newKeyCursor(m.destination).peek(ctx); err != nil || first == nil {
		return err
	}
	refusal := fmt.Errorf("the source is a copy of the destination, as its key %q says: %w", key, errSwapped)
	if m.guards() {
		return refusal
	}
	m.report.overridden(refusal, m.overwrite)
	return nil
}

// reverseCheckpoint returns the key of a checkpoint in the source that the opposite mirror has written, or nil. It asks
// separately for each key that a limited user may have been granted.
func (m *mirror) reverseCheckpoint(ctx context.Context) ([]byte, error) {
	unnamed := checkpointPrefix + m.prefix
	for _, request := range []*pb.RangeRequest{
		{Key: []byte(unnamed)},
		{Key: []byte(unnamed + "#" + m.name)},
		{Key: []byte(unnamed + "#"), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(unnamed + "#"))},
	} {
		var found *pb.RangeResponse
		err := m.retry(ctx, m.source, func(ctx context.Context) (err error) {
			found, err = m.source.kv.Range(ctx, request)
			if errors.Is(err, rpctypes.ErrGRPCPermissionDenied) {
				return nil
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		for _, pair := range found.GetKvs() {
			var c checkpoint
			if json.Unmarshal(pair.Value, &c) == nil && c.Cluster == m.destination.id && string(c.Prefix) == m.destPrefix {
				return pair.Key, nil
			}
		}
	}
	return nil, nil
}
