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

// applyFindings reads what the member's own checks have found, and refuses the database if a start would.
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

// logLoss says what the member's log, which ends at last, is known to have lost.
func (m *member) logLoss(last proto.Index) walmatch.LogLoss {
	s := walmatch.LogLossOf(m.stored, last)
	if m.WAL != nil && m.WAL.OriginalLast > s.Reached {
		return walmatch.LogLoss{Kind: proto.WALDamaged, Reached: m.WAL.OriginalLast}
	}
	return s
}

// renewedChecksums describes the checksums if a start has computed them anew. Otherwise it returns "".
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

// doubts lists what the stored findings and failed reads leave open about a salvage.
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
