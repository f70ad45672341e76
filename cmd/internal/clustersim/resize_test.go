package clustersim

import (
	"slices"

	"troupe/proto"
	"troupe/raftactor"
)

// votersMax bounds the members of a cluster that grows, learners included.
const votersMax = 5

// resize is an operator who keeps choosing a new size for the cluster, whoever is down.
func (w *world) resize() {
	for ; w.faulty; w.sleep(w.upTo(3 * w.cfg.Election)) {
		size := 1 + w.random.IntN(votersMax)
		if w.oneIn(3) {
			w.anyProcess().exit(w.oneIn(2), w.upTo(2*w.cfg.Election))
		}
		w.growTo(size)
		w.shrinkTo(size)
	}
}

// growTo adds all members first, so that their promotions follow each other closely.
func (w *world) growTo(size int) {
	for w.faulty && len(w.membership().Members) < size && len(w.members) < machinesMax {
		added := w.addMember(true).Member
		added.Name = ""
		added.IsLearner = !w.oneIn(3)
		w.changeMembers(raftactor.AddMember, added, func(m *proto.Member) bool { return m != nil })
	}
	for _, m := range w.membership().Members {
		if w.learner.Role == proto.LearnerManual {
			w.changeMembers(raftactor.PromoteMember, m, func(m *proto.Member) bool { return m == nil || !m.IsLearner })
		}
	}
}

func (w *world) shrinkTo(size int) {
	for w.faulty && len(w.membership().Members) > size {
		removable := slices.DeleteFunc(slices.Clone(w.membership().Members), func(m proto.Member) bool {
			return !m.IsLearner && countVoters(w.membership()) == 1
		})
		leaver := pick(w, removable...)
		if leaver.ID == w.leader().ID && w.oneIn(2) {
			w.leader().loseCommitOfChange()
		}
		w.changeMembers(raftactor.RemoveMember, leaver, func(m *proto.Member) bool { return m == nil })
	}
}

func countVoters(m *proto.Membership) int { return len(raftactor.ConfStateOf(m).GetVoters()) }
