//go:build long

package sweep

import (
	"context"
	"regexp"
	"strings"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// ending is how a member's last run has ended.
type ending string

const (
	stopped ending = "stopped"
	killed  ending = "killed"
)

// end ends the victims' processes.
func (s *site) end(how ending) {
	s.faults = nil
	for _, m := range s.victims {
		if how == killed {
			m.Kill(s.t)
		} else {
			m.Terminate(s.t)
		}
		m.trimSegment(s.t, s.ballast)
	}
}

// endOnFirstHeader is end for a sole member whose newest commit must be in the first of the database's two headers.
// If that changed from case to case, a series could fail the reads of both and yet never that of the newest.
func (s *site) endOnFirstHeader(how ending) {
	const triesMax = 50
	m := s.victims[0]
	for try := range triesMax {
		s.end(how)
		if newestCommit(m.databasePath()).number()%2 == 0 {
			return
		}
		must(s.t, m.Launch())
		for range 1 + try%3 { // so that some runs make an odd number of commits
			s.write()
			s.commit(m)
		}
		s.write()
	}
	s.t.Fatal("the newest commit is always in the second header")
}

// commit makes a member commit its writes to the database, which it does before it hashes that file.
func (s *site) commit(m *member) {
	s.await("a commit", func(ctx context.Context) error {
		conn, err := m.Dial()
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = pb.NewMaintenanceClient(conn).Hash(ctx, &pb.HashRequest{})
		return err
	})
}

// restartSound restarts the victims, whose files are sound, and fails the nth operation of each.
func (s *site) restartSound(how ending, n int, length outage) {
	if s.ballast > 0 {
		s.endOnFirstHeader(how)
	} else {
		s.end(how)
	}
	var faults []*fault
	var ids []uint64
	var lostCommit atomic.Bool
	for _, m := range s.victims {
		before := newestCommit(m.databasePath())
		faults = append(faults, &fault{root: m.root, nth: n, length: length, observe: func() {
			if now := newestCommit(m.databasePath()); now != before && now != (commit{}) && now.number() <= before.number() {
				lostCommit.Store(true)
			}
		}})
		ids = append(ids, m.id)
	}
	defer func() { // also if a member has not returned
		if lostCommit.Load() {
			s.t.Error("the start has overwritten the newest commit of a sound database")
		}
		for _, m := range s.members {
			if reports := m.DamageReports(); len(reports) > 0 {
				s.t.Errorf("%s calls sound files damaged: %.600s", m.name, reports[0])
			}
		}
	}()
	s.startWithFaults(faults...)
	for i, m := range s.victims {
		if repairs := m.repairs(s.t); m.id != ids[i] || len(repairs) > 0 {
			s.t.Errorf("%s was sound as member %x, and is now %x after the repairs %v", m.name, ids[i], m.id, repairs)
		}
		s.forbidFindings(m)
	}
}

var storedFinding = regexp.MustCompile(`(?m)^troupe_last_finding_timestamp_seconds\{kind="(.*)"\} [1-9]`)

// forbidFindings allows only the finding that a read has failed.
func (s *site) forbidFindings(m *member) {
	s.await("the metrics", func(ctx context.Context) error {
		metrics, err := m.get(ctx, "/metrics")
		for _, match := range storedFinding.FindAllStringSubmatch(metrics, -1) {
			if proto.FindingKind(match[1]) != proto.FileUnreadable {
				s.t.Errorf("%s has the finding %s", m.name, match[1])
			}
		}
		return err
	})
}

// restartBroken damages a file of the victim, and fails the nth operation on its way through the repair.
func (s *site) restartBroken(file fileKind, n int, length outage) {
	m := s.victims[0]
	value := s.write()
	s.awaitWhole()
	s.end(stopped)
	path := m.databasePath()
	if file == wal {
		path = m.segmentPath(s.t)
	}
	content := flipBits(s.t, path, value)
	before := s.admitted()
	s.startWithFaults(&fault{root: m.root, nth: n, length: length})
	if repairs, ids := m.repairs(s.t), s.admitted()-before; len(repairs) != 1 || ids != 1 {
		s.t.Errorf("%s has taken %d new IDs and the repairs %v", m.name, ids, repairs)
	}
	if !holds(s.t, m.root, content) {
		s.t.Errorf("%s has not kept %s as it was", m.name, path)
	}
	m.removeRepairs(s.t)
}

var peerID = regexp.MustCompile(`"remote-peer-id":"(\w+)"`)

// admitted counts the IDs that the cluster has added, as the last member has logged them.
func (s *site) admitted() int {
	ids := map[string]bool{}
	for _, line := range s.members[len(s.members)-1].Log().Lines() {
		match := peerID.FindStringSubmatch(line)
		if match != nil && strings.Contains(line, "added remote peer") {
			ids[match[1]] = true
		}
	}
	return len(ids)
}
