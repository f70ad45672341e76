package clustersim

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/authactor"
	"troupe/cmd/node"
	"troupe/proto"
	"troupe/raftactor"
)

// The slips of startStories.
const (
	operatorErrorWiped       = "it has lost its volume"
	operatorErrorPairWiped   = "an earlier cluster lists it"
	operatorErrorAdded       = "it was added, and has the flags of a founder"
	operatorErrorRanAlone    = "it has run alone before it got its list"
	operatorErrorEachAlone   = "another listed member is a cluster of one too"
	operatorErrorOnlyOne     = "the others were not restored"
	operatorErrorRestoredOne = "it was restored alone beside its cluster"
	operatorErrorForced      = "it is forced beside a quorum"
	operatorErrorFlagLeft    = "its flag was left in"
	operatorErrorOldEtcd     = "its peers run etcd 3.4"
	operatorErrorBackedUp    = "its archive holds its cluster"
	operatorErrorUsers       = "its backup has other users"
)

// startStories each tell of a slip and its remedy, or of a recovery that looks like one. They take turns.
var startStories = []func(*world){
	(*world).wipeAnInitialMember, (*world).bootstrapAgainHostByHost, (*world).startAnAddedMemberAsNew,
	(*world).runAloneFirst,
	(*world).restoreEachAlone, (*world).restoreOnlyOne, (*world).restoreBesideOldMachines, (*world).forceBesideAQuorum,
	(*world).leaveTheFlagIn, (*world).moveFromOldEtcd, (*world).loseAllBesideTheBackup, (*world).restoreOtherUsers,
	(*world).returnAfterAReplacement,
}

var startSuite = suite{simulate: simulateStart, seeds: 52, coverage: []string{
	"held back: " + operatorErrorWiped, "held back: " + operatorErrorPairWiped, "held back: " + operatorErrorAdded,
	"held back: " + operatorErrorRanAlone,
	"held back: " + operatorErrorEachAlone, "held back: " + operatorErrorOnlyOne, "held back: " + operatorErrorRestoredOne,
	"held back: " + operatorErrorForced, "held back: " + operatorErrorFlagLeft, "held back: " + operatorErrorOldEtcd,
	"held back: " + operatorErrorBackedUp,
	"held back: " + operatorErrorUsers, "founding postponed", "old machines return with the same IDs",
	"old machines return with another cluster ID", "restored member is past a snapshot", "old machines outvote a restore",
	"users change before the late start", "a copy is forced", "a founder comes after the first backup",
}}

func TestStarts(t *testing.T) { startSuite.run(t) }

// simulateStart has four machines. The first three have the flags of one cluster.
func simulateStart(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0x57a, bug)
	w.cfg.StrictReconfigCheck = false
	w.cfg.SnapshotCount *= uint64(pick(w, 1, 100))
	w.mix.resizes = true // so that there is no spare member
	w.forcing = true
	w.restoredSince = true
	w.strangers = &strangerRun{}
	w.forming = &formingRun{machines: map[proto.MemberID]*member{}}
	w.starts = &startRun{hosts: map[*member]*startHost{}, acknowledged: map[proto.ClusterID]int64{}}
	w.bootstrap(4)
	for _, m := range w.members {
		m.PeerURLs = []string{fmt.Sprintf("http://192.0.2.%d:2380", m.ID)} // so that a sole voter listens
		m.refounded = true
		w.starts.hosts[m] = &startHost{name: m.Name, state: "new", token: 1, list: w.members[:3],
			version: node.CompatibleVersion}
		for token := range proto.MemberID(tokensMax) {
			w.forming.machines[idWith(token, m)] = m
		}
	}
	story := startStories[seed%uint64(len(startStories))]
	return w.play(func() { story(w) })
}

// runCluster founds the cluster of some machines, and returns a drawn one of them and the others.
func (w *world) runCluster(machines ...*member) (one *member, others []*member) {
	for _, m := range machines {
		w.flagsOf(m).list = machines
	}
	w.switchOn(machines...)
	w.settle(liveness, machines...)
	i := w.random.IntN(len(machines))
	return machines[i], slices.Delete(slices.Clone(machines), i, i+1)
}

// settle waits until all serve, and have durably noted that all have run.
func (w *world) settle(broken invariant, machines ...*member) {
	w.awaitServing(broken, machines...)
	for _, m := range machines {
		w.putAt(m, 1+w.random.IntN(3))
	}
	w.sleep(w.cfg.Election + w.cfg.BatchInterval)
	w.awaitServing(broken, machines...)
}

// reboot restarts machines, whose next leader then knows nothing of the others' logs.
func (w *world) reboot(machines ...*member) {
	w.switchOff(machines...)
	for _, m := range machines {
		w.flagsOf(m).ordinary = true
	}
	w.switchOn(machines...)
	w.settle(liveness, machines...)
	for _, m := range machines {
		w.flagsOf(m).ordinary = false
	}
}

func (w *world) replaceDisks(machines ...*member) {
	w.switchOff(machines...)
	for _, m := range machines {
		w.newDisk(m)
		m.chainList = nil
		m.originFile = nil
		m.memoryFile = nil
	}
}

// restoreAs gives stopped machines a backup, with the IDs that etcdutl derives from their token and a list.
func (w *world) restoreAs(list []*member, backup []byte, machines ...*member) {
	for _, m := range machines {
		w.replaceDisks(m)
		token := w.flagsOf(m).token
		cluster, members := listing(token, list)
		delete(w.starts.acknowledged, cluster)
		check(m.restore(backup, raftactor.LogMeta{Member: idWith(token, m), Cluster: cluster}, members))
	}
}

// addVoter announces an empty machine to the cluster of the first on its list.
func (w *world) addVoter(m *member, list ...*member) {
	w.replaceDisks(m)
	w.flagsOf(m).list = append(slices.Clone(list), m)
	added := proto.Member{ID: idWith(addedToken, m), PeerURLs: m.PeerURLs}
	w.require(m.Name+" is added", func() bool {
		p := list[0].process
		return p.serving && (p.troupe.Membership().Member(added.ID) != nil || p.changeMember(raftactor.AddMember, added))
	})
}

func (w *world) join(m *member) {
	w.flagsOf(m).state = "existing"
	w.switchOn(m)
	w.settle(remedyWorks, w.flagsOf(m).list...)
}

func (w *world) wipeAnInitialMember() {
	w.starts.opaque = !w.oneIn(4)
	m, others := w.runCluster(w.members[:3]...)
	w.replaceDisks(m)
	w.reboot(others...)
	w.forbid(operatorErrorWiped, m)
	w.settle(liveness, others...)
}

func (w *world) bootstrapAgainHostByHost() {
	all := w.members[:3]
	survivor, pair := w.runCluster(all...)
	if w.oneIn(2) { // as after a restore, the flags give other IDs than the cluster has
		w.replaceDisks(pair...)
		for _, m := range pair {
			w.flagsOf(m).token = 2
		}
		w.forbid(operatorErrorPairWiped, pair...)
		w.silenceTheSurvivor(survivor, pair)
	}
	w.amongFaults(func() {
		for _, i := range w.random.Perm(len(all)) {
			w.replaceDisks(all[i])
			w.flagsOf(all[i]).token = 2
			w.switchOn(all[i])
			w.sleep(w.upTo(w.upTo(20 * time.Second)))
		}
	})
	w.settle(remedyWorks, all...)
}

// silenceTheSurvivor reboots the only member with data, slowly, while the wiped ones wait.
func (w *world) silenceTheSurvivor(survivor *member, wiped []*member) {
	for _, m := range wiped {
		w.flagsOf(m).operatorError = operatorErrorPairWiped
	}
	w.switchOn(wiped...)
	w.sleep(w.cfg.Election)
	w.switchOff(survivor)
	w.sleep(w.upTo(20 * time.Second))
	w.switchOff(wiped...)
	for _, m := range wiped {
		w.flagsOf(m).operatorError = ""
	}
	w.switchOn(survivor)
}

func (w *world) startAnAddedMemberAsNew() {
	initialMembers, m := w.members[:2], w.members[2]
	w.runCluster(initialMembers...)
	w.addVoter(m, initialMembers...)
	w.settle(liveness, initialMembers...)
	w.forbid(operatorErrorAdded, m)
	w.join(m)
}

func (w *world) runAloneFirst() {
	m := w.members[w.random.IntN(3)]
	h := w.flagsOf(m)
	h.name = node.Default().Name
	w.runCluster(m)
	w.shutDown(m)
	h.name = m.Name
	h.list = w.members[:3]
	if w.oneIn(2) {
		h.state = "existing"
	}
	others := slices.DeleteFunc(slices.Clone(h.list), func(other *member) bool { return other == m })
	if h.state == "existing" || w.oneIn(2) {
		w.switchOn(others...)
		w.settle(liveness, others...)
	}
	w.forbid(operatorErrorRanAlone, m)
	h.state = "new"
	w.replaceDisks(m)
	w.amongFaults(func() { w.switchOn(h.list...) })
	w.settle(remedyWorks, h.list...)
}

func (w *world) restoreEachAlone() {
	all := w.members[:3]
	first, others := w.runCluster(all...)
	backup := first.process.backup()
	for _, m := range all {
		w.restoreAs([]*member{m}, backup, m)
	}
	w.switchOn(first)
	w.settle(liveness, first)
	w.forbid(operatorErrorEachAlone, others...)
	w.restoreAll(backup, all...)
}

// restoreAll is the remedy for most slips. It leaves the files of a machine that is not named.
func (w *world) restoreAll(backup []byte, machines ...*member) {
	all := w.members[:3]
	w.switchOff(all...)
	w.restoreAs(all, backup, machines...)
	w.amongFaults(func() { w.switchOn(all...) })
	w.settle(remedyWorks, all...)
}

func (w *world) restoreOnlyOne() {
	all := w.members[:3]
	early := w.oneIn(3)
	w.cfg.PreVote = !w.oneIn(3)
	w.starts.opaque = !early && !w.oneIn(4)
	m, others := w.runCluster(all...)
	backup := m.process.backup()
	w.putAt(m, 1+w.random.IntN(10))
	w.restoreAs(all, backup, m)
	if !early {
		w.reboot(others...)
		w.forbid(operatorErrorOnlyOne, m)
		w.restoreAll(backup, others...)
		return
	}
	// The others are down when it starts, so only the comparison can stop it.
	w.switchOff(others...)
	h := w.flagsOf(m)
	h.operatorError = operatorErrorOnlyOne
	w.switchOn(m)
	w.require(m.Name+" runs", func() bool { return m.process.troupe != nil })
	w.switchOn(others...)
	exits := 1 + w.random.IntN(3) // a supervisor restarts it
	w.require(m.Name+" exits", func() bool { return h.held >= exits })
	w.note("old machines outvote a restore", m)
	w.switchOff(m)
	h.operatorError = ""
	w.restoreAll(backup, others...)
}

// restoreBesideOldMachines restores one member alone, while two that have lost power will boot again.
func (w *world) restoreBesideOldMachines() {
	m, old := w.members[0], w.members[1:3]
	sameIDs := w.oneIn(3)
	if sameIDs { // the cluster has grown from this member, so its restore has that ID again
		w.runCluster(m)
		for i, added := range old {
			w.addVoter(added, w.members[:i+1]...)
			w.join(added)
		}
	} else {
		w.runCluster(w.members[:3]...)
	}
	backup := m.process.backup()
	w.restoreAs([]*member{m}, backup, m)
	h := w.flagsOf(m)
	h.list = []*member{m}
	if w.oneIn(3) {
		w.settle(liveness, old...)
		w.forbid(operatorErrorRestoredOne, m)
	}
	w.switchOff(old...)
	delete(w.starts.acknowledged, 1<<8|1<<m.ID)
	w.switchOn(m)
	w.settle(remedyWorks, m)
	if w.cfg.SnapshotCount < 100 {
		w.note("restored member is past a snapshot", m)
		w.putAt(m, 2*int(w.cfg.SnapshotCount))
		w.settle(liveness, m)
		w.reboot(m)
	}
	if h.mayExit = sameIDs; sameIDs {
		w.note("old machines return with the same IDs", m)
	} else {
		w.note("old machines return with another cluster ID", m)
	}
	w.amongFaults(func() {
		w.switchOn(old...)
		w.sleep(w.upTo(10 * w.cfg.Election))
	})
	w.awaitServing(liveness, old...)
	if w.sleep(3 * w.cfg.Election); !sameIDs {
		w.reboot(m)
	}
	w.switchOff(old...)
	w.sleep(5 * w.cfg.Election) // for the messages that faults have delayed
	w.settle(remedyWorks, m)
}

func (w *world) forceBesideAQuorum() {
	m, others := w.runCluster(w.members[:3]...)
	w.switchOff(m)
	w.sleep(3 * w.cfg.Election)
	w.settle(liveness, others...)
	w.flagsOf(m).force = true
	w.forbid(operatorErrorForced, m)
	w.flagsOf(m).force = false
	w.switchOn(m)
	w.settle(remedyWorks, w.members[:3]...)
}

// leaveTheFlagIn recovers a cluster by force, and lets it grow to two, neither of which has a quorum alone.
func (w *world) leaveTheFlagIn() {
	m, second, elsewhere := w.members[0], w.members[1], w.members[3]
	w.runCluster(w.members[:3]...)
	w.switchOff(w.members[:3]...)
	h := w.flagsOf(m)
	h.force = true
	w.amongFaults(func() {
		w.switchOn(m)
		w.putAt(m, 1+w.random.IntN(5))
	})
	w.settle(remedyWorks, m)
	w.addVoter(second, m)
	w.join(second)
	w.shutDown(m)
	w.sleep(3 * w.cfg.Election)
	w.forbid(operatorErrorFlagLeft, m)

	copyTree(m.disk, elsewhere.disk, dataDir)
	elsewhere.mount(dataDirectory{elsewhere.disk, imageOf(m.database.Kill()), nil, nil, nil})
	h.force = false
	w.switchOn(m)
	w.settle(remedyWorks, m, second)
	w.note("a copy is forced", elsewhere)
	*w.flagsOf(elsewhere) = startHost{name: elsewhere.Name, state: "new", token: 1, force: true,
		list: []*member{elsewhere}}
	w.switchOn(elsewhere)
	w.awaitServing(remedyWorks, elsewhere)
	w.settle(liveness, m, second)
}

// moveFromOldEtcd has files of etcd 3.4 on all machines. Two of them only say that they still run it.
func (w *world) moveFromOldEtcd() {
	all := w.members[:3]
	m, others := w.runCluster(all...)
	version := func(v string) []byte { return fmt.Appendf(nil, "%x=%x", "clusterVersion", v) }
	backup := bytes.Replace(m.process.backup(), version(m.process.troupe.Membership().ClusterVersion), version("3.4.0"), 1)
	w.switchOff(all...)
	w.restoreAs(all, backup, all...)
	w.switchOn(others...)
	w.settle(remedyWorks, others...)
	w.flagsOf(others[0]).version = "3.4.30"
	w.forbid(operatorErrorOldEtcd, m)
	w.flagsOf(others[0]).version = node.CompatibleVersion
	w.switchOn(m)
	w.settle(remedyWorks, all...)
}

func (w *world) loseAllBesideTheBackup() {
	w.configureBackup(0)
	all := w.members[:pick(w, 1, 3)]
	for _, m := range all {
		w.flagsOf(m).list = all
	}
	early := all[:len(all)/2+1]
	w.switchOn(early...)
	w.settle(liveness, early...)
	w.require("the first backup", func() bool { return len(w.backup.chains) > 0 })
	if late := all[len(early):]; len(late) > 0 {
		w.note("a founder comes after the first backup", late[0])
		w.amongFaults(func() { w.switchOn(late...) })
		w.settle(remedyWorks, all...)
	}
	w.replaceDisks(all...)
	w.forbid(operatorErrorBackedUp, all...)
	for _, m := range all {
		w.flagsOf(m).token = 2
	}
	w.switchOn(all...)
	w.settle(remedyWorks, all...)
}

func (w *world) restoreOtherUsers() {
	all := w.members[:3]
	addUser := func(at *member, name string) {
		w.insist(at, func() *pb.InternalRaftRequest {
			return &pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: name,
				Options: &authpb.UserAddOptions{NoPassword: true}}}
		}, authactor.ErrUserExists)
	}
	m, others := w.runCluster(all...)
	earlier := m.process.backup()
	addUser(m, "ann")
	later := m.process.backup()
	w.switchOff(all...)
	w.restoreAs(all, later, others...)
	w.switchOn(others...)
	w.settle(liveness, others...)
	changed := w.oneIn(2)
	if changed {
		w.note("users change before the late start", m)
		addUser(others[0], "bob")
	}
	if sound := w.oneIn(3); sound || changed && w.cfg.SnapshotCount < 100 { // a leader's snapshot replaces the users
		w.restoreAs(all, later, m)
		w.amongFaults(func() { w.switchOn(m) })
		w.settle(remedyWorks, all...)
		return
	}
	w.restoreAs(all, earlier, m)
	h := w.flagsOf(m)
	h.operatorError = operatorErrorUsers
	w.switchOn(m)
	w.require(m.Name+" exits", func() bool { return h.held > 0 })
	w.forbid(operatorErrorUsers, m)
	w.settle(liveness, others...)
}

// returnAfterAReplacement brings back a member that has raised its term alone. The only other voter that runs was added
// meanwhile.
func (w *world) returnAfterAReplacement() {
	w.cfg.PreVote = false
	m, others := w.runCluster(w.members[:3]...)
	added := w.members[3]
	w.partition([]*member{m}, time.Hour)
	w.sleep(20 * w.cfg.Election)
	w.addVoter(added, others...)
	w.join(added)
	removed := proto.Member{ID: idWith(1, others[1])}
	w.flagsOf(others[1]).mayExit = true
	w.require("a removal", func() bool {
		p := others[0].process
		return p.troupe.Membership().Member(removed.ID) == nil || p.changeMember(raftactor.RemoveMember, removed)
	})
	w.settle(liveness, others[0], added)
	w.switchOff(others...)
	w.heal()
	if !w.eventually(time.Minute, added.process.leads) {
		w.fail(remedyWorks, "two of three voters elect no leader%s", w.describe())
	}
}
