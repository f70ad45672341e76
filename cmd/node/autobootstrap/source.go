package autobootstrap

import (
	"cmp"
	"fmt"
	"slices"

	"troupe/proto"
)

// Latest is the Backup.Target of a member with --initial-restore=latest. It lets the rules of this package choose the
// restore point.
const Latest = "latest"

// Backup describes the data at a member's --backup-url from which a new cluster could be restored. The zero value means
// that there is no such data.
type Backup struct {
	// Target is the member's --initial-restore, followed by its --initial-restore-chain if that is set. Target is "" if
	// the member has neither flag.
	Target string `json:"target,omitempty"`
	// Cluster is the ID of the cluster that wrote the part of the backup to be restored, or "" if that is not known. Index
	// is the last raft index in that part.
	Cluster string      `json:"cluster,omitempty"`
	Index   proto.Index `json:"index,omitempty"`
	// Chain and End are for messages to the operator. They name the chain and the restore point at which the restored data
	// would end.
	Chain string `json:"chain,omitempty"`
	End   string `json:"end,omitempty"`
	// Fault explains why the backup cannot be read, or why Target cannot be restored from it. It is "" if there is no
	// problem.
	Fault string `json:"fault,omitempty"`
}

// Chosen reports whether the operator has named a specific restore point or chain. By doing so, the operator accepts
// the loss of all later writes.
func (b *Backup) Chosen() bool { return b.Target != "" && b.Target != Latest }

// newestBackup returns the response of the member from whose backup a new cluster must be restored, or nil if the
// cluster begins empty. If that cannot be decided, it returns the reason as blocker.
//
// Each member may have a continuous backup of its own. Suppose that m1 was down for the last hour before all members
// lost their data. Then m1's backup lacks writes that m2's backup has. So every member reports the raft index at which
// its backup ends, and the backup with the highest index is restored.
//
// Indexes can be compared only within one cluster. If the backups end with different clusters, or if a backup that may
// be the newest is unusable, the operator must decide. If the operator has named a restore point or a chain
// (Backup.Chosen), only the members with that setting are considered, and an unusable backup among theirs is ignored if
// another is usable.
func newestBackup(responses []*Response) (newest *Response, blocker string) {
	var wanted Backup
	var offers []*Response
	for _, a := range responses {
		switch b := a.Backup; {
		case b == nil:
			return nil, "waiting for " + a.hesitation()
		case b.Target != "" && wanted.Target != "" && b.Target != wanted.Target:
			return nil, fmt.Sprintf("%s is to restore %q and another member %q; give all members the same "+
				"--initial-restore flags", a.Name, b.Target, wanted.Target)
		default:
			wanted.Target = cmp.Or(b.Target, wanted.Target)
			offers = append(offers, a)
		}
	}
	offers = slices.DeleteFunc(offers, func(a *Response) bool {
		return a.Backup.Cluster == "" && a.Backup.Fault == "" || wanted.Chosen() && !a.Backup.Chosen()
	})
	sound := slices.DeleteFunc(slices.Clone(offers), func(a *Response) bool { return a.Backup.Fault != "" })
	if wanted.Chosen() && len(sound) > 0 {
		offers = sound
	}
	if len(offers) == 0 && wanted.Target != "" {
		return nil, "all members are empty, but --backup-url holds nothing for --initial-restore. Correct the URL, or " +
			"remove that flag to start empty"
	}
	for _, a := range offers {
		switch {
		case a.Backup.Cluster == "":
			return nil, unusable(a) + choices(sound)
		case a.Backup.Cluster != offers[0].Backup.Cluster:
			return nil, fmt.Sprintf("all members are empty, but the backups of %s and %s end with different clusters%s",
				offers[0].Name, a.Name, cmp.Or(choices(sound), ". "+a.Backup.Fault))
		case newest == nil || cmp.Or(cmp.Compare(a.Backup.Index, newest.Backup.Index), a.fitness()-newest.fitness()) > 0:
			newest = a
		}
	}
	if newest != nil && newest.Backup.Fault != "" {
		return nil, unusable(newest) + choices(sound)
	}
	return newest, ""
}

// fitness breaks the tie between members whose backups end at the same raft index. The member with the highest result
// is preferred for the restore.
func (a *Response) fitness() int {
	switch {
	case a.Backup.Fault != "":
		return 0
	case a.StaysLearner:
		return 1
	case a.Backup.Target == "":
		return 2
	}
	return 3
}

func unusable(a *Response) string {
	return fmt.Sprintf("all members are empty, and the --backup-url of %s may hold their newest data, but %s", a.Name,
		a.Backup.Fault)
}

func choices(sound []*Response) (text string) {
	for _, a := range sound {
		text += fmt.Sprintf("\n  to restore %s from the backup of %s, start all members with --initial-restore=latest "+
			"--initial-restore-chain=%s", a.Backup.End, a.Name, a.Backup.Chain)
	}
	return text
}
