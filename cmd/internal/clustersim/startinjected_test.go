//go:build long

package clustersim

import "testing"

// startMistakes switch off the rules by which a start asks its peers and its archive, or make them too strict.
var startMistakes = []mistake{
	{"wiped founder starts", "start/bootstrap.go", "refusal != nil", "(refusal != nil && !fatal.Is(refusal))",
		operatorErrorNeverServes},
	{"earlier cluster ignored", "start/bootstrap.go", "hasStarted(m) && sameURLs && m.Name == self.Name", "false",
		operatorErrorNeverServes},
	{"earlier cluster refuses", "start/bootstrap.go", "hasStarted(m) && replacement && in == planned",
		"hasStarted(m) && replacement", soundStays},
	{"added member founds", "start/bootstrap.go", `(in == planned || m.Name == "")`, "false", remedyWorks},
	{"own archive ignored", "start/bootstrap.go", "o.Backup != nil", "false", operatorErrorNeverServes},
	{"late founder waits for good", "start/bootstrap.go", "a.Lists(hasStarted)", "false", remedyWorks},
	{"machine that ran alone starts", "start/peers.go", "existing && len(responses) == 0", "true",
		operatorErrorNeverServes},
	{"second cluster of one starts", "start/peers.go", "len(a.Members) == 1", "false", operatorErrorNeverServes},
	{"only restored member starts", "start/peers.go", "a.Cluster == cluster", "false", operatorErrorNeverServes},
	{"forced beside a quorum", "start/peers.go", "m.ID == self.ID", "false", operatorErrorNeverServes},
	{"forced a second time", "start/peers.go", "len(q.URLs) == 0", "true", operatorErrorNeverServes},
	{"copy is not forced", "start/peers.go", "!sharesURL(*original, self)", "false", soundStays},
	{"starts beside old etcd", "start/peers.go", "v.Minor > 0", "false", operatorErrorNeverServes},
	{"every restart asks", "start/peers.go", "f.JustRestored()", "true", restartAsksNone},
	{"rival stops a member with writes", "samedata/listen.go", "(m.early || c.bootstrappedInThisRun())", "true",
		soundStays},
	{"restored member does not listen", "samedata/listen.go", "c.past != Written", "false", operatorErrorNeverServes},
	{"old members are admitted", "samedata/core.go", "c.past == Restored && m.listsAsStarted", "false", soundStays},
	{"snapshot hides the restore", "datafiles/restoredrevision.go", "f.restoredRevision != nil", "false", remedyWorks},
	{"users are not compared", "samedata/proof.go", "own.Digest != theirs.Digest", "false", operatorErrorNeverServes},
	{"unlisted candidate learns no term", "../../../raftactor/internal/raftcore/receive.go",
		"c.members.Member(proto.MemberID(m.GetFrom())) != nil", "true", remedyWorks},
}

func TestInjectedStartBugs(t *testing.T) { requireFound(t, "../../node/internal", startMistakes) }
