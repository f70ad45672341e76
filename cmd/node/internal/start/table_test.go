package start

import (
	"errors"
	"iter"
	"sync"
	"testing"

	"troupe/cmd/node/member"
)

func bits[Fact ~uint8 | ~uint16](last Fact) (values []Fact) {
	for value := Fact(1); value != 0 && value <= last; value <<= 1 {
		values = append(values, value)
	}
	return values
}

// vary replaces each of some facts by one for each value of a fact.
func vary[Fact ~uint8 | ~uint16](all []Facts, last Fact, field func(*Facts) *Fact) (varied []Facts) {
	for _, f := range all {
		for _, value := range bits(last) {
			*field(&f) = value
			varied = append(varied, f)
		}
	}
	return varied
}

var everyCombination = sync.OnceValue(func() iter.Seq2[Facts, member.Action] {
	all := vary([]Facts{{}}, AutoForced, func(f *Facts) *Mode { return &f.Mode })
	all = vary(all, FilesUntouched, func(f *Facts) *Files { return &f.Files })
	all = vary(all, OwnerOther, func(f *Facts) *Owner { return &f.Owner })
	all = vary(all, BackupAhead, func(f *Facts) *BackupState { return &f.Backup })
	all = vary(all, EarlierObjected, func(f *Facts) *Earlier { return &f.Earlier })
	all = vary(all, PeersTooOld, func(f *Facts) *Peers { return &f.Peers })
	all = vary(all, RepairImpossible, func(f *Facts) *Repair { return &f.Repair })
	all = vary(all, WritesShown, func(f *Facts) *Writes { return &f.Writes })
	actions := make([]member.Action, len(all))
	for i, f := range all {
		actions[i] = Decide(f).Action
	}
	return func(yield func(Facts, member.Action) bool) {
		for i, f := range all {
			if !yield(f, actions[i]) {
				return
			}
		}
	}
})

func TestTable_HasOneRowForEveryCombination(t *testing.T) {
	used, combinations := map[string]int{}, 0
	for f := range everyCombination() {
		var names []string
		for _, row := range table {
			if row.matches(f) {
				names = append(names, row.Name)
				used[row.Name]++
			}
		}
		if combinations++; len(names) != 1 {
			t.Fatalf("%+v has the rows %q", f, names)
		}
	}
	if len(used) != len(table) || combinations != 5*9*3*5*3*11*3*3 {
		t.Errorf("%d combinations use %d of %d rows", combinations, len(used), len(table))
	}
}

// The rules are stated without the table: each says which facts a verdict needs, or which verdict some facts need.
func TestTable_KeepsTheRules(t *testing.T) {
	type facts = Facts
	type action = member.Action
	repairs := func(v action) bool { return v == member.ActionRepair || v == member.ActionReplace }
	opposed := func(f facts) bool { return f.Peers != PeersDoNotObject && f.Peers != PeersHaveBootstrapped }
	rules := map[string]func(facts, action) bool{
		"unknown files lead to another look": func(f facts, v action) bool {
			return f.Files != FilesUnknown || v == member.ActionWait
		},
		"only sound files are served": func(f facts, v action) bool {
			return v != member.ActionServe || f.Files == FilesSound
		},
		"only files that are known to be absent count as empty": func(f facts, v action) bool {
			return (v == member.ActionSearch) == (f.Files == FilesAbsent)
		},
		"only confirmed damage is repaired, with auto and if that is known to be possible": func(f facts, v action) bool {
			confirmed := f.Files == FilesDamaged || f.Files == FilesOnBadSector
			return repairs(v) == (f.Files == FilesSetAside || confirmed && f.Mode == Auto && f.Repair == RepairPossible)
		},
		"a member is replaced only once it has shown that it can write": func(f facts, v action) bool {
			return v != member.ActionReplace || f.Writes == WritesShown
		},
		"an unknown owner or a missing answer passes no check": func(f facts, v action) bool {
			answered := f.Backup == BackupAgrees || f.Backup == BackupUnknown && f.Earlier == EarlierAgreed
			return v != member.ActionServe || f.Mode == Manual || f.Owner == OwnerSelf && answered
		},
		"an unreadable archive alone keeps no member down": func(f facts, v action) bool {
			fine := f.Files == FilesSound && f.Owner == OwnerSelf && f.Earlier == EarlierAgreed && !opposed(f)
			return !fine || f.Backup != BackupUnknown || v == member.ActionServe
		},
		"without auto, sound files are served as by etcd": func(f facts, v action) bool {
			return f.Mode != Manual || f.Files != FilesSound || opposed(f) || v == member.ActionServe
		},
		"a member exits only on what it has confirmed": func(f facts, v action) bool {
			unrepairable := f.Files&lost != 0 && (f.Mode != Auto || f.Repair == RepairImpossible)
			dropsWrites := f.Files == FilesSound && f.Mode&forced != 0 && f.Backup == BackupAhead
			explained := f.Files&(FilesRefused|FilesOfOtherTimeline) != 0 || opposed(f) && f.Peers != PeersOfEarlierCluster
			return v != member.ActionRefuse || explained || unrepairable || dropsWrites
		},
		"nothing is served or founded against the peers": func(f facts, v action) bool {
			return !opposed(f) || v != member.ActionServe && v != member.ActionBootstrap
		},
		"a cluster is founded beside its archive only if a peer has done so": func(f facts, v action) bool {
			answered := f.Backup == BackupAgrees || f.Backup == BackupUnknown && f.Earlier == EarlierAgreed
			return (v == member.ActionBootstrap) ==
				(f.Files == FilesUntouched && (f.Peers == PeersHaveBootstrapped || f.Peers == PeersDoNotObject && answered))
		},
	}
	for name, holds := range rules {
		for f, v := range everyCombination() {
			if !holds(f, v) {
				t.Errorf("%s: broken by %+v, whose row is %q", name, f, Decide(f).Name)
				break
			}
		}
	}
}

func TestTable_GivesAReasonWheneverTheMemberIsHeldBack(t *testing.T) {
	cause := errors.New("the cause")
	for f, v := range everyCombination() {
		if f.Peers&^(PeersDoNotObject|PeersHaveBootstrapped) != 0 && f.Files&usable == 0 {
			continue // these rows do not look at the peers
		}
		row := Decide(f)
		proceeds := v == member.ActionServe || v == member.ActionAskBackup || v == member.ActionSearch ||
			v == member.ActionBootstrap
		if proceeds != (row.reason == nil) {
			t.Fatalf("%q has a reason: %t", row.Name, !proceeds)
		}
		l := &attempt{Facts: f, filesErr: cause, ownerErr: cause, backupErr: cause, earlierErr: cause, repairErr: cause}
		if !proceeds && !errors.Is(row.reason(l), cause) {
			t.Fatalf("%q does not give its cause: %s", row.Name, row.reason(l))
		}
	}
}
