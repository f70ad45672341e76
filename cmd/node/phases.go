package node

import (
	"context"
	"errors"
	"time"

	"troupe/actors"
	"troupe/cmd/node/internal/config"
	"troupe/storeactor"
)

// simulatedPhaseTimeout only ends a hang. A phase's timeout runs in real time, and the result of a seed must not depend
// on how busy the machine is.
const simulatedPhaseTimeout = 2 * time.Minute

// phases is the order in which the actors stop: whoever makes work before whoever does it.
func (t *Troupe) phases() []actors.Phase {
	var all []actors.Phase
	add := func(name string, timeout time.Duration, why string, stop func(context.Context) error) {
		if t.steps != nil {
			timeout = simulatedPhaseTimeout
		}
		all = append(all, actors.Phase{Name: name, Timeout: timeout, Why: why, Stop: stop})
	}
	if t.Member != nil {
		add("member", time.Second, "starts no task any more", t.Member.Stop)
	}
	if t.backups != nil {
		add("backup", time.Second, "gives up its snapshot of the store", t.backups.Stop)
	}
	if t.Care != nil {
		add("caretaker", time.Second, "asks for nothing more", t.Care.Stop)
	}
	if t.Versions != nil {
		add("versions", time.Second, "decides nothing more", t.Versions.Stop)
	}
	if t.protections != nil {
		add("protections", time.Second, "proposes nothing more", t.protections.Stop)
	}
	if t.Auth != nil {
		add("auth", time.Second, "waiting logins fail; tokens can still be registered and checked", t.Auth.Stop)
	}
	if t.Leases != nil {
		add("lease", time.Second, "no new revokes; raft is alive to refuse or finish those under way", t.Leases.Stop)
	}
	if t.Watch != nil {
		add("watch", 2*time.Second, "streams are gone by now, the hub only reads the store", t.Watch.Stop)
	}
	if t.archive != nil {
		add("archive", 2*time.Second, "the last entries are read from the WAL, which is still open", t.archive.Stop)
	}
	if t.Compare != nil {
		add("compare", time.Second, "asks no peer any more; raft talks to those that it has admitted", t.Compare.Stop)
	}
	if t.Raft != nil {
		add("raft", 5*time.Second, "pending proposals fail, the last batch is synced and the log closed; "+
			"the store is alive to publish what was committed", t.Raft.Stop)
	}
	if t.transport != nil {
		add("transport", 5*time.Second, "raft's last messages have been queued; snapshots in transit still read the store",
			t.transport.Stop)
	}
	if t.Store != nil {
		add("store", 10*time.Second, "applies what it was given and writes it into the file", t.stopStore)
	}
	if t.audit != nil {
		add("audit", 2*time.Second, "every request has been answered and recorded", t.stopAudit)
	}
	return all
}

// stopStore stops the store. A file that could not be brought up to date because its disk is full is no failure: the
// log is durable and has it all, and the next start does the rest.
func (t *Troupe) stopStore(ctx context.Context) error {
	err := t.Store.Stop(ctx)
	if !errors.Is(err, storeactor.ErrDiskFull) {
		return err
	}
	t.log.Warn().Err(err).Str("file", config.FilePathOf(&t.cfg)).
		Msg("the database file was not brought up to date, its disk is full; nothing is lost: the log has everything, and " +
			"the next start goes on from it")
	return nil
}
