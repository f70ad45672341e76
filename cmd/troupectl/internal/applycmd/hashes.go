package applycmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// hashRounds bounds the attempts to hash all members between two compactions.
const hashRounds = 10

// memberHash is what one member has returned for a revision.
type memberHash struct {
	endpoint            string
	hash                uint32
	revision, compacted int64
}

// compareHashes fails if the members that answer have different keys at one revision.
func (t task) compareHashes(ctx context.Context) error {
	t.begin("comparing the members' hashes")
	for range hashRounds {
		hashes := t.readHashes(ctx)
		if complete, difference := compareHashes(hashes); difference != "" {
			return fmt.Errorf(`the members' data differs %s. Follow "troupectl doctor"`, difference)
		} else if complete {
			return nil
		}
		if err := pause(ctx, pollInterval); err != nil {
			return err
		}
	}
	return fmt.Errorf(`the members' hashes could not be compared in %d attempts. "troupectl doctor" says why`, hashRounds)
}

// readHashes asks the members that answer for the lowest of their revisions. If they are all at that revision and have
// compacted it, it asks for the current one instead. A member that has run the compaction would otherwise return the
// hash from before it. A member that fails gets a hash without a revision.
func (t task) readHashes(ctx context.Context) []memberHash {
	responses := slices.DeleteFunc(t.cluster.ask(ctx, t.facts.listedEndpoints()),
		func(a response) bool { return !a.quorum })
	hashes := make([]memberHash, len(responses))
	read := func(revision int64) {
		inParallel(responses, func(i int, a response) {
			hashes[i] = memberHash{endpoint: a.endpoint}
			_ = t.cluster.call(ctx, a.endpoint, t.timeout, func(ctx context.Context, conn *grpc.ClientConn) error {
				r, err := pb.NewMaintenanceClient(conn).HashKV(ctx, &pb.HashKVRequest{Revision: revision})
				if err == nil && (revision == 0 || r.CompactRevision < revision) {
					hashes[i] = memberHash{a.endpoint, r.Hash, revision, max(r.CompactRevision, 0)}
				}
				if err == nil && revision == 0 {
					hashes[i].revision = r.Header.Revision
				}
				return err
			})
		})
	}
	var revisions []int64
	for _, a := range responses {
		revisions = append(revisions, a.status.Header.Revision)
	}
	if len(revisions) == 0 {
		return nil
	}
	read(slices.Min(revisions))
	if slices.ContainsFunc(hashes, func(h memberHash) bool { return h.revision == 0 }) {
		read(0)
	}
	return hashes
}

// compareHashes reports whether all hashes cover the same revisions, and describes them if they then differ.
func compareHashes(hashes []memberHash) (complete bool, difference string) {
	var described []string
	equal := true
	for _, h := range hashes {
		if h.revision == 0 || h.revision != hashes[0].revision || h.compacted != hashes[0].compacted {
			return false, ""
		}
		equal = equal && h.hash == hashes[0].hash
		described = append(described, fmt.Sprintf("%d on %s", h.hash, h.endpoint))
	}
	if !equal {
		difference = fmt.Sprintf("at revision %d, where the hash is %s", hashes[0].revision, strings.Join(described, ", "))
	}
	return len(hashes) > 0, difference
}
