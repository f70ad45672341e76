package raftactor

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/logentry"
)

const (
	rigSnapDir  = "/m/snap"
	rigWALDir   = "/m/wal"
	rigDatabase = rigSnapDir + "/db"
)

// clusterRig runs the raft, wal and apply actors of three members on one goroutine, in virtual time, over an in-memory
// Transport and disks that lose what was not synced.
type clusterRig struct {
	t       *testing.T
	random  *rand.Rand
	steps   *actorstest.Stepper
	clock   *actorstest.ManualClock
	members []*rigMember
	network []rigPacket
	// lose decides which messages the network drops.
	lose func(*raftpb.Message) bool
	// hold takes messages out of the network without telling the sender.
	hold     func(*raftpb.Message) bool
	acked    []string
	puts     int
	installs int
	// configure, if set, edits a member's configuration at each start.
	configure func(*Config)
}

type rigPacket struct {
	from    *rigMember
	message *raftpb.Message
}

// rigState is a member's database: the keys that were put, in order. On disk it is JSON, and only snapshots write it.
type rigState struct {
	DatabaseState
	Keys []string
}

// rigMember is the Machine, Database and Transport of one member.
type rigMember struct {
	rig          *clusterRig
	id           proto.MemberID
	disk         *disktest.Disk
	process      *actorstest.Member
	client       *Client
	state        rigState
	up           bool
	failStopped  error
	databaseFull bool
	// finished counts the starts that had to finish an install.
	finished int
}

func newClusterRig(t *testing.T, seed uint64) *clusterRig {
	cryptotest.SetGlobalRandom(t, seed) // raft's election timeouts
	r := &clusterRig{t: t, random: rand.New(rand.NewPCG(seed, 1)), steps: actorstest.NewStepper(seed),
		clock: actorstest.NewManualClock()}
	for id := range proto.MemberID(3) {
		r.members = append(r.members, &rigMember{rig: r, id: id + 1, disk: disktest.New(seed)})
	}
	for _, m := range r.members {
		m.start()
	}
	return r
}

func (r *clusterRig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// start does what cmd/node does.
func (m *rigMember) start() {
	r := m.rig
	cfg := Config{Meta: LogMeta{Member: m.id, Cluster: 7}, Disk: m.disk, SnapDir: rigSnapDir, CatchUpEntries: 5,
		Bootstrap: fixture.Membership(1, 2, 3).Members, Machine: m, Database: m, Peers: m, Logger: zerolog.Nop(),
		Expelled: func(err error) { m.failStopped = err }, DatabaseFull: func() bool { return m.databaseFull }}
	if r.configure != nil {
		r.configure(&cfg)
	}
	r.check(m.disk.MakeDir(rigSnapDir))
	var err error
	if m.state, err = m.load(rigDatabase); !errors.Is(err, fs.ErrNotExist) {
		r.check(err)
	}
	if cfg.Log, cfg.Recovered, err = OpenLog(m.disk, rigWALDir, 0, Memory{}, nil); errors.Is(err, ErrLogMissing) {
		cfg.Log, err = CreateLog(m.disk, rigWALDir, cfg.Meta)
	}
	r.check(err)
	if cfg.Recovered != nil && cfg.Recovered.Start.Index > m.state.Index {
		m.finished++
		r.check(FinishInstall(m.disk, rigSnapDir, rigDatabase, cfg.Recovered.Start.Index, func(path string) (err error) {
			m.state, err = m.load(path)
			return err
		}))
	}
	cfg.AppliedAtStart, cfg.Membership = m.state.Index, m.state.Membership
	m.process, m.up = actorstest.NewMember(r.steps), true
	m.client, err = Spawn(actors.NewSystem(actors.Config{Name: m.id.String(), Log: zerolog.Nop(), Clock: r.clock,
		Dispatcher: m.process, Fatal: func(actor string, reason any, stack []byte) {
			if !m.disk.Stopped() {
				r.t.Errorf("%s of member %v: %v\n%s", actor, m.id, reason, stack)
			}
			m.process.Crash()
		}}), cfg)
	r.check(err)
}

// crash cuts the power.
func (m *rigMember) crash() {
	m.up = false
	m.client.stopTicks()
	m.process.Crash()
	m.disk.Crash(m.rig.random.Uint64())
	m.disk.StopAt(0)
}

func (m *rigMember) load(path string) (state rigState, err error) {
	data, err := m.disk.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &state)
	}
	return state, err
}

func (m *rigMember) Apply(b *proto.Batch) error {
	for _, c := range b.Commands {
		if c.Index != m.state.Index+1 {
			return fmt.Errorf("entry %d after %d", c.Index, m.state.Index)
		}
		m.state.DatabaseState = DatabaseState{Index: c.Index, Term: c.Term, Membership: b.Membership}
		if put := c.Request.GetPut(); put != nil {
			m.state.Keys = append(m.state.Keys, string(put.Key))
		}
		if c.Answer != nil {
			c.Answer.Send(&proto.Result{})
		}
	}
	m.client.Applied(m.state.Index)
	return nil
}

func (m *rigMember) Install(s *proto.Install) (err error) {
	if err := errors.Join(m.disk.Rename(s.Path, rigDatabase), m.disk.SyncDir(rigSnapDir, disk.SnapDir)); err != nil {
		return err
	}
	m.rig.installs++
	m.state, err = m.load(rigDatabase)
	m.client.Applied(s.Index)
	return err
}

func (m *rigMember) Export(context.Context) (DatabaseState, io.ReadCloser, int64, error) {
	data, err := json.Marshal(m.state)
	return m.state.DatabaseState, io.NopCloser(bytes.NewReader(data)), int64(len(data)), err
}

func (m *rigMember) Inspect(path string) (DatabaseState, error) {
	state, err := m.load(path)
	return state.DatabaseState, err
}

func (m *rigMember) SetMembers(*proto.Membership) {}

func (m *rigMember) IsEtcd(proto.MemberID) bool { return false }

func (m *rigMember) Forward(p ForwardedProposal) { m.Send([]*raftpb.Message{p.Message}) }

func (m *rigMember) Reached(id proto.MemberID) (time.Duration, bool) {
	return time.Hour, id != m.id && m.rig.members[id-1].up
}

func (m *rigMember) Send(messages []*raftpb.Message) {
	for _, message := range messages {
		m.rig.network = append(m.rig.network, rigPacket{m, pb.CloneOf(message)})
	}
}

func (r *clusterRig) deliver(p rigPacket) {
	m, to := p.message, r.members[p.message.GetTo()-1]
	lost := !to.up || r.lose != nil && r.lose(m)
	switch {
	case r.hold != nil && r.hold(m):
	case m.GetType() == raftpb.MsgSnap:
		snapshot, database, _, err := p.from.client.Snapshots().Open(r.t.Context())
		r.check(err)
		m.Snapshot = snapshot
		p.from.client.ReportSnapshot(to.id, !lost && to.client.Snapshots().Receive(r.t.Context(), m, database) == nil)
	case !lost:
		r.check(logentry.ValidateMessage(m, to.id))
		to.client.Receive(m)
	case !to.up && m.GetType() == raftpb.MsgProp:
		p.from.client.ReportUndelivered(m)
	case !to.up:
		p.from.client.ReportUnreachable(to.id)
	}
}

// settle interleaves turns and deliveries until nothing is left to do.
func (r *clusterRig) settle() {
	for range 1_000_000 {
		busy := r.steps.Step()
		if len(r.network) == 0 && !busy {
			return
		}
		for len(r.network) > 0 && r.random.IntN(2) == 0 {
			p := r.network[0]
			r.network = r.network[1:]
			r.deliver(p)
		}
	}
	r.t.Fatal("the cluster does not come to rest")
}

func (r *clusterRig) tick() {
	r.clock.Advance(100 * time.Millisecond)
	r.settle()
}

func (r *clusterRig) until(what string, done func() bool) {
	r.t.Helper()
	for range 1000 {
		if r.tick(); done() {
			return
		}
	}
	r.t.Fatalf("never happened: %s", what)
}

// roles waits until all running members follow one leader.
func (r *clusterRig) roles() (leader, follower, other *rigMember) {
	r.t.Helper()
	r.until("a leader", func() bool {
		i := slices.IndexFunc(r.members, func(m *rigMember) bool { return m.up && m.client.Status().LeaderTerm != 0 })
		if i < 0 {
			return false
		}
		leader, follower, other = r.members[i], r.members[(i+1)%3], r.members[(i+2)%3]
		return !slices.ContainsFunc(r.members, func(m *rigMember) bool {
			return m.up && m.client.Status().Leader != leader.id
		})
	})
	return leader, follower, other
}

// put proposes n new keys without running anything.
func (m *rigMember) put(n int) {
	r := m.rig
	for range n {
		r.puts++
		key := fmt.Sprint("k", r.puts)
		r.check(m.client.ProposeTo(fixture.PutRequest(key), actors.ReplyTo(func(_ *proto.Result, err error) {
			if err == nil {
				r.acked = append(r.acked, key)
			}
		})))
	}
}

// converge checks that all members come to hold the same keys, each once, the acknowledged ones among them.
func (r *clusterRig) converge() {
	r.t.Helper()
	leader, a, b := r.roles()
	r.until("equal indexes", func() bool { return a.state.Index == leader.state.Index && b.state.Index == a.state.Index })
	for _, m := range r.members {
		if !slices.Equal(m.state.Keys, leader.state.Keys) || m.failStopped != nil {
			r.t.Fatalf("member %v (%v) has %v, the leader %v", m.id, m.failStopped, m.state.Keys, leader.state.Keys)
		}
		m.noReceivedFiles()
	}
	seen := map[string]bool{}
	for _, key := range leader.state.Keys {
		if seen[key] {
			r.t.Fatalf("%s was applied twice", key)
		}
		seen[key] = true
	}
	for _, key := range r.acked {
		if !seen[key] {
			r.t.Fatalf("%s was acknowledged and is lost", key)
		}
	}
}

func (m *rigMember) noReceivedFiles() {
	m.rig.t.Helper()
	names, err := m.disk.List(rigSnapDir)
	m.rig.check(err)
	for _, name := range names {
		if name != "db" && !bytes.HasSuffix([]byte(name), []byte(".snap")) {
			m.rig.t.Fatalf("member %v has left %s behind", m.id, name)
		}
	}
}
