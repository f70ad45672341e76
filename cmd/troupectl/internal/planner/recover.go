package planner

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// A recovery (apply --recover) continues a cluster that has lost its quorum. It makes a snapshot from the best
// surviving member, and then runs an ordinary restore of that snapshot. So the rules in this file only decide whether a
// recovery may begin.

// Recovery describes a cluster that has lost its quorum for good.
type Recovery struct {
	// Survivors are the members of the cluster directory that still have their data, or that still respond.
	Survivors []Host
	// Stopped are the hosts on which the recovery stops the service, including the hosts of revoked members.
	Stopped []Host
	// Voters is the number of voters in the cluster. Lost holds the names of the voters that are not among the Survivors.
	Voters int
	Lost   []string
}

// ConfiguredMembers maps addresses to member names, according to initial-cluster on the surviving hosts. A recovery
// uses this map in place of the cluster's member list if no member responds.
func (w World) ConfiguredMembers() map[string]string {
	names := map[string]string{}
	for _, h := range w.where(w.configured) {
		for entry := range strings.SplitSeq(h.Config.Members, ",") {
			name, peerURL, _ := strings.Cut(entry, "=")
			if u, err := url.Parse(peerURL); err == nil && u.Hostname() != "" {
				names[u.Hostname()] = name
			}
		}
	}
	return names
}

// Recover plans a recovery from a lost quorum. If problems is not empty, the recovery must not run, and each problem
// gives a reason and its remedy.
func (w World) Recover() (r Recovery, problems []string) {
	if w.Cluster.Quorum {
		return r, []string{"the cluster has a quorum, so there is nothing to recover; run apply without --recover"}
	}
	if w.Cluster.Split != "" {
		return r, []string{fmt.Sprintf(`the members belong to different clusters: %s. "troupectl doctor" shows the way out`,
			w.Cluster.Split)}
	}
	survives := func(h Host) bool { return w.own(h) && (h.Data || h.Responds) }
	r.Survivors = w.where(survives)
	r.Stopped = w.where(func(h Host) bool {
		return survives(h) || w.ownership(h) == retired &&
			(h.running() || h.Enabled)
	})
	configured := w.ConfiguredMembers()
	var able []string
	for _, h := range w.Hosts {
		name, votes := entryName(h), h.votes()
		if !w.some(Host.listed) {
			name, votes = configured[h.Address]
		}
		if problem := w.recoveryBlocker(h, name, votes); problem != "" {
			problems = append(problems, problem)
		}
		if !votes {
			continue
		}
		r.Voters++
		if !survives(h) {
			r.Lost = append(r.Lost, name)
		}
		if w.canVote(h) {
			able = append(able, name+" on "+h.Address)
		}
	}
	if r.Voters > 0 && len(able) >= majority(r.Voters) {
		problems = append(problems, fmt.Sprintf(`%s run or have their data, and are a majority of the %d voters. Start `+
			`those that are stopped, with "systemctl start troupe", which loses nothing. If they all run, "troupectl doctor" `+
			`says what keeps them apart. If one can never run again, stop it, and move its data aside`,
			strings.Join(able, ", "), r.Voters))
	}
	if len(problems) == 0 {
		problems = w.restoreBlockers()
	}
	return r, problems
}

// canVote reports whether the voter on h is running, or could run if someone started it. A member that systemd has seen
// fail is assumed to be unable to run.
func (w World) canVote(h Host) bool {
	isMember := w.ownership(h) == ours || w.ownership(h) == retired
	return h.Responds || isMember && h.Data && !h.Refused && !h.Retrying
}

func (w World) recoveryBlocker(h Host, name string, votes bool) string {
	revoked := slices.ContainsFunc(w.Directory.Revoked, func(r Revoked) bool {
		return slices.Contains(r.Addresses, h.Address)
	})
	switch {
	case h.wanted() && !h.reachable():
		return fmt.Sprintf(`%s is neither reachable nor revoked: %s. If its host is lost for good, run "troupectl cert `+
			`revoke %[1]s"`, h.Name(), h.Fault)
	case votes && !h.wanted() && !revoked:
		return fmt.Sprintf("the cluster has a voter %s at %s, which the directory neither lists nor revokes. Use the "+
			"newest copy of the directory", name, h.Address)
	case w.own(h) && h.running() && !h.Responds:
		return fmt.Sprintf(`%s runs, but does not answer this machine, so it may have a quorum or the only copy of the `+
			`data: %s. Remove the cause. To go on without asking it, run "systemctl stop troupe" on %s`, h.Name(),
			w.Cluster.Silence, h.Address)
	}
	return ""
}

// restoreBlockers simulates the restore that ends a recovery, and returns the problems that would prevent it. This
// check comes first, so that no surviving member is stopped for a restore that cannot follow.
func (w World) restoreBlockers() []string {
	const start = 1 << 60 // higher than any real revision, so that the simulation needs no revision bump
	w.Flags.Restore = Restore{File: "recovery", Token: "recovery", Start: start}
	groups, last := Plan(w)
	if slices.ContainsFunc(groups, func(steps []Step) bool { return steps[0].Kind == Swap }) {
		return nil
	}
	return append(last.Problems, "the recovery ends with a restore, which cannot run now")
}

// FinishedRecovery reports whether the file in Flags.Restore is the file that was restored last, that restore has
// finished, and the restored cluster has a quorum.
func (w World) FinishedRecovery() bool {
	restores := w.Directory.Record.Restores
	return w.Cluster.Quorum && len(restores) > 0 && restores[len(restores)-1].File == w.Flags.Restore.File &&
		restores[len(restores)-1].Phase == Finished
}

// ResumesRecovery reports whether an interrupted recovery should be continued. That is so if the recovery has begun to
// restore the file in Flags.Restore, and that file is still the best copy of the data. The file is no longer the best
// copy if the old cluster may have run since the file was made, and no host has the restored data yet. A recovery whose
// members were already allowed to start is continued only if the members are still the same, and none has lost its
// data.
func (w World) ResumesRecovery() bool {
	restores := w.Directory.Record.Restores
	if len(restores) == 0 {
		return false
	}
	last := restores[len(restores)-1]
	switch {
	case last.File != w.Flags.Restore.File || last.Phase == Finished:
		return false
	case w.released(last.Token):
		// Every member had data when the restore was released, so a member without data has lost it since.
		lost := func(h Host) bool { return h.wanted() && h.reachable() && !h.Data }
		return BootstrapSettings{Members: last.Members}.lists(w.members()) && !w.some(lost)
	case w.some(func(h Host) bool { return h.Restore.Token == last.Token }):
		return true
	}
	return !w.Cluster.Quorum && !w.some(func(h Host) bool {
		return w.own(h) && h.Data && (h.running() || h.Enabled || h.Revision > w.Flags.Revision)
	})
}
