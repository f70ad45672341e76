package start

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/internal/findings"
	"troupe/cmd/node/member"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// receive writes a leader's database at an index, and returns its name.
func (r *rig) receive(index proto.Index) string {
	name := fmt.Sprintf("member/snap/%016x.snap.db", uint64(index))
	db, err := storeactor.OpenBoltFile(r.path(name), storeactor.BoltOptions{AddressBytes: 1, NoSync: true})
	check(r.t, err)
	check(r.t, db.Close())
	_, records, err := raftactor.CreateRestoredLog(&r.disk, r.t.TempDir()+"/wal", r.t.TempDir(),
		raftactor.LogMeta{Member: 2, Cluster: bootstrapPlan.Cluster}, bootstrapPlan.Members)
	check(r.t, err)
	_, err = storeactor.ResetDatabase(r.path(name), storeactor.SnapshotInfo{Index: index, Term: 2}, records, 0)
	check(r.t, err)
	return name
}

// accept lets the WAL continue from a leader's snapshot.
func (r *rig) accept(index proto.Index) {
	log, _, err := raftactor.OpenLog(&r.disk, r.path("member/wal"), 0, raftactor.Memory{}, nil)
	check(r.t, err)
	record := raftactor.SnapshotRecord{Index: index, Term: 2, ConfState: &raftpb.ConfState{Voters: []uint64{1, 2}}}
	state := &raftpb.HardState{Term: new(uint64(2)), Commit: new(uint64(index))}
	check(r.t, errors.Join(log.AppendSnapshotWithState(record, state), log.Sync(), log.Close()))
}

func inspect(path string) (raftactor.DatabaseState, error) {
	db, err := storeactor.InspectSnapshot(path)
	return raftactor.DatabaseState{Index: db.Index, Term: db.Term, Membership: db.Membership}, err
}

func TestAttempt_ALeadersSnapshotReplacesADamagedDatabase(t *testing.T) {
	r := newRig(t)
	attempt := func(action member.Action) {
		t.Helper()
		r.restart()
		r.opener.Seams.Inspect = inspect
		r.want(action, member.Learnt{})
	}
	check(t, os.Truncate(r.path("member/snap/db"), 9000))
	check(t, r.opener.Findings.Keep(proto.Finding{Kind: proto.DatabaseDamaged,
		Evidence: `{"unlocated":{"sound":[1],"index":2}}`}))
	r.receive(20)
	r.accept(20)
	r.accept(30)
	r.receive(40) // raft has not taken it
	attempt(member.ActionRepair)

	name := r.receive(30)
	check(t, os.Truncate(r.path(name), 9000))
	attempt(member.ActionRepair)
	check(t, os.Remove(r.path(name)))

	r.receive(30)
	r.cfg.Name = "m2" // the files are withheld, so nothing settles the findings
	r.cfg.AdvertisePeerURLs[0].Host = "127.0.0.1:2"
	attempt(member.ActionWithhold)
	if list, err := findings.Read(&r.disk, r.cfg.DataDir); err != nil || len(list) > 0 {
		t.Errorf("the findings are still %v: %v", list, err)
	}
	r.cfg.Name = "m1"
	r.cfg.AdvertisePeerURLs[0].Host = "127.0.0.1:1"
	attempt(member.ActionServe)
	if f := r.opener.opened; f.Meta.Member != 1 || f.Restored.Index != 30 || r.exists(name) || r.exists("damaged") {
		t.Errorf("it runs as %v at index %d, or has left files", f.Meta.Member, f.Restored.Index)
	}
}
