package member

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"troupe/cmd/node/autobootstrap"
	"troupe/proto"
	"troupe/raftactor"
)

// identity is that of m1, m2 or m3, whose URLs are u1, u2 and u3.
func identity(name string, id proto.MemberID) autobootstrap.Identity {
	return autobootstrap.Identity{ID: id, Name: name, Listed: map[string][]string{"m1": {"u1"}, "m2": {"u2"},
		"m3": {"u3"}}}
}

// runAutoBootstrap has the commands of --initial-cluster-state=auto. "replies" ends a round with one reply on each line
// of its input: a name, and unless that member is silent its ID, its stage, and fields as in parseReply.
func (s *script) runAutoBootstrap(t *testing.T, d *datadriven.TestData) {
	var name, purpose string
	var id uint64
	d.MaybeScanArgs(t, "name", &name)
	d.MaybeScanArgs(t, "id", &id)
	switch d.Cmd {
	case "search":
		f := &AutoBootstrap{Self: identity(name, proto.MemberID(id))}
		state := Searching
		if d.HasArg("damaged") {
			state = Repairing
			f.Damaged = new(autobootstrap.Origin)
			d.ScanArgs(t, "damaged", (*uint64)(&f.Damaged.Cluster))
		}
		*s = script{timers: map[timer]time.Duration{}, core: &core{running: map[Task]bool{}, state: state,
			cfg: &Config{Election: time.Second, AutoBootstrap: f}, search: search{autoBootstrap: f, self: f.Self},
			opening: opening{mayEnroll: true}}}
		s.tell(due{timer{taskTimer, query}})
	case "caller":
		s.tell(observed{Facts{caller: name}})
	case "asked":
		d.ScanArgs(t, "purpose", &purpose)
		s.tell(asked{Purpose: autobootstrap.Purpose(purpose),
			From: identity(name, proto.MemberID(id))})
	case "replies":
		m := ended{task: query, filled: d.HasArg("filled")}
		if s.core.running[enroll] {
			m.task = enroll
		}
		for line := range strings.Lines(d.Input) {
			m.replies = append(m.replies, parseReply(strings.Fields(line)))
		}
		s.end(t, d, m)
	case "examined":
		m := ended{task: findBackup}
		d.MaybeScanArgs(t, "command", &m.backup.Command)
		d.MaybeScanArgs(t, "fault", &m.backup.Backup.Fault)
		if d.MaybeScanArgs(t, "backup", &name) {
			m.backup.Backup = *parseBackup(name)
		}
		s.end(t, d, m)
	case "outdated":
		s.end(t, d, ended{task: restore, err: errOutdated})
	case "decided":
		m := ended{task: admit, change: autobootstrap.Change{Verb: raftactor.AddMember}}
		switch d.CmdArgs[0].Key {
		case "remove":
			m.change.Verb = raftactor.RemoveMember
		case "duplicate":
			m.err = autobootstrap.DuplicateError("it is running")
		}
		s.end(t, d, m)
	default:
		d.Fatalf(t, "unknown command")
	}
}

func (s *script) end(t *testing.T, d *datadriven.TestData, m ended) {
	if !s.core.running[m.task] {
		d.Fatalf(t, "that task does not run")
	}
	s.tell(m)
}

// parseBackup reads the last index, which "!" follows with --initial-restore. 0 is no archive.
func parseBackup(text string) *autobootstrap.Backup {
	var b autobootstrap.Backup
	if index, _ := strconv.Atoi(strings.TrimSuffix(text, "!")); index > 0 {
		b.Cluster, b.Index = "c", proto.Index(index)
	}
	if strings.HasSuffix(text, "!") {
		b.Target = autobootstrap.Latest
	}
	return &b
}

// parseReply reads members=ID,ID,ID as those of m1, m2 and m3.
func parseReply(fields []string) autobootstrap.Reply {
	r := autobootstrap.Reply{URL: "u" + fields[0][1:]}
	if len(fields) == 1 {
		r.Err = errors.New("no answer")
		return r
	}
	number := func(text string) proto.MemberID {
		n, _ := strconv.Atoi(text)
		return proto.MemberID(n)
	}
	a := &autobootstrap.Response{Identity: identity(fields[0], number(fields[1])), Stage: autobootstrap.Stage(fields[2]),
		Cluster: 7}
	if a.Stage == autobootstrap.Ready {
		a.Backup = &autobootstrap.Backup{}
	}
	for _, field := range fields[3:] {
		switch key, value, _ := strings.Cut(field, "="); key {
		case "members":
			for i, id := range strings.Split(value, ",") {
				a.Members = append(a.Members, proto.Member{ID: number(id), PeerURLs: []string{fmt.Sprint("u", i+1)}})
			}
		case "founders":
			a.Cluster = raftactor.NewClusterID(a.Members)
		case "backup":
			a.Backup = parseBackup(value)
		case "accepts":
			a.Accepts = parseBackup(value)
		case "leader":
			a.Leader = number(value)
		case "obstacle":
			a.Blocker = value
		case "former-removed":
			a.FormerRemoved = true
		case "forced-out":
			a.FormerForcedOut = true
		case "longer-list":
			a.Listed["m4"] = []string{"u4"}
		default:
			a.Removed, a.Duplicate = key == "removed", key == "duplicate"
		}
	}
	r.Response = a
	return r
}

func describeAutoBootstrap(e effect) string {
	switch e := e.(type) {
	case respond:
		if e.reply == nil {
			return "answer: an error"
		}
		words := []string{"answer:", string(e.reply.Stage), e.reply.Blocker}
		if e.reply.Duplicate {
			words = append(words, "(final)")
		}
		return strings.Join(slices.DeleteFunc(words, func(word string) bool { return word == "" }), " ")
	case explain:
		return "status: " + e.reason
	case planned:
		var ids []proto.MemberID
		for _, m := range e.plan.Members {
			ids = append(ids, m.ID)
		}
		return fmt.Sprintf("plan: members %v, joining: %t, error: %v", ids, e.plan.Joining, e.err)
	default:
		a := e.(admitted)
		return fmt.Sprintf("log and count: %s, removal: %t, refusal: %v", a.name, a.change.Verb == raftactor.RemoveMember,
			a.err)
	}
}
