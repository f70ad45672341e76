package clustersim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/node"
	lifecycle "troupe/cmd/node/member"
	"troupe/proto"
	"troupe/storeactor"
	"troupe/storeactor/filetest"
)

// mainAmongAccidents is main for a member with auto, under a supervisor that restarts it.
func (p *process) mainAmongAccidents() {
	w := p.w
	p.backupWriter.readFrom = map[string]*volume{}
	seams := node.Seams{
		Log: w.logger(p.Name), Clock: p, Dispatcher: p, Disk: slowDisk{p.disk, p}, OpenFile: p.openUnlessDamaged,
		Random: w.random.Float64, Fatal: func(_ string, reason any, stack []byte) { w.panicked(reason, stack) },
		Machine: p.observeApplies,
		Simulation: &node.Simulation{
			Transport: p, AskLearner: p.askLearner, InspectSnapshot: p.inspectAnyDatabase, ReadIndex: w.wrapLeaseRound,
			Notify: func(n storeactor.Notify) storeactor.Notify { return n }, FailStop: p.failStop,
			Backup: p.wireBackup, Store: bucketClient{p}, Install: p.install, Compare: p.compareData,
			Peer:          p.reachable,
			AutoBootstrap: func(f *lifecycle.AutoBootstrap) { f.AskAll, f.Caller = p.askAll, p.caller },
			Searching:     func(c *lifecycle.Client) { p.searching = c }, Waits: true, OwnerSilence: p.ownerSilence,
		},
		Waiting: p.noteWaiting,
	}
	cfg := p.accidentFlags()
	p.mutateStart(&cfg, seams.Simulation)
	troupe, err := node.Assemble(cfg, seams)
	if err != nil {
		p.checkRefusal(err)
		p.exitWith("start refused", err)
		return
	}
	p.troupe, w.host(p.member).exit = troupe, nil
	p.checkOpened()
	troupe.Member.Begin(p)
	p.serving = troupe.Member.AwaitServing(context.Background()) && !p.drained
	p.exitWith("member stops serving", troupe.Member.AwaitStopped(context.Background()).Failure)
}

// noteWaiting takes what a member logs while it does not serve yet.
func (p *process) noteWaiting(reason string) {
	switch {
	case strings.Contains(reason, "cannot tell whether its files are sound"):
		p.w.note("member waits for its disk", p.member)
	case strings.HasPrefix(reason, lifecycle.NotServing):
		p.noteRefusal("data withheld", errors.New(reason))
		// An operator restarts a superseded member, which must still know that when the archive is away.
		if slices.Contains(p.w.accidents.knowing, p.disk) {
			p.w.clock.AfterFunc(time.Second, func() { p.exit(false, time.Second+p.w.upTo(time.Second)) })
		}
	}
}

func (p *process) noteRefusal(event string, err error) {
	p.w.note(event, p.member)
	p.w.logf("%s: %v", p.Name, err)
	p.w.host(p.member).exit = err
	p.checkDrillStopsNobody(err)
	if err != nil && strings.Contains(err.Error(), "a restore has replaced it") {
		p.w.accidents.knowing = append(p.w.accidents.knowing, p.disk)
	}
}

func (p *process) exitWith(event string, err error) {
	p.noteRefusal(event, err)
	p.exit(false, time.Second+p.w.upTo(2*time.Second))
}

func (p *process) accidentFlags() node.Config {
	w, cfg := p.w, p.w.cfg
	var listed []string
	for _, m := range w.listOf(p.member) {
		listed = append(listed, m.Name+"="+m.PeerURLs[0])
	}
	cfg.Name, cfg.InitialCluster, cfg.InitialClusterState = p.Name, strings.Join(listed, ","), "auto"
	cfg.AdvertisePeerURLs = must(node.ParseURLs(p.PeerURLs[0]))
	cfg.Learner.Role = w.host(p.member).role
	if cfg.Learner.Role == "" {
		cfg.Learner.PromoteAfter = cfg.Election
	}
	if w.isDrill(p.member) {
		cfg.InitialClusterToken += w.accidents.drill.tokenSuffix
		cfg.InitialRestore.RestorePoint = "latest"
		if w.accidents.drill.twin { // with a chosen chain it goes on serving when its original writes
			a := continuous.Backup{Store: p.mountPoint}
			heads := must(a.Heads(context.Background(), must(a.ChainNames(context.Background()))))
			cfg.InitialRestore.Chain = continuous.LastWritten(heads).Name
		}
	} else if p.backups() {
		cfg.InitialRestore.RestorePoint, cfg.InitialRestore.Chain = w.accidents.restore, w.accidents.chain
	} else {
		cfg.Archive.URL = ""
	}
	return cfg
}

// backups reports whether the member writes to a --backup-url: the voters at home do.
func (p *process) backups() bool {
	return int(p.ID) <= len(p.w.accidents.home) && p.w.host(p.member).role == ""
}

// install replays with the product's code, in no virtual time, and edits the model database as a restore would.
func (p *process) install(plan replay.Plan, o snapshotfile.RestoreOptions, finish func(string) error) error {
	w := p.w
	w.note("restore begun", p.member)
	var database storeactor.File
	r := replay.Replayer{Backup: continuous.Backup{Store: w.volume(p.member)}, Now: w.clock.Now,
		OpenFile: func(path string) (_ storeactor.File, err error) {
			database, err = openModel(path)
			return database, err
		}}
	path := filepath.Join(w.accidents.scratchDir, "db")
	result, err := r.Restore(context.Background(), plan, path, nil)
	if err != nil {
		return err
	}
	check(os.Remove(path))
	revision := fmt.Sprintf("%016x5f%016x", uint64(result.RestorePoint.Revision)+o.BumpRevision, 0)
	image := fmt.Appendf(imageOf(database.(*filetest.ModelFile).Reopen()), "%s %s=\n%s %x=%s\n", proto.BucketKey,
		revision, proto.BucketMeta, "scheduledCompactRev", revision)
	w.sleep(w.upTo(w.upTo(10 * time.Second)))
	confirming := w.now()
	if err := finish(dataDir); err != nil {
		w.note("restore given up", p.member)
		return err
	}
	w.note("restore installed", p.member)
	p.noteRestored(o.Self.Cluster, image, confirming)
	return p.restore(image, o.Self, o.Members)
}

// revisionOf returns the revision of a model database.
func revisionOf(image []byte) proto.Revision {
	revision := int64(1)
	for line := range bytes.Lines(image) {
		if key, ok := bytes.CutPrefix(line, []byte(proto.BucketKey+" ")); ok {
			revision = max(revision, must(strconv.ParseInt(string(key[:16]), 16, 64)))
		}
	}
	return proto.Revision(revision)
}
