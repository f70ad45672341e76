package clustersim

import (
	"bytes"
	"context"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// mutation is a deliberate bug, injected through the same seams as the faults.
type mutation string

const (
	none             mutation = ""
	ackBeforeFsync   mutation = "acknowledge before fsync"
	staleReadIndex   mutation = "stale read index"
	deposedRenewal   mutation = "renewal by a deposed leader"
	resentProposal   mutation = "resent proposal"
	halfInstalled    mutation = "half-installed snapshot"
	droppedAtResync  mutation = "event dropped after an install"
	alteredInArchive mutation = "value altered on its way into the archive"
)

// caughtAt is where the search begins for bugs that the first seed misses. An outdated entry costs only time.
var caughtAt = map[mutation]uint64{
	staleReadIndex: 2, resentProposal: 2, droppedAtResync: 34, deposedRenewal: 31, halfInstalled: 90,
}

// TestMutations requires that each bug is caught within 200 seeds, and by the checker that is meant for it.
func TestMutations(t *testing.T) {
	for bug, checker := range map[mutation]invariant{
		ackBeforeFsync: quorumDurability, staleReadIndex: linearizable, deposedRenewal: leaseHolds,
		resentProposal: atMostOnce, halfInstalled: statesMatch, droppedAtResync: watchComplete,
		alteredInArchive: archiveRestores,
	} {
		t.Run(string(bug), func(t *testing.T) {
			for i := range uint64(200) {
				seed := *firstSeed + (max(caughtAt[bug], 1)-1+i)%200
				if f := simulate(t, seed, bug).failure; f != nil && f.invariant == checker {
					t.Logf("seed %d: %.200s", seed, f)
					mustPass(t, seed)
					return
				}
			}
			t.Fatalf("no violation of %q in 200 seeds", checker)
		})
	}
}

// intercept applies the transport's mutations, and reports whether it has consumed the message.
func (p *process) intercept(m *raftpb.Message) bool {
	w, raft := p.w, p.troupe.Raft
	switch {
	case w.bug == staleReadIndex && m.GetType() == raftpb.MsgReadIndex:
		// A follower takes its own commit index for the leader's.
		status := raft.Status()
		raft.Receive(&raftpb.Message{Type: raftpb.MsgReadIndexResp.Enum(), From: m.To, To: m.From, Entries: m.Entries,
			Term: new(uint64(status.Term)), Index: new(uint64(status.Commit))})
		return true
	case w.bug == resentProposal && m.GetType() == raftpb.MsgProp:
		// A proposal counts as undelivered because the connection broke soon after it was sent.
		if _, reached := p.Reached(proto.MemberID(m.GetTo())); reached {
			again := gproto.CloneOf(m)
			p.AfterFunc(w.cfg.Heartbeat, func() {
				if _, reached := p.Reached(proto.MemberID(again.GetTo())); !reached {
					raft.ReportUndelivered(again)
				}
			})
		}
	}
	return false
}

// wrapLeaseRound lets a mutated leader trust its own status instead of asking a quorum.
func (w *world) wrapLeaseRound(round func(func(error))) func(func(error)) {
	if w.bug == deposedRenewal {
		return func(done func(error)) { done(nil) }
	}
	return round
}

// recoveredSnapshot makes a mutated install non-atomic: a crash leaves the new index with half of the key records.
func (w *world) recoveredSnapshot(content []byte) []byte {
	if w.bug != halfInstalled {
		return content
	}
	prefix := []byte(proto.BucketKey + " ")
	keep := bytes.Count(content, prefix) / 2
	return bytes.Join(slices.DeleteFunc(slices.Collect(bytes.Lines(content)), func(line []byte) bool {
		if !bytes.HasPrefix(line, prefix) {
			return false
		}
		keep--
		return keep < 0
	}), nil)
}

// Read lets a mutated member archive a put with another value of the same length. Request IDs, revisions and checksums
// stay valid, so only a comparison of states can notice.
func (s archiveSource) Read(ctx context.Context, after, through proto.Index) ([]*raftpb.Entry, error) {
	entries, err := s.Source.Read(ctx, after, through)
	if s.p.w.bug != alteredInArchive {
		return entries, err
	}
	for i, e := range entries {
		var r pb.InternalRaftRequest
		if raftactor.RequestIDOf(e) != 0 && gproto.Unmarshal(e.Data, &r) == nil && len(r.GetPut().GetValue()) > 0 {
			r.Put.Value[0]++
			entries[i] = gproto.CloneOf(e)
			entries[i].Data, _ = gproto.Marshal(&r) // it was just decoded
		}
	}
	return entries, err
}

// wrapNotify observes installs. A mutated store does not tell the watches that the snapshot has skipped events.
func (p *process) wrapNotify(n storeactor.Notify) storeactor.Notify {
	installed := n.Installed
	n.Installed = func(revision proto.Revision) {
		p.w.note("snapshot installed", p.member)
		p.receiving, p.installing, p.checked = false, false, nil
		if p.w.bug == droppedAtResync {
			p.troupe.Leases.Reload()
			return
		}
		installed(revision)
	}
	return n
}
