package backupactor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore/storetest"
	"troupe/cmd/internal/backup/snapshotactor"
	"troupe/proto"
)

// TestCore_Transcripts runs testdata/*.txt on cores that share a history and a store, with a flush interval of 3 s.
// Jobs run at once, in the order of their start. Each command prints the effects, except those on timers, the WAL
// and the quorum; with the argument quiet it prints only changes of state and log lines.
//
//	new [overwrites] [base-interval=D] [retention=D]   an empty store
//	start m=N [bootstrap=KIND]                          (re)starts a member, which flushes at once
//	kill m=N, stop m=N                                  ends it without or with the last rounds
//	pause m=N, resume m=N                               holds back its timers
//	set m=N [quorum=B] [disk-full=B] [purge]            purge leaves only the last entry in its WAL
//	set m=N ahead=D                                     sets its wall clock
//	start m=N keys=LETTERS retention=D server=HOST      starts it with other flags
//	start m=N others                                    lets it know that the cluster has other members
//	start m=N new-id                                    gives it another cluster ID
//	start m=N new-history                               gives it another log, as after a restore
//	agree key=x|y|none                                  puts that key in force, or each member's own
//	base m=N                                            asks for a base
//	swap, fill                                          mounts another store or the first again; allows no more objects
//	overwrite                                           the store loses its conditional writes
//	swap late                                           the last segment's upload reaches the other store
//	damage object=PATTERN [flip]                        empties the last object that matches, or changes its last byte
//	delete object=PATTERN                               deletes the first object that matches
//	misdirect number=N                                  adds a segment of another store to the chain of member 1
//	objects                                             prints the names in the store
//	status                                              prints the members' reports and the store's chains
//	headers                                             prints the runs and origins of all segments
//	commit                                              every member applies a put
//	wait for=D [busy]                                   fires timers; busy commits a put in every second
//	fail job=NAME, hold job=NAME, mend                  such jobs fail, or do not end, until mend
//	fail job=complete-base                              only the last object of a base fails
func TestCore_Transcripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, (&script{}).run)
	})
}

var scriptStart = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

type script struct {
	t     *testing.T
	now   time.Time
	store *mount
	// otherStore is what swap mounts.
	otherStore *storetest.Memory
	history    *history
	settings   Settings
	members    map[uint64]*scripted
	// jobs have been started and have not ended.
	jobs          []*scriptedJob
	failing, held []string
	quiet         bool
	out           strings.Builder
}

type scripted struct {
	*source
	cfg          Config
	core         *core
	worker       *worker
	keys         keyChooser
	copy         *databaseCopy
	timers       map[timer]time.Time
	dead, paused bool
	// status is the last one as it is printed, which is without times.
	status string
	// ahead is the error of its wall clock.
	ahead time.Duration
}

type scriptedJob struct {
	job
	member    *scripted
	copy      *databaseCopy
	cancelled error
}

func (s *script) run(t *testing.T, d *datadriven.TestData) string {
	s.t, s.quiet = t, d.HasArg("quiet")
	s.out.Reset()
	var id uint64
	var name string
	d.MaybeScanArgs(t, "m", &id)
	d.MaybeScanArgs(t, "job", &name)
	switch m := s.members[id]; d.Cmd {
	case "new":
		*s = script{t: t, now: scriptStart, store: &mount{Memory: &storetest.Memory{Overwrites: d.HasArg("overwrites")}},
			otherStore: &storetest.Memory{},
			history:    newHistory(1), settings: Settings{BaseInterval: time.Hour}, members: map[uint64]*scripted{}}
		d.MaybeScanArgs(t, "base-interval", &s.settings.BaseInterval)
		d.MaybeScanArgs(t, "retention", &s.settings.Retention)
	case "start":
		var bootstrap string
		d.MaybeScanArgs(t, "bootstrap", &bootstrap)
		s.configure(id, d).Bootstrap = continuous.OriginKind(bootstrap)
		s.start(s.members[id])
	case "base":
		s.tell(m, takeBase{})
	case "swap":
		s.swap(d.HasArg("late"))
	case "damage":
		d.ScanArgs(t, "object", &name)
		s.damage(regexp.MustCompile(name), d.HasArg("flip"))
	case "delete":
		d.ScanArgs(t, "object", &name)
		s.delete(regexp.MustCompile(name))
	case "misdirect":
		d.ScanArgs(t, "number", &id)
		s.addMisdirected(id)
	case "objects":
		fmt.Fprintln(&s.out, randomID.ReplaceAllString(strings.Join(s.store.Names(), "\n"), "Z"))
	case "overwrite":
		s.store.Overwrites = true
	case "fill":
		s.store.free = len(s.store.Names())
	case "status":
		s.printStatus()
	case "kill":
		m.dead = true
	case "stop":
		s.tell(m, finish{})
	case "pause", "resume":
		m.paused = d.Cmd == "pause"
	case "set":
		m.set(t, d)
	case "agree":
		s.agree(d.CmdArgs[0].Vals[0])
	case "headers":
		s.printHeaders()
	case "commit":
		s.commit()
	case "wait":
		var period time.Duration
		d.ScanArgs(t, "for", &period)
		s.wait(period, d.HasArg("busy"))
	case "fail":
		s.failing = append(s.failing, name)
	case "hold":
		s.held = append(s.held, name)
	case "mend":
		s.failing, s.held = nil, nil
	default:
		d.Fatalf(t, "unknown command")
	}
	s.runJobs()
	return s.out.String()
}

func (m *scripted) set(t *testing.T, d *datadriven.TestData) {
	quorum, full := !m.noQuorum, m.DiskFull()
	d.MaybeScanArgs(t, "quorum", &quorum)
	d.MaybeScanArgs(t, "disk-full", &full)
	d.MaybeScanArgs(t, "ahead", &m.ahead)
	m.noQuorum = !quorum
	if m.diskFull.Store(full); d.HasArg("purge") {
		m.purged = m.last() - 1
	}
}

var publicKeys = map[string]string{
	"x": "age1jxt5gtcddu4yqlha9ht4ea4ncqaye6jt36k7tc7dnpl6mq5d5p6sx4kl7m",
	"y": "age13f5cfyphemqrkq50x8hmx2y2upykkzghdk0st3ftumtntz770cyqsn3jwd",
}

func (s *script) agree(key string) {
	for _, m := range s.members {
		m.policy = Policy{}
		if public, known := publicKeys[key]; known {
			m.policy = Policy{OtherKeys: []string{public}, KeysAgreed: true, AllPublished: true}
		}
	}
	s.commit()
}

func (s *script) swap(late bool) {
	if late {
		name := slices.Max(slices.DeleteFunc(s.store.Names(), func(n string) bool { return !strings.Contains(n, "/log/") }))
		data, err := s.store.Read(s.t.Context(), name, continuous.ObjectBytes)
		if err := errors.Join(err, s.otherStore.Create(s.t.Context(), name, data)); err != nil {
			s.t.Fatal(err)
		}
	}
	s.store.Memory, s.otherStore = s.otherStore, s.store.Memory
}

func (s *script) addMisdirected(number uint64) {
	h := *s.members[1].core.chain.head
	segment := *h.Segment
	h.Name, h.Previous, h.Segment, segment.Number = continuous.SegmentName(h.Chain(), number), "elsewhere", &segment,
		number
	object, err := continuous.NewBuilder(nil).Seal(h)
	if err := errors.Join(err, s.store.Create(s.t.Context(), h.Name, object.Data)); err != nil {
		s.t.Fatal(err)
	}
}

func (s *script) damage(pattern *regexp.Regexp, flip bool) {
	ctx := s.t.Context()
	name := slices.Max(slices.DeleteFunc(s.store.Names(), func(n string) bool { return !pattern.MatchString(n) }))
	data, err := s.store.Read(ctx, name, continuous.ObjectBytes)
	if data = slices.Clone(data); flip {
		data[len(data)-1] ^= 1
	} else {
		data = nil
	}
	if err := errors.Join(err, s.store.Delete(ctx, name), s.store.Create(ctx, name, data)); err != nil {
		s.t.Fatal(err)
	}
}

func (s *script) delete(pattern *regexp.Regexp) {
	name := slices.Min(slices.DeleteFunc(s.store.Names(), func(n string) bool { return !pattern.MatchString(n) }))
	if err := s.store.Delete(s.t.Context(), name); err != nil {
		s.t.Fatal(err)
	}
}

func (s *script) configure(id uint64, d *datadriven.TestData) *Config {
	m := s.members[id]
	if m == nil {
		m = &scripted{source: &source{history: s.history}}
		m.cfg = testConfig(s.t, s.store, m.source, proto.MemberID(id))
		m.cfg.BaseInterval, m.cfg.Retention = s.settings.BaseInterval, s.settings.Retention
		s.members[id] = m
	}
	var keys string
	d.MaybeScanArgs(s.t, "keys", &keys)
	d.MaybeScanArgs(s.t, "retention", &m.cfg.Retention)
	d.MaybeScanArgs(s.t, "server", &m.cfg.Server)
	if d.HasArg("new-id") {
		m.cfg.Cluster = 0xc2
	}
	if d.HasArg("new-history") {
		s.history = newHistory(id + 1)
		m.history = s.history
	}
	m.cfg.Recipients, m.others = nil, d.HasArg("others")
	for _, key := range keys {
		m.cfg.Recipients = append(m.cfg.Recipients, namedKey(key))
	}
	return &m.cfg
}

func (s *script) start(m *scripted) {
	m.core = newCore(m.cfg.Settings)
	m.keys = keyChooser{own: newKeyring(m.cfg.Recipients)}
	m.worker = newWorker(&m.cfg, clock{read: func() time.Time { return s.now }, start: s.now})
	m.timers, m.dead = map[timer]time.Time{}, false
	s.tell(m, started{})
	s.tell(m, applied(m.worker.position()))
	s.tell(m, flush{})
}

func (s *script) clockOf(m *scripted) clock {
	return clock{read: func() time.Time { return s.now }, start: scriptStart,
		wall: func(now time.Time) time.Time { return now.Add(m.ahead) }}
}

func (s *script) printStatus() {
	for _, m := range s.living() {
		r := m.core.status
		if r.Incomplete {
			r.Cause += " (incomplete)"
		}
		fmt.Fprintf(&s.out, "m%v: restorable=%t revision=%d writer=%t failing=%t%s\n", m.cfg.Member, r.Restorable,
			r.Revision, r.Writer, r.Failing, strings.TrimSuffix(" "+strings.TrimSpace(string(r.Cause)), " "))
	}
	chains, _ := continuous.Backup{Store: s.store}.Chains(s.t.Context())
	for _, c := range chains {
		fmt.Fprintf(&s.out, "%s: ends at %d with keys %v", c.Name, c.Head.Segment.Last, c.Head.Keys)
		for _, span := range c.Spans {
			fmt.Fprintf(&s.out, "; %d bases restore %d to %d", len(span.Bases), span.From.Index, span.To.Index)
		}
		fmt.Fprintln(&s.out)
	}
	if continuous.UnacceptedLoss(chains) != nil {
		fmt.Fprintln(&s.out, "the archive records a loss")
	}
}

func (s *script) printHeaders() {
	a, ctx := continuous.Backup{Store: s.store}, s.t.Context()
	chains, _ := a.Chains(ctx)
	names := map[string]string{}
	for _, c := range slices.Backward(chains) {
		names[c.Series] = c.Name
	}
	point := func(m continuous.RestorePoint) string {
		if m.Time.IsZero() {
			return "none"
		}
		return fmt.Sprintf("%d@%v", m.Index, m.Time.Sub(scriptStart))
	}
	for _, c := range chains {
		for n := range c.Head.Segment.Number {
			h, err := a.SegmentHeader(ctx, c.Name, n+1)
			if err != nil {
				continue
			}
			run, origin, sameTimeline := h.Segment.Run, h.Segment.Origin, []string{}
			for _, series := range origin.SameTimeline {
				sameTimeline = append(sameTimeline, names[series])
			}
			slices.Sort(sameTimeline)
			fmt.Fprintf(&s.out, "%s/%d m%s end=%s first=%d since=%s step=%dms elapsed=%dms origin=%s:%s twins=%v\n", c.Name,
				n+1, h.Member, point(h.Segment.End), run.First, point(run.Since), run.StepMillis, run.ElapsedMillis,
				origin.Kind, point(origin.At), sameTimeline)
		}
	}
}

func (s *script) living() (members []*scripted) {
	for _, id := range slices.Sorted(maps.Keys(s.members)) {
		if m := s.members[id]; !m.dead {
			members = append(members, m)
		}
	}
	return members
}

func (s *script) commit() {
	s.history.commit(10)
	s.announce()
}

func (s *script) announce() {
	for _, m := range s.living() {
		s.tell(m, applied(m.worker.position()))
	}
}

// wait advances in steps of snapshotactor.CheckInterval, of which all timers are multiples.
func (s *script) wait(period time.Duration, busy bool) {
	for end := s.now.Add(period); s.now.Before(end); {
		if s.now = s.now.Add(snapshotactor.CheckInterval); busy && s.now.Nanosecond() == 0 {
			s.commit()
		}
		for _, m := range s.living() {
			for _, name := range slices.Sorted(maps.Keys(m.timers)) {
				if at, armed := m.timers[name]; armed && !at.After(s.now) && !m.paused {
					delete(m.timers, name)
					s.tell(m, due{name})
					s.runJobs()
				}
			}
		}
	}
}

func argumentOf(j job) string { return strings.ReplaceAll(j.name(), " ", "-") }

func (s *script) runJobs() {
	for {
		i := slices.IndexFunc(s.jobs, func(j *scriptedJob) bool { return !slices.Contains(s.held, argumentOf(j)) })
		if i < 0 {
			return
		}
		j := s.jobs[i]
		if s.jobs = slices.Delete(s.jobs, i, i+1); !j.member.dead {
			s.end(j)
		}
	}
}

func (s *script) end(j *scriptedJob) {
	m, err := j.member, j.cancelled
	upload, isBase := j.job.(uploadBase)
	if err == nil && (slices.Contains(s.failing, argumentOf(j)) ||
		isBase && upload.header.Base != nil && slices.Contains(s.failing, "complete-base")) {
		err = errAway
	}
	var result message
	switch {
	case err == nil:
		result = m.worker.run(context.Background(), j.job, j.copy)
	case j.name() == copyDatabase{}.name():
		result = databaseCopied{outcome: outcome{err}}
	case isBase:
		result = baseUploaded{outcome: outcome{err}}
	case j.name() == uploadSegment{}.name():
		result = segmentUploaded{outcome{err}}
	default:
		s.t.Fatalf("a transcript cannot fail the job %q", j.name())
	}
	switch result := result.(type) {
	case databaseCopied:
		m.copy = &databaseCopy{result.snapshot, continuous.NewBuilder(nil)}
	case proposed:
		s.announce()
	}
	s.tell(m, result)
}

// randomID matches the random end of a base's ID.
var randomID = regexp.MustCompile(`Z-[a-z2-7]{10}`)

func (s *script) tell(m *scripted, in message) {
	for _, e := range m.core.handle(observe(m.source, s.clockOf(m), &m.keys), in) {
		text, important := describe(e)
		if _, isStatus := e.(publish); isStatus && text == m.status {
			text = ""
		} else if isStatus {
			m.status = text
		}
		if text != "" && (important || !s.quiet) {
			fmt.Fprintf(&s.out, "%v m%v: %s\n", s.now.Sub(scriptStart), m.cfg.Member, randomID.ReplaceAllString(text, "Z"))
		}
		switch e := e.(type) {
		case run:
			s.jobs = append(s.jobs, &scriptedJob{job: e.job, member: m, copy: m.copy})
		case cancel:
			for _, j := range s.jobs {
				if j.member == m && j.name() == e.job.name() {
					j.cancelled = e.cause
				}
			}
		case arm:
			m.timers[e.timer] = s.now.Add(e.after)
		case disarm:
			delete(m.timers, e.timer)
		case finished:
			m.dead = true
		}
	}
}

func describe(e effect) (text string, important bool) {
	switch e := e.(type) {
	case run:
		if e.job.name() == (confirm{}).name() || e.job.name() == (saveMemory{}).name() {
			return "", false
		}
		return strings.TrimSpace("run " + e.job.name() + " " + describeJob(e.job)), false
	case cancel:
		return fmt.Sprintf("cancel %s: %v", e.job.name(), e.cause), true
	case releaseCopy:
		return "release copy", false
	case entered:
		return "state: " + e.state.String(), true
	case publish:
		return fmt.Sprintf("publish restorable=%t revision=%d writer=%t failing=%t", e.status.Restorable,
			e.status.Revision, e.status.Writer, e.status.Failing), false
	case baseResponse:
		return fmt.Sprintf("answer %d: base=%t error=%v", e.requests, e.base != nil, e.err), true
	case finished:
		return "finished", true
	case note:
		text = "log: " + string(e.kind)
		for _, detail := range []string{e.chain, e.reason, fmt.Sprint(e.err)} {
			if detail != "" && detail != "<nil>" {
				text += " (" + detail + ")"
			}
		}
		return text, true
	}
	return "", false
}

func describeJob(j job) string {
	switch j := j.(type) {
	case readHead:
		return j.chain
	case uploadSegment:
		h := j.object.Header
		return strings.TrimSuffix(fmt.Sprintf("%s after=%d last=%d final=%t", h.Name, h.Segment.After, h.Segment.Last,
			h.Segment.Final), " final=false")
	case uploadBase:
		return j.header.Name
	case prune:
		var plans []string
		for _, p := range j.plans {
			plans = append(plans, fmt.Sprintf("%s bases=%v segments<%d all=%t", p.Chain, p.Bases, p.SegmentsBefore, p.All))
		}
		return strings.ReplaceAll(strings.Join(plans, ", "), " all=false", "")
	}
	return ""
}
