package clustersim

import (
	"errors"
	"fmt"

	"troupe/cmd/node/autobootstrap"
	"troupe/raftactor/disk"
)

const (
	silenceIsEmpty mutation = "silence taken for an empty member"
	listsIgnored   mutation = "growth beyond the founders' majority"
	backupIgnored  mutation = "backup URL not looked into"
	idFromFlags    mutation = "ID kept through a wipe"
)

func (p *process) mutateReplies(replies []autobootstrap.Reply, q autobootstrap.Question) []autobootstrap.Reply {
	for i, r := range replies {
		if p.w.bug == silenceIsEmpty && r.Response == nil && p.troupe == nil {
			m := p.w.machineAt(r.URL)
			a := &autobootstrap.Response{Identity: q.From, Stage: autobootstrap.Ready, Backup: &autobootstrap.Backup{}}
			a.ID, a.Name = 100+m.ID, m.Name
			replies[i].Response = a
		}
	}
	return replies
}

// keepInitialMemberID lets a mutated member have the same ID on its new disk.
func (w *world) keepInitialMemberID(m *member) {
	if w.bug != idFromFlags || m.process.troupe == nil {
		return
	}
	err := m.disk.MakeDir(dataDir + "/member")
	file, createErr := m.disk.Create(initialMemberIDPath)
	_, writeErr := file.WriteAt(fmt.Appendf(nil, "%s %s\n", m.process.raftID(), m.PeerURLs[0]), 0)
	if err := errors.Join(err, createErr, writeErr, file.Sync(disk.CreateFile), file.Close()); err != nil {
		panic(err)
	}
}
