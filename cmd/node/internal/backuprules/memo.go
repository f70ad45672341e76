package backuprules

import (
	"encoding/json"
	"path/filepath"

	"troupe/cmd/node/autobootstrap"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/proto"
)

// memo is the content of the file member/backup-check, in which a member stores the facts that it needs to check its
// data against the continuous backup. A memo is ignored unless its field Backup names the member's current backup.
type memo struct {
	Backup string `json:"backup"`
	// Source is the backup from which the cluster was bootstrapped. It is cleared once the member sees a chain of its own
	// cluster in the backup.
	Source *autobootstrap.Backup `json:"source,omitempty"`
	// Successor allows the member to take over a continuous backup that does not record who may write to it
	// (continuous.Owner), such as one written by troupe 0.4. Successor is set if an operator has restored this data
	// directory by hand. It is also set by --initial-restore if the restored database had a member with the same name and
	// address as a member of the new cluster.
	Successor bool `json:"successor,omitempty"`
	// ByHand is set if an operator has restored this data directory by hand. The member then cannot tell whether its
	// cluster is a trial restore, or really replaces the cluster that has written the continuous backup so far.
	ByHand bool `json:"by_hand,omitempty"`
	// Superseded is the error with which the last Backup.Check found that the continuous backup has later data of another
	// cluster. It is "" if the member's data was current. That result remains in force while the backup cannot be read, or
	// looks empty.
	Superseded SupersededError `json:"superseded,omitempty"`
}

func memoPath(dataDir string) string { return filepath.Join(dataDir, "member", "backup-check") }

// readMemo reads the file member/backup-check. It returns an error only for an I/O failure. It treats a file with
// invalid content like a missing file, so that such a file never keeps the member from starting.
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

// KeepSource records in member/backup-check where the continuous backup ended when a new cluster began from it. Check
// can then detect that the old cluster has written more to the backup since. If the operator has chosen a specific
// restore point or --initial-restore-chain, KeepSource does not record that end.
func (b *Backup) KeepSource(dataDir string, source autobootstrap.Backup) error {
	return b.writeMemo(dataDir, memoOf(source))
}

func memoOf(source autobootstrap.Backup) memo {
	if source.Chosen() {
		return memo{}
	}
	return memo{Source: &source}
}

// NoteRestored records that the data directory was restored. It is called at the first start of such a directory.
// --initial-restore writes the file member/backup-check, so NoteRestored marks a directory without that file as
// restored by hand.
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
