package data

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"troupe/cmd/internal/walmatch"
	"troupe/cmd/troupectl/internal/copies"
	"troupe/proto"
	"troupe/storeactor"
)

// applyFindings reads the faults that the member itself has recorded in member/findings. If one of them is a corrupt
// database, applyFindings checks the database against that record, as a starting member does. If the corruption may
// still be there, it sets m.DatabaseErr.
func (m *member) applyFindings() {
	m.stored, _, m.storedErr = m.files.Findings()
	damage, _ := m.stored.Of(proto.DatabaseDamaged)
	if damage.Evidence == "" || m.DatabaseErr != nil || walmatch.IsReceived(m.DatabasePath) {
		return
	}
	path := m.files.Database()
	if info, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
		return
	}
	if _, err := storeactor.InspectDatabase(path, damage.Evidence); err != nil {
		m.Database = nil
		m.DatabasePath = path
		m.DatabaseErr = fmt.Errorf("%s: %w", filepath.Base(path), err)
		m.onlyFindingShows = errors.Is(err, storeactor.ErrFileDamaged)
	}
}

// logLoss returns what is known about entries that the member's log has lost at its end. last is the index at which the
// log ends.
func (m *member) logLoss(last proto.Index) walmatch.LogLoss {
	s := walmatch.LogLossOf(m.stored, last)
	if m.WAL != nil && m.WAL.OriginalLast > s.Reached {
		return walmatch.LogLoss{Kind: proto.WALDamaged, Reached: m.WAL.OriginalLast}
	}
	return s
}

// renewedChecksums returns a description of the database's checksums if the member once started without valid checksums
// and computed new ones. Otherwise it returns "".
func (m *member) renewedChecksums() string {
	missing, found := m.stored.Of(proto.ChecksumsMissing)
	if !found {
		return ""
	}
	return "checksums that the start at " + missing.At.Format(time.RFC3339) + " computed anew, because it found no " +
		"valid ones, so a value that had changed before then goes unnoticed"
}

func (v *verifier) describeFindings() {
	if v.storedErr != nil {
		v.add(partFindings, statusUnknown, v.storedErr.Error())
	}
	for _, f := range v.stored {
		if f.Kind != proto.ChecksumsMissing {
			v.add(partFindings, statusNote, fmt.Sprintf("%s at %s: %s", f.Kind, f.At.Format(time.RFC3339), f.Reason))
		}
	}
}

// doubts returns warnings about the result of salvaging by the plan p. They are based on failed reads, and on the
// faults that the member itself has recorded.
func (m *member) doubts(p *plan) (doubts []string) {
	for _, err := range []error{m.DatabaseErr, m.WALErr, m.PairErr, m.storedErr} {
		if proto.IsIOFailure(err) {
			doubts = append(doubts, fmt.Sprintf("A read has failed, which does not show damage (%v). If the disk recovers, "+
				"the original may be whole: run `troupectl data verify DIR` before you use this result.", err))
			break
		}
	}
	if damage, _ := m.stored.Of(proto.DatabaseDamaged); m.onlyFindingShows && p.writeBase != nil {
		doubts = append(doubts, fmt.Sprintf("The result may hold the damage that a check found at %s: %s",
			damage.At.Format(time.RFC3339), damage.Reason))
	}
	if s := walmatch.LogLossOf(m.stored, p.reach()); s.Kind != "" {
		doubts = append(doubts, "This member "+copies.DescribeLogLoss(s)+".")
	}
	return doubts
}
