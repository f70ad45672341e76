package applycmd

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/planner"
	"troupe/cmd/troupectl/internal/sshhost"
	"troupe/proto"
)

// scratch returns the folder for temporary copies of databases. The folder is inside the cluster directory, because
// that directory is private and locked, and because the next run finds and removes what a killed run has left there.
func (r *run) scratch() string { return filepath.Join(r.dir.Path, "restore.tmp") }

// readSnapshot does a trial restore of the snapshot file on this machine. The trial proves that the file is intact, and
// yields the lowest revision at which the restored cluster may start, including the revision bump.
func (r *run) readSnapshot(ctx context.Context) (err error) {
	scratch := r.scratch()
	if err := os.RemoveAll(scratch); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	bar := cli.NewProgressBar(r.env.Err)
	defer bar.Clear()
	const url = "https://127.0.0.1:2380"
	restored, err := snapshotfile.Restore(ctx, r.snapshot, snapshotfile.RestoreOptions{
		Name: "trial", InitialCluster: "trial=" + url, PeerURLs: url, DataDir: scratch,
		BumpRevision: replay.BumpStep, DefaultBump: true,
	}, bar.Phase("Trying"))
	if err != nil {
		return fmt.Errorf(`--restore %s: %w; take a file from "troupectl snapshot save FILE" or "troupectl backup `+
			`restore --snapshot-file FILE"`, r.snapshot, err)
	}
	r.restoring = restored.Snapshot
	r.flags.Revision = restored.Snapshot.Revision
	r.flags.Restore = planner.Restore{Token: "restored-" + strings.ToLower(rand.Text()), Start: restored.Revision,
		EnableUsers: !restored.Snapshot.AuthEnabled}
	if r.flags.Restore.File, err = digestOf(r.snapshot); err != nil {
		return err
	}
	r.sent.path, r.sent.digest = r.snapshot, r.flags.Restore.File
	bar.Clear()
	r.say(fmt.Sprintf("%s is sound, and has revision %d.", r.snapshot, restored.Snapshot.Revision))
	return nil
}

// warnOfOtherCluster prints a warning if the snapshot contains none of the cluster's current member IDs. That is not an
// error: each restore gives the members new IDs, so the snapshot may just predate an earlier restore.
func (r *run) warnOfOtherCluster(all []planner.Host) {
	var listed []proto.Member
	for _, h := range all {
		if h.Entry.ID != 0 {
			listed = append(listed, proto.Member{ID: proto.MemberID(h.Entry.ID)})
		}
	}
	if r.snapshot != "" && len(listed) > 0 && !r.restoring.SharesMember(listed) {
		fmt.Fprintln(r.env.Err, "Warning: the snapshot has none of the present members. It is from another cluster, or "+
			"from before a restore")
	}
}

// rehearseRestore implements --restore with --print. It contacts no host, and prints the plan for hosts that match the
// cluster directory but have lost their data.
func (r *run) rehearseRestore() error {
	w, err := r.dir.Describe()
	if err != nil {
		return err
	}
	r.warnOfOpenSnapshot(w)
	w = w.Assumed()
	w.Cluster = planner.Cluster{}
	w.Flags = r.flags
	w.Flags.Again = true
	for i := range w.Hosts {
		w.Hosts[i].Entry = planner.MemberEntry{}
	}
	groups, last := planner.Plan(w)
	r.printPlan(r.out, "Plan, if the hosts are as the directory says:", groups, planner.Decision{})
	return r.failure(last)
}

// stage uploads the snapshot, and restores it into a staging folder beside the member's data. It passes the revision
// bump and the cluster token explicitly, so that hosts with different troupectl releases build the same cluster.
func (t task) stage(ctx context.Context) error {
	dir := dataDir(t.on.Want.Settings)
	if err := t.host.do(ctx, "staging", dir); err != nil {
		return err
	}
	err := t.upload(ctx, t.sent.path, sshhost.File{Path: dir + "/apply-restore/snapshot.db", Owner: "troupe",
		Group: "troupe", Mode: 0o600, SHA256: t.sent.digest})
	if err != nil {
		return err
	}
	out, err := t.host.call(ctx, nil, "stage", dir, t.Restore.Token, "--name="+t.Name,
		"--initial-cluster="+t.Restore.Members, "--initial-advertise-peer-urls="+t.on.Want.PeerURL,
		fmt.Sprint("--bump-revision=", t.Restore.Start-t.flags.Revision), "--mark-compacted", "--write-out=json")
	if err != nil {
		return err
	}
	var restored snapshotfile.Restored
	if err := json.Unmarshal([]byte(out), &restored); err != nil || restored.Revision != t.Restore.Start {
		return fmt.Errorf("troupectl on %s has not restored revision %d, but says %q; add --package with this release",
			t.Address, t.Restore.Start, out)
	}
	_, err = t.host.call(ctx, []byte(t.Restore.Token), "staged", dir)
	return err
}

func (t task) mark(phase planner.Phase) string {
	t.Restore.Phase = phase
	text, _ := json.Marshal(t.Restore) // cannot fail: only strings and numbers
	return string(text)
}

func (t task) swap(ctx context.Context) error {
	return t.host.do(ctx, "swap", t.stamp, dataDir(t.on.Want.Settings), t.mark(planner.Swapping), t.mark(planner.Restored))
}

func (t task) release(ctx context.Context) error {
	_, err := t.host.call(ctx, []byte(t.mark(planner.Released)), "mark", markRestore)
	return errors.Join(err, t.forgetUsers())
}
