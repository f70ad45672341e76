package start

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/internal/backup/backupactor"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/findings"
	"troupe/cmd/node/internal/backuprules"
	"troupe/cmd/node/internal/datafiles"
	"troupe/proto"
)

// TimelineCheck compares a member's files with its archive. Two things can be wrong:
//
//   - A restore has replaced their cluster. Package backuprules has the rules.
//   - The archive reaches further, and no leader can send the rest. That concerns the survivor of a lost quorum, and a
//     sole member on an older copy of its disk.
//
// It is safe for concurrent use.
type TimelineCheck struct {
	backup  *backuprules.Backup
	cluster proto.ClusterID
	mode    Mode
	// end is where the files of a survivor or a sole member ended at the start. It is nil for any other member.
	end *backuprules.Position
	// joined are the series of the archive that the files had been part of by then.
	joined []string
	// behindBackup is the last finding that the member is behind this archive, or nil.
	behindBackup atomic.Pointer[proto.Finding]
	// due says that the member serves, although the start could not read the archive.
	due atomic.Bool
}

// behindEvidence is the Evidence of a finding that a member is behind its archive.
type behindEvidence struct {
	Cluster proto.ClusterID `json:"cluster"`
	// ServedFrom is nil unless the member has served before it found that out. Its files have grown since, so only that
	// position shows it. Series is the series that goes on beyond it.
	ServedFrom *backuprules.Position `json:"servedFrom,omitempty"`
	Series     string                `json:"series,omitempty"`
}

// followTimeline notes what the archive will be asked about files that were just opened.
func (o *Opener) followTimeline(f *datafiles.Files, stored findings.List) error {
	mode := modeOf(o.Config)
	if o.Backup == nil || mode == Manual {
		return nil
	}
	h := &TimelineCheck{backup: o.Backup, cluster: f.Meta.Cluster, mode: mode}
	if mode&forced != 0 {
		h.end = survivorEnd(f)
	} else if h.end = soleEnd(f); h.end != nil {
		text, err := datafiles.ChainList(o.Config).Read()
		if proto.IsIOFailure(err) {
			return err
		}
		h.joined = backupactor.SeriesOf(text)
	}
	behind, found := stored.Of(proto.BehindBackup)
	if found && mode&forced == 0 && behind.File == o.Backup.Store.String() &&
		evidenceOf(&behind.Finding).Cluster == h.cluster {
		h.behindBackup.Store(&behind.Finding)
	}
	if mode != Forced || h.end != nil {
		o.timelineCheck.Store(h)
	}
	return nil
}

func evidenceOf(f *proto.Finding) (e behindEvidence) {
	_ = json.Unmarshal([]byte(f.Evidence), &e) // what cannot be decoded names no cluster, and is ignored
	return e
}

// survivorEnd returns what --force-new-cluster would keep, or nil at the first start of the files.
func survivorEnd(f *datafiles.Files) *backuprules.Position {
	if !f.Begun() || f.Origin() != "" {
		return nil
	}
	return &backuprules.Position{Cluster: f.Meta.Cluster, Revision: f.Restored.Revision(),
		Index: max(f.Restored.Index, proto.Index(f.Recovered.HardState.GetCommit()))}
}

// soleEnd returns the end of the WAL of a cluster's only member, or nil for any other.
func soleEnd(f *datafiles.Files) *backuprules.Position {
	changesMembers := func(e *raftpb.Entry) bool {
		return e.GetType() != raftpb.EntryNormal && proto.Index(e.GetIndex()) > f.Restored.Index
	}
	members := f.Restored.Membership.Members
	if !f.Begun() || len(members) != 1 || members[0].ID != f.Meta.Member ||
		slices.ContainsFunc(f.Recovered.Entries, changesMembers) {
		return nil
	}
	return &backuprules.Position{Cluster: f.Meta.Cluster, Index: f.Recovered.Last(), Revision: f.Restored.Revision()}
}

// checkAtStart returns nil, a backuprules.SupersededError, or an error with a BehindBackup finding. Any other error
// means that the answer is not known.
func (h *TimelineCheck) checkAtStart(ctx context.Context, answered func()) error {
	b := *h.backup
	b.Store = objectstore.Observed{Store: b.Store, Progress: func(context.Context) { answered() }}
	if h.mode&forced != 0 && h.end != nil {
		if err := h.behind(b.CheckReach(ctx, *h.end), nil); err != nil || h.mode == Forced {
			return err
		}
	}
	chains, err := continuous.Backup{Store: b.Store}.ChainNames(ctx)
	if err == nil {
		err = b.Check(ctx, h.cluster, chains)
	}
	if err == nil {
		err = h.checkReverted(ctx, &b, chains, nil)
	}
	return err
}

// Check is the check of a running member, with the same results. It is the full check of a start while that is due.
// The archive actor writes nothing before it has passed, so the archive holds nothing of this run until then.
func (h *TimelineCheck) Check(ctx context.Context, chains []string) error {
	if err := h.backup.Check(ctx, h.cluster, chains); err != nil || !h.due.Load() {
		return err
	}
	// If another check has passed meanwhile, this one may have read what the member has archived since.
	if err := h.checkReverted(ctx, h.backup, chains, h.end); err != nil && h.due.Load() {
		return err
	}
	h.due.Store(false)
	return nil
}

// Due reports whether the start's check has still to be made up for.
func (h *TimelineCheck) Due() bool { return h.due.Load() }

// checkReverted fails if a series that the files have been part of goes on beyond them. Any other series may be that
// of an earlier cluster with the same ID.
func (h *TimelineCheck) checkReverted(ctx context.Context, b *backuprules.Backup, chains []string,
	servedFrom *backuprules.Position) error {
	if refusal := h.behindBackup.Load(); refusal != nil {
		if len(chains) == 0 { // a store that is not mounted looks empty
			return errorOf(*refusal)
		}
		if e := evidenceOf(refusal); e.ServedFrom != nil {
			if err := goesOn(b.CheckReach(ctx, *e.ServedFrom), e.Series); err != nil {
				return h.behind(err, e.ServedFrom)
			}
		}
	}
	if h.end == nil || len(h.joined) == 0 {
		return nil
	}
	return h.behind(goesOn(b.CheckReach(ctx, *h.end), h.joined...), servedFrom)
}

// goesOn drops a result of CheckReach that speaks of none of these series.
func goesOn(err error, series ...string) error {
	if behind, is := errors.AsType[*backuprules.BehindError](err); is && !slices.Contains(series, behind.Last.Series) {
		return nil
	}
	return err
}

// behind turns a *backuprules.BehindError into a finding. Other results pass unchanged.
func (h *TimelineCheck) behind(err error, servedFrom *backuprules.Position) error {
	behind, is := errors.AsType[*backuprules.BehindError](err)
	if !is {
		return err
	}
	evidence := behindEvidence{Cluster: h.cluster}
	if servedFrom != nil {
		evidence.ServedFrom = servedFrom
		evidence.Series = behind.Last.Series
		err = fmt.Errorf("%w. This member has served from that data while the backup could not be read, so it may "+
			"have writes that the backup lacks", err)
	}
	text, _ := json.Marshal(evidence) // strings and numbers always encode
	return errorOf(proto.Finding{Kind: proto.BehindBackup, File: h.backup.Store.String(), Reason: err.Error(),
		Evidence: string(text)})
}

func errorOf(f proto.Finding) error {
	return &proto.FindingError{Finding: f, Err: errors.New(f.Reason)}
}

// earlier returns what the archive has said when it could last be read.
func (h *TimelineCheck) earlier() (Earlier, error) {
	if refusal := h.behindBackup.Load(); refusal != nil {
		return EarlierObjected, errorOf(*refusal)
	}
	if h.mode == Forced {
		return EarlierAgreed, nil
	}
	switch err := h.backup.LastResult(h.cluster); {
	case err == nil:
		return EarlierAgreed, nil
	case backuprules.IsSuperseded(err):
		return EarlierObjected, err
	default:
		return EarlierUnknown, fmt.Errorf("it cannot read what the backup has last said of it: %w", err)
	}
}
