package data

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/internal/shellword"
	"troupe/cmd/internal/walmatch"
	"troupe/cmd/troupectl/internal/copies"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

const unknownName = "NAME"

// compareCommand returns the command that ranks this data directory among the directories of the other members.
func (m *member) compareCommand() string {
	command := "troupectl data verify " + quote(m.files.Data) + " OTHER_DATA_DIR..."
	if m.hasBackup() {
		command += " --url BACKUP_URL"
	}
	return command
}

// survivors returns the remedy for a cluster without a quorum, which is to compare all members' directories first. One
// directory alone does not show which member has the best copy.
func (v *verifier) survivors() remedy {
	holds := "These files"
	if v.Log != nil {
		holds = fmt.Sprintf("This WAL is sound and ends at index %d of term %d. It", v.Log.LastIndex, v.Log.LastTerm)
	}
	return remedy{"Without a quorum, compare before you use --force-new-cluster or restore anything. " + holds +
		" may hold acknowledged writes that the sound members lack. Stop all members, and bring their directories to one " +
		"machine. This command ranks them, and says what each choice gives up.", []string{v.compareCommand()}}
}

// backupCost returns sentences that describe what a restore from a backup would lose.
func (v *verifier) backupCost() string {
	const unknown = " All writes after the backup are lost, and their number cannot be known here."
	if v.Log == nil {
		return unknown
	}
	return fmt.Sprintf("%s This WAL reaches index %d.", unknown, v.Log.LastIndex)
}

// remedies lists the ways to recover, the best source of data first. Salvaging comes last, because the result can
// contain a value that the corruption has changed.
func (v *verifier) remedies() (all []remedy) {
	if !v.Damaged && !proto.IsIOFailure(v.Refusal()) {
		if len(v.expendable) == 0 {
			return nil
		}
		return []remedy{{"troupe starts without the damaged .snap files. You can set them aside.", setAside(v.expendable...)}}
	}
	all = v.wrongWAL()
	id, name, urls := v.identity()
	if v.mayHavePeers() {
		commands := append([]string{"troupectl member remove " + id}, setAside(v.files.Data)...)
		if !strings.HasPrefix(v.files.WALDir(), v.files.Data+"/") {
			commands = append(commands, setSegmentsAside(v.files.WALDir())...)
		}
		advice := "If the other members serve without this one, nothing is lost. Replace this one, start it with the " +
			"settings that `member add` prints, and run `troupectl member promote NEW_ID` if it was a voter. " +
			"Set ETCDCTL_ENDPOINTS to the other members first."
		if name == unknownName {
			advice += " First look up the values in capitals with `troupectl member list`."
		}
		all = append(all, remedy{
			advice,
			append(commands, "troupectl member add "+quote(name)+" --learner --peer-urls "+quote(strings.Join(urls, ","))),
		}, v.survivors())
	}
	flags := fmt.Sprintf("--data-dir %s --name %s --initial-cluster %s --initial-advertise-peer-urls %s "+
		"--initial-cluster-token %s --bump-revision 1000000000 --mark-compacted", quote(v.files.Data+".new"),
		quote(name), quote(name+"="+strings.Join(urls, ","+name+"=")), quote(strings.Join(urls, ",")), copies.NewToken())
	if v.hasBackup() {
		all = append(all, remedy{
			"This member has a continuous backup. If it reaches far enough, stop all members and make a new cluster from it." +
				v.backupCost(),
			[]string{"troupectl backup list --url BACKUP_URL", "troupectl backup restore --url BACKUP_URL " + flags},
		})
	}
	all = append(all, remedy{
		"Stop all members and make a new cluster from a backup." + v.backupCost(),
		[]string{"troupectl snapshot restore BACKUP " + flags},
	})
	if v.checkSalvageable() != nil {
		return all
	}
	return append(all, remedy{
		"If no sound copy is recent enough, save what is readable into a new directory. A changed value can stay " +
			"changed. The command changes nothing here, and says what is lost or unverified.",
		[]string{v.files.SalvageCommand()},
	})
}

// wrongWAL returns the remedy for a database that is paired with the wrong WAL. It returns nil unless the files show
// which WAL is the right one.
func (v *verifier) wrongWAL() []remedy {
	switch {
	case v.Database != nil && v.PairErr != nil && walmatch.JustRestored(v.State()):
		return []remedy{{"The WAL is not the one that the restore wrote. Only if all members were restored from the " +
			"same backup, set it aside; troupe creates the right one. Otherwise take the next option.",
			setSegmentsAside(v.files.WALDir())}}
	case v.Second != nil:
		return []remedy{{"The WAL in the data directory matches the database. If the member last ran without --wal-dir, " +
			"move it.", v.moveDefaultWAL()}}
	}
	return nil
}

// moveDefaultWAL returns the commands that replace the WAL in --wal-dir with the WAL in the data directory.
func (m *member) moveDefaultWAL() []string {
	dir := m.files.WALDir()
	return append(setSegmentsAside(dir), "mkdir -p -m 700 "+quote(dir),
		"rm -f "+quote(filepath.Join(dir, raftactor.SyncPointFile)),
		"mv "+quote(m.files.DefaultWAL())+"/*.wal "+quote(dir))
}

// setSegmentsAside returns the commands that move all WAL segments in dir to a new subdirectory wal-*.broken. They do
// not rename dir itself, because it may be a mount point.
func setSegmentsAside(dir string) []string {
	if exists, err := raftactor.LogExists(disk.ReadOnly(), dir); err != nil || !exists {
		return []string{}
	}
	aside := quote(filepath.Join(dir, "wal-"+rand.Text()[:8]+".broken"))
	return []string{"mkdir -m 700 " + aside, "mv " + quote(dir) + "/*.wal " + aside}
}

func (v *verifier) mayHavePeers() bool {
	return v.checkSalvageable() != nil || len(v.members().Members) != 1
}

// members returns the cluster's latest membership, as far as this member's files show it.
func (v *verifier) members() *proto.Membership {
	var entries []*raftpb.Entry
	if v.WAL != nil {
		entries = slices.Concat(v.WAL.OmittedChanges, v.WAL.Entries)
	}
	return raftactor.LastKnownMembers(v.files.Disk, v.files.Snap(), v.State(), entries)
}

// identity returns this member's ID, name and peer URLs. It returns a placeholder in capitals for each value that
// cannot be read from the files.
func (v *verifier) identity() (id, name string, peerURLs []string) {
	id = "MEMBER_ID"
	dir := v.files.WALDir()
	meta := cmp.Or(raftactor.LastLogWriter(v.files.Disk, dir), raftactor.ReadLogMeta(v.files.Disk, dir))
	if v.WAL != nil {
		meta = v.WAL.Meta
	}
	if meta.Member != 0 {
		id = meta.Member.String()
	}
	self := v.members().Member(meta.Member)
	if self == nil && !v.mayHavePeers() {
		self = &v.members().Members[0]
	}
	if self == nil {
		return id, unknownName, []string{"PEER_URL"}
	}
	return id, cmp.Or(self.Name, unknownName), self.PeerURLs
}

// setAside returns the commands that rename each existing path to PATH.broken.
func setAside(paths ...string) []string {
	commands := []string{}
	for _, path := range paths {
		if _, err := os.Lstat(path); err == nil {
			commands = append(commands, "mv "+quote(path)+" "+quote(strings.TrimSuffix(path, "/")+".broken"))
		}
	}
	return commands
}

var quote = shellword.Quote
