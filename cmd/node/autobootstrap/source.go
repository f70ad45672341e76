package autobootstrap

import (
	"cmp"
	"fmt"
	"slices"

	"troupe/proto"
)

// Latest is the Target of a member that leaves the choice of the moment to the rules.
const Latest = "latest"

// Backup is what a member's --backup-url offers to a new cluster. The zero value is nothing.
type Backup struct {
	// Target is the member's --initial-restore with its chain, or "" without that flag.
	Target string `json:"target,omitempty"`
	// Cluster has written the history that would be restored, up to the entry Index. It is "" if that is not known.
	Cluster string      `json:"cluster,omitempty"`
	Index   proto.Index `json:"index,omitempty"`
	// Chain and End name the end of that history for the operator.
	Chain string `json:"chain,omitempty"`
	End   string `json:"end,omitempty"`
	// Fault says why the backup cannot be read, or why the target cannot be restored from it.
	Fault string `json:"fault,omitempty"`
}

// Chosen reports whether the operator has named a moment or a chain, and so accepts the loss of all that came later.
func (b *Backup) Chosen() bool { return b.Target != "" && b.Target != Latest }

// newestBackup returns the member from whose backup a new cluster must begin, or nil if it begins empty. Otherwise it
// says why that cannot be decided.
//
// Members may each have an archive of their own. If m1 was down for the last hour before the loss, its archive lacks
// writes that the archive of m2 holds. So every member reports where its archive ends, and the one that reaches
// furthest is restored. Indexes can be compared only within one cluster. All other cases are for the operator.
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

// fitness ranks members whose backups end at the same entry.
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
