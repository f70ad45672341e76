//go:build long

package operatorerrors

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"troupe/integration/harness"
	"troupe/integration/internal/history"
)

const (
	// The supervisor waits for restartPause, and gives up after restartsMax in one episode.
	restartPause = 500 * time.Millisecond
	restartsMax  = 4
	// logLines is how much of each member's log a failed round prints.
	logLines = 12
)

// remedy matches a message that points to the manual, or tells the operator what to do.
var remedy = regexp.MustCompile(`docs/[a-z-]+\.md|` +
	`(?i)([.:;,]|\band|\bor|\bthen) (add|check|correct|mount|move|pass|remove|replace|restore|set|start) `)

// removedAdvice is etcd's remedy for a member that has been removed. That member then stops as after a signal.
const removedAdvice = "data-dir used by this member must be removed"

// member is one host, with its flags and its volume.
type member struct {
	*harness.Server
	name, address string
	client        *client
	// list and state are its --initial-cluster and --initial-cluster-state. token is "" for the default.
	list, state, token string
	force              bool
	volume             volume
	cut, frozen        bool
	// backAt is when it last started, or could be reached again.
	backAt time.Time

	// watched says that the last process was not told to end, and that its end has not been judged.
	watched bool
	// startedEmpty says that there was no database before that process, and keysAtStart is what it held.
	startedEmpty bool
	keysAtStart  map[string]bool
	// exitedAt is set while the supervisor is to restart the member.
	exitedAt time.Time
	restarts int

	endProcess func()
	// endApart is set while the member may serve a history of its own.
	endApart          func()
	otherClusterSince time.Time
}

func (r *round) newMember(i int) *member {
	m := &member{name: memberName(i), address: fmt.Sprint("192.0.2.", 11+i), state: "new", endProcess: func() {}}
	host := r.router.addHost(r.t, m.name, m.address)
	s, err := harness.NewServer(harness.Options{Kind: r.kind, Dir: filepath.Join(r.dir, m.name), Prefix: host.prefix()})
	must(r.t, err)
	m.Server = s
	m.URL = "http://" + m.address + ":2379"
	m.PeerURL = "http://" + m.address + ":2380"
	m.client = r.newClient(m.Endpoint())
	r.t.Cleanup(func() {
		if r.t.Failed() && m.Log() != nil {
			r.t.Logf("end of the log of %s:\n%s", m.name, m.Log().Tail(logLines))
		}
		m.Close()
	})
	return m
}

func initialCluster(members []*member) string {
	var pairs []string
	for _, m := range members {
		pairs = append(pairs, m.name+"="+m.PeerURL)
	}
	return strings.Join(pairs, ",")
}

// sound reports whether no slip affects the member.
func (m *member) sound() bool { return m.volume.loss == nothingLost && !m.volume.misplaced && !m.force }

func (m *member) reachable() bool { return m.Running() && !m.cut && !m.frozen }

// lastMessage returns the last line of the member's log, without the fields that every line has.
func (m *member) lastMessage() string {
	line := m.Log().Tail(1)
	if _, message, found := strings.Cut(line, `"msg":`); found {
		return message
	}
	return line
}

func (r *round) launch(m *member) {
	r.allowApart(m)
	r.allowBootstrap(m)
	m.startedEmpty = !m.hasDatabase()
	var err error
	m.keysAtStart, err = storedKeys(m)
	must(r.t, err)
	args := []string{"--name", m.name, "--initial-cluster", m.list, "--initial-cluster-state", m.state}
	if m.token != "" {
		args = append(args, "--initial-cluster-token", m.token)
	}
	if m.force {
		args = append(args, "--force-new-cluster")
	}
	m.SetArgs(args...)
	m.endProcess()
	m.endProcess = r.calls.Assume(history.Ready, m.name)
	r.note("%s starts", m.name)
	must(r.t, m.Launch())
	m.watched = true
	m.backAt = time.Now()
	m.exitedAt = time.Time{}
}

// stop ends a member, and keeps the supervisor from restarting it.
func (r *round) stop(m *member, signal syscall.Signal) {
	r.noticeExit(m)
	m.watched = false
	m.exitedAt = time.Time{}
	m.Signal(signal)
	m.ExitCode(r.t)
	r.limitApart(m)
}

// supervise judges the members that have exited, and restarts them if the plan has a supervisor.
func (r *round) supervise() {
	for _, m := range r.members {
		r.noticeExit(m)
		r.limitApart(m)
		due := !m.exitedAt.IsZero() && time.Since(m.exitedAt) > restartPause
		if r.supervised && due && !m.frozen && m.restarts < restartsMax {
			m.restarts++
			r.launch(m)
		}
	}
}

// noticeExit judges a member that has exited by itself, once for each process.
func (r *round) noticeExit(m *member) {
	if !m.watched || m.Running() {
		return
	}
	m.watched = false
	m.exitedAt = time.Now()
	m.volume.refused = true
	last := m.lastMessage()
	if m.Log().Contains(removedAdvice) {
		last = removedAdvice
		r.adoptForced()
	}
	r.note("%s exits with status %d: %.300s", m.name, m.ExitCode(r.t), last)
	if slices.Contains(r.mustServe(), m) && !r.allowOutvoted(m) {
		r.fail("a sound member has exited: %s", m.name)
	}
	if last != removedAdvice && !remedy.MatchString(last) {
		r.t.Errorf("seed %d: the last line of %s names no remedy:\n%s", r.seed, m.name, m.Log().Ending())
	}
	keys, err := storedKeys(m)
	must(r.t, err)
	for key := range m.keysAtStart {
		if !keys[key] {
			r.fail("a member has not kept its files: %s has exited, and its database has lost %q", m.name, key)
		}
	}
}
