package backuprules

import (
	"encoding/json"
	"path/filepath"

	"troupe/cmd/node/autobootstrap"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/proto"
)

// memo is the file member/backup-check. It counts only for the backup that it names.
type memo struct {
	Backup string `json:"backup"`
	// Source is what the cluster was founded from, until the archive is seen to have a chain of the cluster.
	Source *autobootstrap.Backup `json:"source,omitempty"`
	// Successor lets the member claim an archive that records no owner, as those of version 0.4 do. It is set if an
	// operator has restored this directory, or if the restored database had one of the new cluster's members.
	Successor bool `json:"successor,omitempty"`
	// ByHand is set in the first case, in which nothing tells a drill from the owner's successor.
	ByHand bool `json:"by_hand,omitempty"`
	// Superseded is the result of the last check. It stands while the archive cannot be read, or looks empty.
	Superseded SupersededError `json:"superseded,omitempty"`
}

func memoPath(dataDir string) string { return filepath.Join(dataDir, "member", "backup-check") }

// readMemo fails only if the disk does. It takes a file that makes no sense for none, so that it keeps no member down.
func (b *Backup) readMemo() (m memo, _ error) {
	text, err := datafiles.ReadSmall(b.Disk, memoPath(config.DataDir(b.Config)))
	if proto.IsIOFailure(err) {
		return memo{}, err
	}
	if json.Unmarshal(text, &m) != nil || m.Backup != b.Store.String() {
		return memo{}, nil
	}
	return m, nil
}

func (b *Backup) writeMemo(dataDir string, m memo) error {
	m.Backup = b.Store.String()
	text, _ := json.Marshal(m) // strings and numbers always encode
	return datafiles.WriteSmall(b.Disk, memoPath(dataDir), text)
}

// KeepSource records what a new cluster begins from, unless the operator has chosen that.
func (b *Backup) KeepSource(dataDir string, source autobootstrap.Backup) error {
	return b.writeMemo(dataDir, memoOf(source))
}

func memoOf(source autobootstrap.Backup) memo {
	if source.Chosen() {
		return memo{}
	}
	return memo{Source: &source}
}

// NoteRestored is called at the first start of a restored data directory. One without a memo was restored by hand.
func (b *Backup) NoteRestored() error {
	if v, err := b.readVigil(); err != nil {
		return err
	} else if !v.Restored {
		if err := b.writeVigil(vigil{Restored: true}); err != nil {
			return err
		}
	}
	if m, err := b.readMemo(); err != nil || m != (memo{}) {
		return err
	}
	return b.writeMemo(config.DataDir(b.Config), memo{Successor: true, ByHand: true})
}
