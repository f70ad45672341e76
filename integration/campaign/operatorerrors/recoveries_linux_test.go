//go:build long

package operatorerrors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

// recovery is a deliberate act that looks like a slip. No rule against that slip may get in its way.
type recovery struct {
	name   string
	weight int
	// origins is set if it needs a cluster with one of them.
	origins []origin
	// play draws its details from the dice.
	play func(*round, dice)
}

var recoveries = []recovery{
	{"restore beside machines that return", 4, nil, (*round).restoreBesideLostMachines},
	{"restore of all, with old members in between", 2, []origin{bootstrapped}, (*round).restoreHostByHost},
	{"new token, host by host", 1, nil, (*round).bootstrapHostByHost},
	{"forced copy of a member that was forced", 6, []origin{recovered}, (*round).forceACopy},
}

func (d dice) recovery(o origin) *recovery {
	var possible []*recovery
	for i, r := range recoveries {
		if r.origins == nil || slices.Contains(r.origins, o) {
			possible = append(possible, slices.Repeat([]*recovery{&recoveries[i]}, r.weight)...)
		}
	}
	return pick(d, possible...)
}

// restoreBesideLostMachines restores one member alone, after the two others have lost power. They boot again later.
func (r *round) restoreBesideLostMachines(d dice) {
	m := r.members[pick(d, 0, 0, 1, 2)]
	lost := r.others(m)
	oldCluster := r.header(m).ClusterId
	r.save(m, lateFile)
	for _, each := range r.members {
		r.stop(each, syscall.SIGKILL)
	}
	b := pick(d, defaultBump, equalBump, noBump)
	r.note("%s is restored alone %s", m.name, b)
	r.discard(m.Dir)
	r.restore(m, []*member{m}, lateFile, b, m.Dir)
	m.volume = volume{loss: restored}
	if d.oneIn(2) {
		m.list = initialCluster([]*member{m})
	}
	r.launch(m)
	r.advance(m)
	if d.oneIn(3) {
		r.burstAt(m, longBurst)
	}
	restart := func() {
		r.stop(m, pick(d, syscall.SIGKILL, syscall.SIGTERM))
		r.launch(m)
	}
	if d.oneIn(2) {
		restart()
	}
	kept := r.header(m)
	for _, old := range lost {
		r.launch(old)
		r.pass(pick(d, 0, electionTime))
	}
	r.revision(lost[0])
	r.pass(electionTime)
	if kept.ClusterId != oldCluster { // with equal IDs, their leader stops it
		r.requireSameTimeline(m, kept)
		r.demandDoctor(m, "two clusters serve")
		restart()
		r.requireSameTimeline(m, kept)
	}
	for _, old := range lost {
		r.stop(old, syscall.SIGKILL)
	}
	m.volume.refused = false
	restart()
	r.requireSameTimeline(m, kept)
}

// restoreHostByHost restores all members with their old IDs, but the old ones run once more after the first.
func (r *round) restoreHostByHost(d dice) {
	m := pick(d, r.members...)
	b := pick(d, equalBump, noBump)
	r.save(m, lateFile)
	r.advance(m)
	restore := func(m *member) {
		r.stop(m, syscall.SIGKILL)
		r.discard(m.Dir)
		r.restore(m, r.members, lateFile, b, m.Dir)
		m.volume = volume{loss: restored}
	}
	for _, old := range r.others(m) {
		r.stop(old, syscall.SIGKILL)
	}
	restore(m)
	r.launch(m)
	r.pass(electionTime)
	for _, old := range r.others(m) {
		r.launch(old)
	}
	r.await("the restored member exits", func() error {
		if !m.volume.refused {
			return errors.New("it runs")
		}
		return nil
	})
	r.stop(m, syscall.SIGKILL)
	m.volume.refused = false
	for _, old := range r.others(m) {
		restore(old)
	}
	r.launchAll()
	for _, each := range r.members {
		r.requireSameTimeline(each, r.header(m))
	}
}

// bootstrapHostByHost stops, wipes and starts one member after the other, with a new token.
func (r *round) bootstrapHostByHost(d dice) {
	for _, i := range d.Perm(size) {
		m := r.members[i]
		r.stop(m, pick(d, syscall.SIGKILL, syscall.SIGTERM))
		r.discard(m.Dir)
		m.list = initialCluster(r.members)
		m.state = "new"
		m.token = "second"
		r.launch(m)
		r.pass(pick(d, 0, writingTime, electionTime, 3*electionTime))
	}
	for _, m := range r.members {
		r.requireSameTimeline(m, r.header(r.members[0]))
	}
}

// forceACopy tries a copy of the first member's volume on another host, while the cluster runs.
func (r *round) forceACopy(dice) {
	first := r.members[0]
	kept := r.header(first)
	r.stop(first, syscall.SIGTERM)
	r.onSpareHost(func(spare *member) {
		r.discard(spare.Dir)
		r.copy(first.Dir, spare.Dir)
		r.launch(first)
		r.advance(first)
		spare.force = true
		r.launch(spare)
		r.requireSameTimeline(spare, kept)
	})
	for _, m := range r.members {
		r.requireSameTimeline(m, kept)
	}
}

// requireSameTimeline requires that a member has not exited, and goes on from an earlier answer.
func (r *round) requireSameTimeline(m *member, earlier *pb.ResponseHeader) {
	var now *pb.ResponseHeader
	r.insist(m.name+" takes a write", func(ctx context.Context) error {
		if r.noticeExit(m); m.volume.refused {
			r.fail("a recovery is in vain: %s has exited", m.name)
		}
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		response, err := pb.NewKVClient(m.client.conn).Put(ctx, r.nextPut())
		now = response.GetHeader()
		return err
	})
	if now.ClusterId != earlier.ClusterId || now.Revision <= earlier.Revision {
		r.fail("%s has written with %v, after %v", m.name, now, earlier)
	}
}

func (r *round) demandDoctor(m *member, finding string) {
	words := append(r.router.prefix(), r.ctl, "--endpoints", m.URL, "doctor", "--sample", "100ms")
	r.await("doctor reports that "+finding, func() error {
		out := harness.Run(r.t, harness.Command{Program: words[0], Args: words[1:]})
		if !strings.Contains(out.Stdout, finding) {
			return fmt.Errorf("%+v", out)
		}
		return nil
	})
}

func TestPlans_DrawEveryRecoveryWithinOneHundredSeeds(t *testing.T) {
	for i := range recoveries {
		found := false
		for seed := range uint64(100) {
			found = found || newPlan(seed).recovery == &recoveries[i]
		}
		if !found {
			t.Errorf("no plan has %q", recoveries[i].name)
		}
	}
}
