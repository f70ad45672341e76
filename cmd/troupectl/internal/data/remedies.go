package data

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"troupe/cmd/internal/shellword"
	"troupe/cmd/internal/walmatch"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

const unknownName = "NAME"

// remedies lists the ways to recover, by how much they save.
func (v *verifier) remedies() (all []remedy) {
	if v.wrongVoters {
		return []remedy{{"Nothing is lost. Start troupe on this directory once, with or without a quorum: it replaces the " +
			"snapshot. Until then, do not run etcd 3.6 or etcd's --force-new-cluster on it.", setAside(v.expendable...)}}
	}
	if v.wal != nil && v.db != nil && !v.inconsistent {
		return []remedy{{"Nothing is lost: troupe starts without these files. Set them aside.", setAside(v.expendable...)}}
	}
	all = v.wrongWAL()
	if v.wal != nil && v.db == nil && v.wal.Start.Index == 0 {
		all = append(all, remedy{
			"The WAL holds the whole history. Start troupe without the database, and it rebuilds it.",
			setAside(append(v.expendable, v.dbPath)...),
		})
	}
	id, name, urls := v.identity()
	if v.mayHavePeers() {
		commands := append([]string{"troupectl member remove " + id}, setAside(v.dir)...)
		if !strings.HasPrefix(v.walDir, v.dir+"/") {
			commands = append(commands, setSegmentsAside(v.walDir)...)
		}
		advice := "If other members have a quorum, nothing is lost. Replace this one, start it with the settings that " +
			"`member add` prints, and run `troupectl member promote` with its new ID if it was a voter."
		if name == unknownName {
			advice += " First look up the values in capitals with `troupectl member list`."
		}
		all = append(all, remedy{
			advice,
			append(commands, "troupectl member add "+quote(name)+" --learner --peer-urls "+quote(strings.Join(urls, ","))),
		})
	}
	// With the token of an earlier recovery, the new cluster would get the IDs of the damaged one.
	token := "recovered-" + rand.Text()[:8]
	flags := fmt.Sprintf("--data-dir %s --name %s --initial-cluster %s --initial-advertise-peer-urls %s "+
		"--initial-cluster-token %s --bump-revision 1000000000 --mark-compacted", quote(v.dir+".new"), quote(name),
		quote(name+"="+strings.Join(urls, ","+name+"=")), quote(strings.Join(urls, ",")), token)
	if v.db != nil {
		all = append(all, remedy{
			fmt.Sprintf("The database saves everything up to revision %d. Unless a backup or another member is newer, "+
				"stop all members and make a new cluster from it.", v.db.Revision),
			[]string{"troupectl snapshot restore " + quote(v.dbPath) + " --skip-hash-check --wal-entries=none " + flags},
		})
	}
	return append(all, remedy{
		"Stop all members and make a new cluster from a backup. Later writes are lost.",
		[]string{"troupectl snapshot restore BACKUP " + flags},
	})
}

// wrongWAL returns the remedy for a database that was given the wrong WAL, if the right one is known.
func (v *verifier) wrongWAL() []remedy {
	switch {
	case v.db != nil && v.inconsistent && walmatch.JustRestored(v.state()):
		return []remedy{{"The WAL is not the one that the restore wrote. Only if all members were restored from the " +
			"same backup, set it aside; troupe creates the right one. Otherwise take the next option.",
			setSegmentsAside(v.walDir)}}
	case v.second != nil:
		move := "mv " + quote(v.files().DefaultWAL()) + "/*.wal " + quote(v.walDir)
		return []remedy{{"The WAL in the data directory matches the database. If the member last ran without --wal-dir, " +
			"move it.", append(setSegmentsAside(v.walDir), "mkdir -p -m 700 "+quote(v.walDir), move)}}
	}
	return nil
}

// setSegmentsAside returns the commands that empty a WAL directory. It may be a mount point, which cannot be renamed.
func setSegmentsAside(dir string) []string {
	if exists, err := raftactor.LogExists(disk.ReadOnly(), dir); err != nil || !exists {
		return []string{}
	}
	aside := quote(filepath.Join(dir, "wal-"+rand.Text()[:8]+".broken"))
	return []string{"mkdir -m 700 " + aside, "mv " + quote(dir) + "/*.wal " + aside}
}

func (v *verifier) mayHavePeers() bool {
	return v.db == nil || v.inconsistent || len(v.db.Membership.Members) != 1
}

// identity describes this member, with placeholders for what the damage hides.
func (v *verifier) identity() (id, name string, peerURLs []string) {
	id = "MEMBER_ID"
	if v.wal != nil {
		id = v.wal.Meta.Member.String()
	}
	var self *proto.Member
	switch {
	case v.db != nil && v.wal != nil:
		self = v.db.Membership.Member(v.wal.Meta.Member)
	case !v.mayHavePeers():
		self = &v.db.Membership.Members[0]
	}
	if self == nil {
		return id, unknownName, []string{"PEER_URL"}
	}
	return id, cmp.Or(self.Name, unknownName), self.PeerURLs
}

// setAside returns the commands that rename those paths that exist.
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
