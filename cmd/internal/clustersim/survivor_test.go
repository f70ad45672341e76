package clustersim

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

const staysWithdrawn invariant = "a member that restarts alone keeps a withdrawal that it has acknowledged"

var survivorSuite = suite{simulate: simulateSurvivor, seeds: 24, coverage: []string{
	"authentication turned on", "role revoked", "survivor serves alone", "survivor waits", "survivor is forced",
}}

func TestSurvivors(t *testing.T) { survivorSuite.run(t) }

func simulateSurvivor(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0x5a, bug)
	w.bootstrap(3)
	return w.play(w.withdrawAndCrash)
}

// withdrawAndCrash stops all members after alice has lost her access, and starts the one that has acknowledged that.
func (w *world) withdrawAndCrash() {
	w.startInitialMembers()
	w.setUpAuth()
	survivor := w.members[w.random.IntN(len(w.initialMembers))]
	write := func(r *pb.InternalRaftRequest) {
		if !w.writeAsRoot(survivor.process, r) {
			w.fail(liveness, "%v failed before the first fault%s", r, w.describe())
		}
	}
	revoke := &pb.InternalRaftRequest{AuthUserRevokeRole: &pb.AuthUserRevokeRoleRequest{Name: "alice", Role: writerRole}}
	if w.oneIn(2) {
		w.note("role revoked", survivor)
		write(revoke)
	} else {
		w.note("authentication turned on", survivor)
		write(&pb.InternalRaftRequest{AuthDisable: &pb.AuthDisableRequest{}})
		write(revoke)
		write(&pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{}})
	}
	settled := w.oneIn(3)
	if settled {
		w.sleep(3 * time.Second)
	}
	for _, p := range w.processes() {
		p.exit(w.oneIn(2), time.Hour)
	}
	if w.oneIn(3) {
		w.forceSurvivor(survivor)
		return
	}
	w.start(survivor)
	w.sleep(10 * w.cfg.Election)
	switch t := survivor.process.troupe; {
	case t.Serving.Alone():
		w.note("survivor serves alone", survivor)
		w.checkWithdrawn(survivor)
	case settled:
		w.fail(liveness, "%s does not serve alone, long after the withdrawal%s", survivor.Name, w.describe())
	default:
		w.note("survivor waits", survivor)
	}
	for _, m := range w.members[:len(w.initialMembers)] {
		w.start(m)
	}
	w.heal()
	w.checkRecovery()
	w.checkHistory()
}

// forceSurvivor begins a history that the model does not follow.
func (w *world) forceSurvivor(m *member) {
	w.note("survivor is forced", m)
	w.strangers = &strangerRun{}
	m.refounded = true
	m.forced = true
	w.start(m)
	w.require("the survivor serves", func() bool { return w.count[strayWritesEnd] > 0 })
	w.checkWithdrawn(m)
}

func (w *world) checkWithdrawn(m *member) {
	policy := m.process.troupe.Auth.Policy()
	if policy.CheckRead(proto.Identity{User: "alice", AuthRevision: policy.Revision()}, keyOf(0), nil) == nil {
		w.fail(staysWithdrawn, "%s lets alice read", m.Name)
	}
}
