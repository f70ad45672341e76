package walactor

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"testing"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/wal"
)

// The property: whatever a crash leaves, the member starts, and what it starts from is a prefix of what was written
// that contains everything of which anyone was told that it is durable. The test plays raft: it gives the wal actor's
// behaviour batches of messages, on a disk that stops at a random operation, and believes the answers.

const (
	crashWALDir  = "/member/wal"
	crashSnapDir = "/member/snap"
)

// logged is one record as the log should have it.
type logged struct {
	entry    *raftpb.Entry
	state    *raftpb.HardState
	snapshot *wal.SnapshotRecord
}

// crashRun is one seeded history with crashes.
type crashRun struct {
	random *rand.Rand
	disk   *disktest.Disk
	actor  *walActor
	meta   wal.LogMeta

	// histories are what may be in the log: one, except after a crash that more than one explains.
	histories [][]logged
	// durable is how many records, of each history, must be there.
	durable int
	// confirmed and saved are what was answered to confirmations and snapshots.
	confirmed, saved proto.Index
	created          bool
	// killed says that the last life ended without the power: what it wrote is visible, and maybe volatile.
	killed bool
	broken map[string][]byte

	term, vote, commit, last uint64
	seq                      uint64
	// runEnds maps the number of an append to the number of records that are durable with it.
	runEnds map[uint64]int
	// snapEnds is the number of records that are durable with each snapshot under way, in order.
	snapEnds []int
	// space is nil when the disk has no end and nobody brings spares.
	space *crashSpace
}

var errStoppedInTurn = errors.New("stopped in the turn")

func newCrashRun(seed uint64, point disk.Point) *crashRun {
	d := disktest.New(seed)
	if point != "" {
		d.Break(point)
	}
	if err := d.MakeDir(crashSnapDir); err != nil {
		panic(err)
	}
	c := &crashRun{
		random: rand.New(rand.NewPCG(seed, 7)), disk: d,
		meta:      wal.LogMeta{Member: 0x8e9e05c52164694d, Cluster: 0xcdf818194e3a8c32},
		histories: [][]logged{{{snapshot: &wal.SnapshotRecord{}}}}, broken: map[string][]byte{}, term: 1,
	}
	if seed%2 == 1 {
		c.space = &crashSpace{}
		d.SetSegmentBytes(4 << 10 << c.random.IntN(4))
	}
	return c
}

// run plays a number of lives and gives what went wrong.
func (c *crashRun) run(lives int) error {
	for life := range lives {
		if err := c.start(); err != nil {
			return fmt.Errorf("life %d: %w", life, err)
		}
		c.live()
		c.end()
	}
	c.disk.StopAt(0)
	// A power cut brings deleted files back, and no disk holds more than its size.
	c.disk.SetSpace(c.disk.FreeBytes(crashWALDir))
	if c.space != nil && !c.tailHasItsSpace() {
		c.disk.SetSpace(-1) // on a full disk this start may be refused, like any other
	}
	return c.open()
}

// start starts the member, through crashes in the middle of the start.
func (c *crashRun) start() error {
	for {
		if c.random.IntN(4) == 0 {
			c.stopSomewhere(14)
		}
		mustOpen := c.fillBeforeStart()
		err := c.open()
		if err == nil {
			c.disk.StopAt(0)
			return nil
		}
		if !c.disk.Stopped() && (mustOpen || !disk.Full(err)) {
			return err
		}
		c.actor = nil
		c.end()
	}
}

// stopSomewhere lets the disk stop at one of the next operations, or at the next sync of some kind: the rare ones,
// and the moments right before them, get their share so.
func (c *crashRun) stopSomewhere(operations int) {
	if points := disk.Points(); c.random.IntN(2) == 0 {
		c.disk.StopAtSync(points[c.random.IntN(len(points))])
		return
	}
	c.disk.StopAt(1 + c.random.IntN(operations))
}

// end ends the process, mostly together with the power.
func (c *crashRun) end() {
	c.killed = !c.killed && c.random.IntN(2) == 0
	if c.killed {
		c.disk.Kill()
		return
	}
	c.disk.Crash(c.random.Uint64())
}

// open opens or creates the log and compares it with what it should hold.
func (c *crashRun) open() error {
	exists, err := wal.Exists(c.disk, crashWALDir)
	if err != nil {
		return err
	}
	if !exists {
		if c.created {
			return errors.New("the log is gone")
		}
		log, err := wal.Create(c.disk, crashWALDir, c.meta)
		if err != nil {
			return err
		}
		c.created, c.durable = true, 1
		c.spawn(log)
		return nil
	}
	if err := c.checkBroken(); err != nil {
		return err
	}
	tail, before, err := c.readTail()
	if err != nil {
		return err
	}
	delete(c.broken, tail)
	log, recovered, err := wal.Open(c.disk, crashWALDir, wal.Options{})
	if err != nil {
		return err
	}
	if recovered.Repaired && !recovered.Uncopied {
		c.broken[tail] = before
	}
	if recovered.Uncopied && c.space == nil {
		return errors.New("no copy of the torn segment on a disk without an end")
	}
	if err := c.check(recovered); err != nil {
		return err
	}
	if err := c.checkReader(log, recovered); err != nil {
		return err
	}
	c.created = true
	c.spawn(log)
	return c.checkBroken()
}

// readTail gives name and content of the last segment.
func (c *crashRun) readTail() (string, []byte, error) {
	segments, err := fixture.ListSegments(c.disk, crashWALDir)
	if err != nil {
		return "", nil, err
	}
	name := path.Join(crashWALDir, segments[len(segments)-1])
	content, err := c.disk.ReadFile(name)
	return name, content, err
}

// checkBroken looks for the copies that repairs made.
func (c *crashRun) checkBroken() error {
	for name, want := range c.broken {
		have, err := c.disk.ReadFile(name + ".broken")
		if err != nil {
			return fmt.Errorf("the copy of the torn %s: %w", name, err)
		}
		if !bytes.Equal(have, want) {
			return fmt.Errorf("the copy of the torn %s is not what it was", name)
		}
	}
	return nil
}

// check finds the histories that explain what was recovered, and goes on with those.
func (c *crashRun) check(r *wal.Recovered) error {
	if r.Meta != c.meta {
		return fmt.Errorf("metadata %+v", r.Meta)
	}
	var next [][]logged
	for _, history := range c.histories {
		for n := c.durable; n <= len(history); n++ {
			if explains(history[:n], r) {
				next = append(next, slices.Clone(history[:n]))
			}
		}
	}
	if len(next) == 0 {
		return fmt.Errorf("no prefix with the durable %d of %d records explains start %d, %d entries, state %v",
			c.durable, len(c.histories[0]), r.Start.Index, len(r.Entries), r.HardState)
	}
	if commit := proto.Index(r.HardState.GetCommit()); commit < c.confirmed {
		return fmt.Errorf("commit %d was confirmed, %d is there", c.confirmed, commit)
	}
	if r.Start.Index < c.saved {
		return fmt.Errorf("snapshot %d was saved, the log starts at %d", c.saved, r.Start.Index)
	}
	if r.Start.Index > 0 {
		s, err := wal.ReadSnapFile(c.disk, path.Join(crashSnapDir, wal.SnapFileName(r.Start.Term, r.Start.Index)))
		if err != nil {
			return fmt.Errorf("the record at %d has no file: %w", r.Start.Index, err)
		}
		if !bytes.Equal(s.GetData(), snapData(r.Start.Index)) {
			return fmt.Errorf("the file of the record at %d holds something else", r.Start.Index)
		}
	}
	c.histories = next
	c.durable = 0
	for i, history := range next {
		if i == 0 || len(history) < c.durable {
			c.durable = len(history)
		}
	}
	c.term, c.vote = max(r.HardState.GetTerm(), 1), r.HardState.GetVote()
	c.commit, c.last = r.HardState.GetCommit(), uint64(r.Last())
	if n := len(r.Entries); n > 0 {
		c.term = max(c.term, r.Entries[n-1].GetTerm())
	}
	return nil
}

// explains computes, after etcd's definition and without regard to how the reader does it, what a log with these
// records says, and compares.
func explains(history []logged, r *wal.Recovered) bool {
	var state *raftpb.HardState
	for _, rec := range history {
		if rec.state != nil {
			state = rec.state
		}
	}
	at, entriesFrom, commit := -1, 0, uint64(0)
	for i, rec := range history {
		if rec.state != nil {
			commit = rec.state.GetCommit()
		}
		if rec.snapshot == nil || uint64(rec.snapshot.Index) > state.GetCommit() {
			continue
		}
		at = i
		if uint64(rec.snapshot.Index) > commit && !passedBy(history[i+1:], rec.snapshot.Index) {
			entriesFrom = i // from the leader: what was before is void
		}
	}
	if at < 0 {
		return false
	}
	start := history[at].snapshot
	var entries []*raftpb.Entry
	for _, rec := range history[entriesFrom:] {
		if rec.entry == nil {
			continue
		}
		if proto.Index(rec.entry.GetIndex()) <= start.Index {
			entries = entries[:0]
			continue
		}
		if rec.entry.GetIndex() > uint64(start.Index)+uint64(len(entries))+1 {
			return false
		}
		entries = append(entries[:rec.entry.GetIndex()-uint64(start.Index)-1], rec.entry)
	}
	same := func(a, b *raftpb.Entry) bool {
		return a.GetIndex() == b.GetIndex() && a.GetTerm() == b.GetTerm() && bytes.Equal(a.GetData(), b.GetData())
	}
	return start.Index == r.Start.Index && slices.EqualFunc(entries, r.Entries, same) &&
		state.GetTerm() == r.HardState.GetTerm() && state.GetVote() == r.HardState.GetVote() &&
		state.GetCommit() == r.HardState.GetCommit()
}

// passedBy reports whether the records go on as if the snapshot had not come.
func passedBy(after []logged, index proto.Index) bool {
	next := uint64(index) + 1
	for _, rec := range after {
		if rec.state != nil && rec.state.GetCommit() >= uint64(index) {
			return false
		}
		if rec.entry == nil {
			continue
		}
		if i := rec.entry.GetIndex(); i <= uint64(index) || i > next {
			return true
		}
		next = rec.entry.GetIndex() + 1
	}
	return false
}

func (c *crashRun) spawn(log *wal.Log) {
	commit := log.Commit()
	c.runEnds, c.snapEnds = map[uint64]int{}, nil
	c.actor = &walActor{
		cfg: Config{
			Log: log, Disk: c.disk, SnapDir: crashSnapDir, Owner: c, SegmentsKept: 2, SnapFilesKept: 2,
			Logger: zerolog.Nop(), Meter: unregisteredMeter(),
		},
		core: walCore{written: commit, synced: commit},
	}
	c.supply(log)
}

func (c *crashRun) Persisted(upTo uint64, room FreeSpace) {
	c.takeRoom(room)
	if n, ok := c.runEnds[upTo]; ok {
		c.durable = max(c.durable, n)
	}
}

func (c *crashRun) SnapshotSaved(index proto.Index) {
	c.durable, c.snapEnds = max(c.durable, c.snapEnds[0]), c.snapEnds[1:]
	c.saved = max(c.saved, index)
}

// live gives the actor batches until the disk stops, or for a while.
func (c *crashRun) live() {
	if c.killed && c.random.IntN(2) == 0 {
		return // a start alone must have made durable what it read
	}
	if c.random.IntN(3) > 0 {
		c.stopSomewhere(40)
	}
	for range max(0, c.random.IntN(16)-3) {
		c.fillOrFree()
		if c.turn(append(c.deliveries(), c.batch()...)) != nil {
			return
		}
		if c.space != nil { // snapshot records are told of with the next completion; real ones are lost in the reserve
			c.takeRoom(c.actor.room())
		}
	}
	if c.random.IntN(3) == 0 && !c.disk.Stopped() {
		c.actor.Stop()
		if !c.disk.Stopped() {
			c.allDurable()
		}
	}
}

func (c *crashRun) allDurable() {
	for i, history := range c.histories {
		if i == 0 || len(history) < c.durable {
			c.durable = len(history)
		}
	}
}

// turn runs one turn; the actor panics when the disk stops.
func (c *crashRun) turn(batch []Message) (err error) {
	defer func() {
		if r := recover(); r != nil {
			if !c.disk.Stopped() {
				panic(r)
			}
			err = errStoppedInTurn
		}
	}()
	c.actor.Handle(actors.Self[Message]{}, batch)
	return nil
}

// batch makes the messages of one turn and adds to the histories what the log should hold after it: the entries of a
// run of appends, then its last hard state.
func (c *crashRun) batch() []Message {
	var batch []Message
	var state *raftpb.HardState
	var run []*Append
	closeRun := func() {
		if state != nil {
			c.add(logged{state: state})
		}
		state = nil
		sync := slices.ContainsFunc(run, func(a *Append) bool { return a.MustSync })
		if len(run) > 0 && sync {
			c.runEnds[run[len(run)-1].Seq] = c.shortest()
		}
		run = nil
	}
	for range 1 + c.random.IntN(5) {
		m := c.message()
		if !c.admit(m) {
			continue
		}
		batch = append(batch, m)
		switch m := m.(type) {
		case *Append:
			run = append(run, m)
			for _, e := range m.Entries {
				c.add(logged{entry: e})
			}
			if m.HardState != nil {
				state = m.HardState
			}
		case *Snapshot:
			closeRun()
			c.add(logged{snapshot: &m.Record})
			if m.HardState != nil {
				c.commit, c.last = uint64(m.Record.Index), uint64(m.Record.Index)
				c.add(logged{state: m.HardState})
			}
			c.snapEnds = append(c.snapEnds, c.shortest())
		}
	}
	closeRun()
	return batch
}

func (c *crashRun) add(rec logged) {
	for i := range c.histories {
		c.histories[i] = append(c.histories[i], rec)
	}
}

// shortest is the length of the shortest history: what is durable in each of them.
func (c *crashRun) shortest() int {
	n := len(c.histories[0])
	for _, history := range c.histories {
		n = min(n, len(history))
	}
	return n
}

// message makes what raft could say next.
func (c *crashRun) message() Message {
	switch c.random.IntN(12) {
	case 0: // a new term, and with it another leader's entries over the uncommitted ones
		c.term++
		c.vote = c.random.Uint64()
		if c.last > c.commit && c.random.IntN(2) == 0 {
			c.last = c.commit + c.random.Uint64N(c.last-c.commit)
			return c.append(c.entries(), true)
		}
		return c.append(nil, true)
	case 1, 2: // only the commit index
		c.advance()
		return c.append(nil, false)
	case 3, 4:
		index := proto.Index(c.commit)
		return &Confirm{Index: index, Done: func(error) { c.confirmed = max(c.confirmed, index) }}
	case 5:
		if c.commit == 0 {
			break
		}
		return c.snapshotAt(proto.Index(c.commit))
	case 6:
		if c.random.IntN(4) == 0 && c.space == nil {
			s := c.snapshotAt(proto.Index(c.commit + 1 + c.random.Uint64N(12)))
			s.HardState = fixture.LogState(c.term, c.vote, uint64(s.Record.Index))
			return s
		}
	}
	entries := c.entries()
	if c.random.IntN(2) == 0 {
		c.advance()
	}
	return c.append(entries, true)
}

func (c *crashRun) advance() {
	if c.last > c.commit {
		c.commit += 1 + c.random.Uint64N(c.last-c.commit)
	}
}

func (c *crashRun) entries() []*raftpb.Entry {
	entries := make([]*raftpb.Entry, 1+c.random.IntN(3))
	for i := range entries {
		c.last++
		entries[i] = fixture.LogEntry(c.term, c.last, c.data())
	}
	return entries
}

// data makes bytes without zeros, so that no piece of an entry looks like a lost sector.
func (c *crashRun) data() []byte {
	size := c.random.IntN(64)
	if c.random.IntN(2) == 0 {
		size = c.random.IntN(1500)
	}
	data := make([]byte, size)
	for i := range data {
		data[i] = byte(1 + c.random.IntN(255))
	}
	return data
}

func (c *crashRun) append(entries []*raftpb.Entry, mustSync bool) *Append {
	c.seq++
	return &Append{HardState: fixture.LogState(c.term, c.vote, c.commit), Entries: entries, MustSync: mustSync, Seq: c.seq}
}

func (c *crashRun) snapshotAt(index proto.Index) *Snapshot {
	return &Snapshot{
		Record: wal.SnapshotRecord{Index: index, Term: proto.Term(c.term), ConfState: &raftpb.ConfState{Voters: []uint64{1}}},
		Data:   snapData(index),
	}
}

func snapData(index proto.Index) []byte { return fmt.Appendf(nil, "state at %d", index) }

var (
	crashSeeds = flag.Uint64("wal.runs", 500, "number of seeds of the WAL's crash test")
	firstSeed  = flag.Uint64("wal.seed", 0, "the first seed; only a run from 0 must have every kind of event")
)

const (
	crashLives    = 8
	mutationSeeds = 200
)

// runSeed runs one seed; a panic is a failure like any other. space is what happened on a disk that fills up.
func runSeed(seed uint64, point disk.Point) (space crashSpace, err error) {
	c := newCrashRun(seed, point)
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v", r)
		}
		if c.space != nil {
			space = *c.space
		}
	}()
	return space, c.run(crashLives)
}

func TestLog_RecoversWhatWasAcknowledgedAfterAnyCrash(t *testing.T) {
	var all crashSpace
	seeds := fixture.Shortened(*crashSeeds, 60)
	for i := range seeds {
		seed := *firstSeed + i
		space, err := runSeed(seed, "")
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		all.add(&space)
	}
	t.Logf("%+v", all.counts)
	if c := all.counts; *firstSeed == 0 && min(c.full, c.refused, c.unsaved, c.ready, c.recovered) < int(seeds/20) {
		t.Errorf("the disk was not full often enough to show anything: %+v", c)
	}
}

// caughtAt is where the search begins for syncs whose loss few seeds notice. An outdated entry costs only time.
var caughtAt = map[disk.Point]uint64{
	disk.Confirm: 12, disk.CutNew: 62, disk.Open: 11, disk.OpenDir: 102, disk.Broken: 63,
	disk.SnapRecord: 10,
}

// Each sync is needed: with one of them broken, the property above fails.
func TestLog_EverySyncIsNeeded(t *testing.T) {
	for _, point := range disk.Points() {
		if point == disk.CreateParent || point == disk.OpenParent {
			continue // these matter for a directory that another process has left; package wal has the test
		}
		t.Run(string(point), func(t *testing.T) {
			for i := range uint64(mutationSeeds) {
				seed := (caughtAt[point] + i) % mutationSeeds
				if _, err := runSeed(seed, point); err != nil {
					t.Logf("caught by seed %d: %v", seed, err)
					return
				}
			}
			t.Errorf("nothing is lost without the sync %q", point)
		})
	}
}
