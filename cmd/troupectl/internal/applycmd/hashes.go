package applycmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// hashRounds limits how often apply tries to get comparable hashes from all members. An attempt fails if, for example,
// a compaction falls between the responses of two members.
const hashRounds = 10

// memberHash is one member's response to HashKV. revision is 0 if the member has returned no usable hash.
type memberHash struct {
	endpoint            string
	hash                uint32
	revision, compacted int64
}

// compareHashes returns an error if the members that confirm a quorum have different keys at the same revision, or if
// their hashes cannot be compared within hashRounds attempts.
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

// readHashes calls HashKV on each member that confirms a quorum, for the lowest of those members' current revisions.
//
// A hash for a compacted revision is not comparable: a member that has run the compaction returns the hash from before
// the compaction. That happens if the cluster is idle and has been compacted at its current revision. So if any member
// returns no usable hash, readHashes asks all of them again, each for its current revision. A member whose call fails
// gets a memberHash with revision 0.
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

// compareHashes sets complete if there are hashes, and all of them have the same revision and the same compacted
// revision. If such comparable hashes differ, difference lists each endpoint's hash.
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
