package clustersim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/cmd/internal/backup/backupactor"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/replay"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
	"troupe/storeactor/filetest"
)

// mutation is a deliberate bug, injected through the same seams as the faults.
type mutation string

const (
	none            mutation = ""
	ackBeforeFsync  mutation = "acknowledge before fsync"
	staleReadIndex  mutation = "stale read index"
	deposedRenewal  mutation = "renewal by a deposed leader"
	resentProposal  mutation = "resent proposal"
	halfInstalled   mutation = "half-installed snapshot"
	droppedAtResync mutation = "event dropped after an install"
	alteredInBackup mutation = "value altered on its way into the archive"
	staleKey        mutation = "objects encrypted to another key"
	guessedTime     mutation = "unsure time guessed"
	shortRetention  mutation = "retention cut to a quarter"
	plaintextPart   mutation = "base uploaded without encryption"
	stuckReadOnly   mutation = "uploads given up after a refusal"

	unsyncedCommit    mutation = "database committed without a sync"
	unconfirmedCommit mutation = "database committed without asking the WAL"
)

// skippedSync is the mutation in which one sync reports success and does nothing.
func skippedSync(point disk.Point) mutation { return mutation("no " + syncOf(point)) }

// mutateStorage applies the mutations of a new member's disk and database.
func (w *world) mutateStorage(m *member) {
	for _, point := range disk.Points() {
		if w.bug == skippedSync(point) || w.bug == ackBeforeFsync && point == disk.Append {
			m.disk.Break(point)
		}
	}
	if w.bug == unsyncedCommit {
		options := m.databaseOptions()
		options.NoSync = true
		m.database = filetest.NewModelFile(options)
	}
}

func (w *world) wrapCommitLog(log storeactor.CommitLog) storeactor.CommitLog {
	if w.bug == unconfirmedCommit {
		return confirmAll{}
	}
	return log
}

type confirmAll struct{}

func (confirmAll) ConfirmCommit(_ proto.Index, done func(error)) { done(nil) }

// intercept applies the transport's mutations, and reports whether it has consumed the message.
func (p *process) intercept(m *raftpb.Message) bool {
	if p.w.bug == forwardedUnchecked && m.GetType() == raftpb.MsgProp {
		for _, e := range m.GetEntries() {
			e.Index = new(uint64(1)) // as from a member with --strict-reconfig-check=false
		}
	}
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
func (s backupSource) Read(ctx context.Context, after, through proto.Index) ([]*raftpb.Entry, error) {
	entries, err := s.Source.Read(ctx, after, through)
	if s.p.w.bug != alteredInBackup {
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

// Policy lets a mutated member cut the other members' retentions, as it cuts its own.
func (s backupSource) Policy() backupactor.Policy {
	policy := s.Source.Policy()
	for i := 0; s.p.w.bug == shortRetention && i < len(policy.OtherRetentions); i++ {
		policy.OtherRetentions[i].Age /= 4
	}
	return policy
}

// mutateBackup applies the mutations of the archive's settings and store.
func (p *process) mutateBackup(cfg backupactor.Config) backupactor.Config {
	switch p.w.bug {
	case staleKey:
		for i, r := range cfg.Recipients {
			cfg.Recipients[i] = misnamedKey{p.w.backups.keys[0].Recipient(), fmt.Sprint(r)}
		}
	case shortRetention:
		cfg.Retention /= 4
	case plaintextPart, stuckReadOnly:
		cfg.Store = &mutatedStore{Store: cfg.Store, bug: p.w.bug}
	}
	return cfg
}

type misnamedKey struct {
	age.Recipient
	name string
}

func (k misnamedKey) String() string { return k.name }

// restoreTime restores a true time. A mutated reader takes the last moment that an unsure one could mean.
func (a *audit) restoreTime(r replay.Replayer, v *volume, t time.Duration) (continuous.RestorePoint, error) {
	got, err := a.restoreExactly(r, a.chainsOf(v), replay.Target{Time: a.began.Add(t)}, a.path)
	if unsure, ok := errors.AsType[*replay.UnsureError](err); ok && a.bug == guessedTime {
		return unsure.High, nil
	}
	return got, err
}

type mutatedStore struct {
	objectstore.Store
	bug     mutation
	refusal error
}

func (s *mutatedStore) Create(ctx context.Context, name string, data []byte) error {
	switch {
	case s.bug == plaintextPart && strings.Contains(name, "/parts/"):
		data = bytes.Replace(data, []byte(ageMagic), nil, 1)
	case s.refusal != nil:
		return s.refusal
	}
	err := s.Store.Create(ctx, name, data)
	if s.bug == stuckReadOnly && isAny(err, []error{errStoreFull, errStoreReadOnly}) {
		s.refusal = err
	}
	return err
}

// wrapNotify observes installs. A mutated store does not tell the watches that the snapshot has skipped events.
func (p *process) wrapNotify(n storeactor.Notify) storeactor.Notify {
	installed := n.Installed
	n.Installed = func(revision proto.Revision) {
		p.w.note("snapshot installed", p.member)
		p.receiving, p.installing, p.checked = false, false, nil
		p.installs++
		if p.w.bug == droppedAtResync {
			p.troupe.Leases.Reload()
			return
		}
		installed(revision)
	}
	return n
}
