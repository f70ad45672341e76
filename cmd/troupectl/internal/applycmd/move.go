package applycmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/troupectl/internal/planner"
	"troupe/cmd/troupectl/internal/snapshot"
	"troupe/proto/etcdversion"
)

// keptCopy names the copy of etcd 3.4's data that apply makes before troupe takes the data over. The copy lies beside
// the folder "member" in etcd's data directory.
const keptCopy = "member.before-troupe"

// listedEndpoints returns the client URLs of the members that are in the member list, or that ran etcd at init.
func (f facts) listedEndpoints() (endpoints []string) {
	for _, h := range f.Hosts {
		if h.Entry.ID != 0 || h.Want.EtcdID != 0 {
			endpoints = append(endpoints, f.endpoints[h.Address])
		}
	}
	return endpoints
}

// saveSnapshot runs before the first etcd member is stopped for the move to troupe. It checks that no member reports an
// error and that the members' hashes agree, and then saves a snapshot on this machine, in the directory that `troupectl
// init` has created.
func (t task) saveSnapshot(ctx context.Context) error {
	for _, a := range t.cluster.ask(ctx, t.facts.listedEndpoints()) {
		if problems := a.status.GetErrors(); len(problems) > 0 {
			return fmt.Errorf(`etcd at %s reports %q, so nothing was moved. "troupectl doctor" says more`, a.endpoint, problems)
		}
	}
	if err := t.compareHashes(ctx); err != nil {
		return fmt.Errorf("nothing was moved: %w", err)
	}
	if err := t.cluster.saveSnapshot(ctx, t.facts.confirming, t.dir.EtcdSnapshot(), false); err != nil {
		return fmt.Errorf("%s was not saved, so nothing was moved: %w", t.dir.EtcdSnapshot(), err)
	}
	t.flags.Saved = true
	return nil
}

// saveSnapshot downloads a snapshot from endpoint to file. An existing file is replaced only after the download has
// passed verification.
func (c cluster) saveSnapshot(ctx context.Context, endpoint, file string, stale bool) error {
	return c.connect(ctx, endpoint, func(conn *grpc.ClientConn) error {
		return snapshotfile.Write(ctx, file, func(w io.Writer) error {
			return snapshot.Download(ctx, conn, stale, w, func(int64, int64) {})
		}, func(temporary string) error {
			_, err := snapshotfile.Verify(ctx, temporary, false, nil)
			return err
		})
	})
}

func (t task) halt(ctx context.Context) error {
	if err := t.host.do(ctx, "halt", t.host.etcd.DataDir); err != nil {
		return fmt.Errorf(`%w`+"\n"+`No member has moved. "troupectl apply --to-etcd" starts etcd again`, err)
	}
	return nil
}

// move switches one member from etcd to troupe, and compares the members' hashes. If either fails, move switches the
// member back to etcd, and returns an error that ends the run. It does not switch back to etcd 3.4, which cannot open
// troupe's files, nor after an interrupt or the loss of the host.
func (t task) move(ctx context.Context) error {
	outage := t.facts.Directory.Etcd.NeedsOutage()
	failure := t.startTroupe(ctx)
	if failure == nil {
		failure = t.compareHashes(ctx)
	}
	switch {
	case failure == nil:
		return t.host.do(ctx, "unmark", markMoving)
	case ctx.Err() != nil || t.host.fault != nil:
		return failure
	case outage:
		return fmt.Errorf(`%w`+"\n"+`etcd 3.4 cannot open troupe's files, so the move was not reversed. Remove the cause, `+
			`and run apply again, or follow "Go back to etcd 3.4" in docs/from-etcd.md`, failure)
	}
	t.say(t.Name + ": the move has failed, so etcd gets the data back")
	err := t.downgradeIfNeeded(ctx)
	if err == nil {
		err = t.startEtcd(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w\nThe way back to etcd has failed too: %w\nRemove the cause, and run apply again, with or "+
			"without --to-etcd", failure, err)
	}
	return fmt.Errorf("%w\n%s runs etcd again, and no further member was moved. Remove the cause, and run apply again. "+
		"Or add --to-etcd to take back the members that have moved", failure, t.Name)
}

// moveBack switches one member from troupe back to etcd. If etcd does not become ready, moveBack returns an error.
// Before that, it starts troupe on the data again, unless the run was interrupted, the host was lost, or etcd already
// had the data before this step.
func (t task) moveBack(ctx context.Context) error {
	failure := t.startEtcd(ctx)
	switch {
	case failure == nil:
		return t.compareHashes(ctx)
	case ctx.Err() != nil || t.host.fault != nil || t.on.Etcd:
		return failure
	}
	t.say(t.Name + ": etcd has failed, so troupe gets the data again")
	if err := t.startTroupe(ctx); err != nil {
		return fmt.Errorf("%w\ntroupe has failed too: %w\nRemove the cause, and run apply again, with or without "+
			"--to-etcd", failure, err)
	}
	return errors.Join(fmt.Errorf("%w\n%s runs troupe again, and no further member was moved. Remove the cause, and run "+
		"apply again, with or without --to-etcd", failure, t.Name), t.host.do(ctx, "unmark", markMoving))
}

func (t task) startTroupe(ctx context.Context) error {
	take := []string{"take", t.host.etcd.DataDir}
	if t.facts.Directory.Etcd.NeedsOutage() {
		take = append(take, keptCopy)
	}
	if err := t.host.do(ctx, take...); err != nil {
		return err
	}
	if err := t.awaitReady(ctx, troupeService, "", t.on.Want.Settings); err != nil {
		return t.host.withLog(ctx, fmt.Errorf("troupe has not come up: %w", err))
	}
	return nil
}

func (t task) startEtcd(ctx context.Context) error {
	etcd := t.host.etcd
	if err := t.host.do(ctx, "give_back", etcd.DataDir, etcd.Owner); err != nil {
		return err
	}
	if err := t.awaitReady(ctx, etcdService, "", etcd.Settings); err != nil {
		return t.host.withLogOf(ctx, etcdService, fmt.Errorf("etcd has not come up: %w", err))
	}
	return t.host.do(ctx, "end_give_back", etcd.DataDir)
}

// version returns the cluster version, such as 3.5, that the member at endpoint reports, or "" if it reports none.
func (c cluster) version(ctx context.Context, endpoint string, settings planner.Settings) string {
	var versions struct{ EtcdCluster string }
	page, _ := c.get(ctx, endpoint, settings, "/version") // an unreachable member yields ""
	_ = json.Unmarshal(page, &versions)
	if _, known := etcdversion.Parse(versions.EtcdCluster); !known {
		return ""
	}
	return etcdversion.Short(versions.EtcdCluster)
}

// clusterVersion returns the highest cluster version that a member reports.
func (r *run) clusterVersion(ctx context.Context, f facts) string {
	versions := make([]string, len(f.Hosts))
	inParallel(f.Hosts, func(i int, h planner.Host) {
		versions[i] = r.cluster.version(ctx, f.endpoints[h.Address], h.Want.Settings)
	})
	return slices.Max(versions)
}

// downgraded reports whether a downgrade is enabled, and every member that has responded has storage version 3.6, which
// etcd 3.6 can read.
func downgraded(responses []response) bool {
	return best(responses).status.GetDowngradeInfo().GetEnabled() &&
		!slices.ContainsFunc(responses, func(a response) bool {
			return a.status != nil && etcdversion.Short(a.status.StorageVersion) != "3.6"
		})
}

// downgradeIfNeeded prepares the return of a member to etcd 3.6 after its move to troupe has failed. If the member was
// the last to run etcd 3.6, and troupe has already run on it, then the cluster version has risen to 3.7 or is about to.
// etcd 3.6 could not rejoin such a cluster, so the cluster is downgraded first.
func (t task) downgradeIfNeeded(ctx context.Context) error {
	othersHaveEtcd := slices.ContainsFunc(t.facts.Hosts, func(h planner.Host) bool {
		return h.Etcd && h.Address != t.Address
	})
	if !t.facts.Directory.Etcd.NeedsDowngrade() || othersHaveEtcd {
		return nil
	}
	version := t.cluster.version(ctx, t.facts.endpoints[t.Address], t.on.Want.Settings)
	if version == "" && t.clusterVersion(ctx, t.facts) <= "3.6" {
		return nil
	}
	return t.downgrade(ctx)
}

// downgrade enables a downgrade to 3.6, and waits until the members have followed it. It repeats the request, because
// the cluster rejects the request until the cluster version has risen to 3.7.
func (t task) downgrade(ctx context.Context) error {
	t.begin("waiting for the downgrade to 3.6")
	refusal := errors.New("the members have not followed it")
	for deadline := time.Now().Add(t.timeout); time.Now().Before(deadline); {
		responses := t.cluster.ask(ctx, t.facts.listedEndpoints())
		if downgraded(responses) {
			return nil
		}
		if err := t.cluster.change(ctx, best(responses).endpoint, func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := pb.NewMaintenanceClient(conn).Downgrade(ctx,
				&pb.DowngradeRequest{Action: pb.DowngradeRequest_ENABLE, Version: "3.6"})
			return err
		}, rpctypes.ErrDowngradeInProcess); err != nil {
			refusal = err
		}
		if err := pause(ctx, pollInterval); err != nil {
			return err
		}
	}
	return fmt.Errorf(`the downgrade to 3.6 has not finished within %v: %w. "troupectl doctor" says more`, t.timeout,
		refusal)
}

// moveNotes returns the warnings to print below a plan that moves members from etcd to troupe.
func (r *run) moveNotes(groups [][]planner.Step) (notes []string) {
	if !slices.ContainsFunc(groups, func(steps []planner.Step) bool { return steps[0].Kind == planner.Move }) {
		return nil
	}
	if (planner.Origin{Release: r.dir.FromEtcd.Release}).NeedsOutage() {
		notes = append(notes, "THERE IS NO WAY BACK TO ETCD 3.4 THAT KEEPS LATER WRITES. Each host keeps a copy of its "+
			"present data as "+keptCopy+", in etcd's data directory.")
	}
	if len(r.dir.FromEtcd.Sections) > 0 {
		notes = append(notes, "FROM NOW ON YOU RENEW THE MEMBERS' CERTIFICATES: issue them with your own CA, put them into "+
			r.dir.MemberFolder("NAME")+", and run apply. A playbook or a timer that renews etcd's files no longer "+
			"reaches the members.")
	}
	return notes
}
