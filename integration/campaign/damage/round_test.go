//go:build long

package damage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
)

// round is one fault at a site, from a whole cluster to a whole cluster.
type round struct {
	*site
	fault  *fault
	random *rand.Rand
	// neighbour is a member with a sound disk, or the victim if that is alone.
	neighbour *clustertest.Member
}

func (s *site) newRound(seed uint64) *round {
	random := rand.New(rand.NewPCG(seed, uint64(len(s.members))))
	return &round{site: s, random: random, fault: newFault(random, len(s.members))}
}

func (r *round) play() outcome {
	i := r.random.IntN(len(r.members))
	r.victim = r.members[i]
	r.neighbour = r.members[(i+1)%len(r.members)]
	r.supervisor.Faulty = []*clustertest.Member{r.victim}
	r.supervisor.Restarts = 0
	r.logs = nil
	id := r.victim.ID
	reports := map[*clustertest.Member]int{}
	for _, m := range r.members {
		reports[m] = len(m.DamageReports())
	}

	r.prepareFiles()
	r.reachMoment()
	probes := r.chooseProbes()
	r.damage()
	if r.fault.hitsARunningMember() {
		r.probeRunning(probes)
	}
	if r.fault.hitsARunningMember() && r.victim.ID == id && !r.hasRefused() {
		// Damage that nothing has read must not be left for the next round, which would then have two damaged members.
		r.kill(r.victim)
		r.launch(r.victim)
	}
	r.awaitCall("the damaged member is ready", r.victim, ready)
	r.checkRefusal()
	r.awaitWhole()
	r.awaitCall("save a snapshot", r.victim, r.download)
	r.advance(r.victim, 1)

	for _, m := range r.members {
		if m != r.victim {
			r.checkNoFalseAlarm(m, m.DamageReports()[reports[m]:])
		}
	}
	if r.fault.file == wal {
		r.badSegments[id] = append(r.badSegments[id], r.fault.path)
	}
	switch {
	case r.hasRefused():
		return refused
	case r.victim.ID != id:
		r.rearmRepair()
		return replaced
	}
	return harmless
}

func (r *round) checkNoFalseAlarm(m *clustertest.Member, reports []string) {
	for _, line := range reports {
		if !slices.ContainsFunc(r.badSegments[m.ID], func(path string) bool { return strings.Contains(line, path) }) {
			_ = r.report(spread, m, errors.New(line))
		}
	}
}

// checkRefusal requires that a sole member's refusal names the way out, and that `data verify` refuses too.
func (r *round) checkRefusal() {
	if !r.hasRefused() {
		return
	}
	if !r.victim.Log().Contains("troupectl data salvage") {
		r.t.Errorf("the refusal does not name the salvage command:\n%s", r.victim.Log().Ending())
	}
	out := r.troupectl("data", "verify", r.victim.Dir)
	if out.Code != 1 {
		r.t.Errorf("the start refuses, but data verify says %+v", out)
	}
}

// rearmRepair does the one thing that is left to an operator, after the cluster is whole: it deletes the files that the
// repair has set aside. A member that still has those of two repairs takes its disk for failing, and refuses a third.
func (r *round) rearmRepair() {
	aside := filepath.Join(r.victim.Dir, "damaged")
	kept, _ := os.ReadDir(aside)
	if len(kept) == 0 {
		r.t.Errorf("%s has not kept its damaged files", r.victim)
	}
	must(r.t, os.RemoveAll(aside))
}

// prepareFiles gives the victim a file of the fault's kind, with new contents since the fault has remembered it.
func (r *round) prepareFiles() {
	r.awaitCall("compact", r.neighbour, r.compact)
	if r.fault.file == wal && r.random.IntN(20) == 19 {
		r.fillWAL(64, 1e6) // a whole segment
		r.awaitCall("take a base, so that no restore replays the filler", r.victim, r.takeBase)
	}
	r.writeUntil("a "+r.fault.file.name, func() bool { return len(r.fault.file.paths(r.t, r.victim.Dir)) > 0 })
	if r.fault.kind != stalePage {
		return
	}
	r.fault.remember(r.t, r.victim.Dir)
	r.writeUntil("a change of the file", func() bool {
		now := fault{file: r.fault.file}
		now.remember(r.t, r.victim.Dir)
		return !bytes.Equal(now.earlier, r.fault.earlier)
	})
}

func (r *round) writeUntil(what string, done func() bool) {
	r.await(what, func() error {
		r.advance(r.victim, 5)
		if !done() {
			return errors.New("not yet")
		}
		return nil
	})
}

// fillWAL sends transactions that change nothing.
func (r *round) fillWAL(entries, entryBytes int) {
	filler := &pb.TxnRequest{Failure: []*pb.RequestOp{
		putOp(&pb.PutRequest{Key: []byte("unused"), Value: bytes.Repeat([]byte{'x'}, entryBytes)}),
	}}
	for range entries {
		r.awaitCall("fill the WAL", r.victim, func(ctx context.Context, m *clustertest.Member) error {
			_, err := m.API.Txn(ctx, filler)
			return err
		})
	}
}

// reachMoment leaves the victim stopped or frozen.
func (r *round) reachMoment() {
	switch r.fault.moment {
	case stopped:
		r.down = r.victim
		r.victim.Terminate(r.t)
	case killed:
		r.kill(r.victim)
	case restarted:
		r.kill(r.victim)
		r.launch(r.victim)
		r.awaitCall("restart", r.victim, ready)
	case sending:
		r.awaitCall("take the lead", r.victim, r.takeLead)
		r.kill(r.neighbour)
		// A leader sends the smaller of its database and the missed entries.
		entryBytes := 16 << 10
		if r.fault.file == wal {
			entryBytes = 100
		}
		r.fillWAL(entriesBehind, entryBytes)
	}
	if r.hasRefused() || r.supervisor.Restarts > 0 {
		r.t.Fatalf("%s has exited before the fault", r.victim)
	}
	if r.fault.hitsARunningMember() {
		r.victim.Freeze(r.t)
	}
}

func (r *round) takeLead(ctx context.Context, m *clustertest.Member) (err error) {
	for _, leader := range r.members {
		_, err = leader.API.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: m.ID})
		if err == nil {
			break
		}
	}
	return err
}

// damage injects the fault, and lets all members run again.
func (r *round) damage() {
	r.copyFiles(r.victim.Dir, "before-fault")
	r.fault.inject(r.t, r.random, r.victim.Dir)
	r.copyFiles(r.victim.Dir, "after-fault")
	r.victim.Thaw()
	if r.down != nil {
		r.launch(r.down)
	}
}

// chooseProbes returns calls that read or copy the files. Only the first that meets the damage is put to the test,
// because the member then stops. So their order is random.
func (r *round) chooseProbes() []call {
	probes := append(r.reads(), r.download, r.compact)
	for _, costly := range []call{r.takeBase, defragment} {
		if r.random.IntN(3) == 0 {
			probes = append(probes, costly)
		}
	}
	r.random.Shuffle(len(probes), func(i, j int) { probes[i], probes[j] = probes[j], probes[i] })
	return probes
}

// probeRunning uses a member whose file was damaged under it, and then waits for the cluster to mend itself.
func (r *round) probeRunning(probes []call) {
	if r.fault.moment == sending {
		r.awaitCall("the member that was behind catches up", r.neighbour, ready)
		for _, read := range append(r.reads(), r.download) {
			r.awaitCall("read what it has received", r.neighbour, read)
		}
	}
	for _, probe := range probes {
		_ = attempt(r.t.Context(), r.victim, probe) // it may refuse
	}
	if r.fault.divertsWrites() {
		r.await("the member notices that its file is gone", func() error {
			if r.supervisor.Restarts == 0 && attempt(r.t.Context(), r.victim, r.write) == nil {
				return fmt.Errorf("%s acknowledges writes", r.victim)
			}
			return nil
		})
		if len(r.members) == 1 {
			return // it stays, so that its operator can save a snapshot
		}
	}
	r.awaitWhole()
}
