package node

import (
	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/proto/backuphealth"
	"troupe/raftactor/transport/peerapi"
)

// Status implements peerapi.Reporter. It only reads state that the actors have published, and so waits for no actor.
func (m localMember) Status() peerapi.Status {
	raft, state := m.t.Raft.Status(), m.t.Store.State()
	s := peerapi.Status{
		ID: m.t.Meta.Member, Versions: m.Versions(), LearnerRole: config.Policy(config.LearnerOf(&m.t.cfg)).Role,
		Leads: raft.Leader == raft.Member, Follows: raft.Leader != 0 && raft.Leader != raft.Member,
		Term: raft.Term, Commit: raft.Commit, Applied: state.Applied,
		DBSize: state.Sizes.Total, DBSizeInUse: state.Sizes.InUse, Quota: config.Quota(&m.t.cfg),
		Links: map[proto.MemberID]bool{}, DiskFull: m.DiskFull(), Behind: m.t.Serving.Behind(),
		DiskStalled:    raft.DiskStalledTicks > 0,
		Confirmed:      m.t.Serving.Ready() && m.t.Serving.InContact(),
		Damaged:        m.t.Store.Damage() != nil,
		Stopping:       m.t.Serving.Stopping(),
		LeaderPriority: new(m.t.cfg.LeaderPriority),
	}
	if s.Leads {
		s.Placement = new(m.t.Raft.Placement())
	}
	if members := m.Membership(); members != nil && m.t.links != nil {
		for _, peer := range members.Members {
			if peer.ID != s.ID {
				_, s.Links[peer.ID] = m.t.links.Reached(peer.ID)
			}
			if m.t.transport != nil && m.t.transport.Unresolved(peer.ID) {
				s.Unresolved = append(s.Unresolved, peer.ID)
			}
		}
	}
	if m.t.archive != nil {
		s.Backup = new(m.t.BackupReport())
	}
	return s
}

// BackupReport returns the state of the continuous backup. The member must have --backup-url.
func (t *Troupe) BackupReport() backuphealth.Report { return t.archive.Report() }

// DiskFull reports whether this member refuses writes because the disk of its WAL or of its database is full. The
// member does not write to a corrupt database, so DiskFull ignores the last status of such a database.
func (m localMember) DiskFull() bool {
	return m.t.Raft.Status().LogFull || m.t.Store.FileStatus().Full() && m.t.Store.Damage() == nil
}
