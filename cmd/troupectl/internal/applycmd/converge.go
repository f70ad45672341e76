package applycmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/planner"
)

const (
	pollInterval = 300 * time.Millisecond
	// attemptsMax is how often one run of apply takes the same step. If the planner asks for the step yet again, the step
	// has had no lasting effect, and the run fails.
	attemptsMax = 2
)

// run is the state of one invocation of `troupectl apply`.
type run struct {
	options
	env       *cli.Env
	dir       *clusterdir.Dir
	flags     planner.Flags
	debDigest string
	// restoring describes the snapshot file that --restore names.
	restoring snapshotfile.Info
	// sent is the snapshot that is uploaded to the hosts. It is the file of --restore, or a copy with different users if
	// chooseUsers has made one. usersChosen is true once chooseUsers has run.
	sent        struct{ path, digest string }
	usersChosen bool
	// unseen is set by --adopt, which updates an older copy of the directory of `troupectl init` from the hosts, if this
	// copy's certificate revocations may be incomplete. The newer, lost copy may have issued further certificates for the
	// same names. The run delivers the revocations, and then fails with this error.
	unseen error
	// delivered is when files were last delivered to running members.
	delivered time.Time
	// id distinguishes this run's locks on the hosts from those of another run.
	id string
	// backupFaults has the problems that the step TestBackup has found, by host address. It is nil before that step.
	backupFaults map[string]string
	// wrongKeys is the message to show if the backup's bucket has rejected the access keys in the cluster directory.
	// keysTried is true once those keys have been tested.
	wrongKeys string
	keysTried bool

	hosts   hosts
	cluster cluster
	report  report

	// confirmed has the steps that the administrator has agreed to. attempts counts how often each step has been taken.
	confirmed []consent
	attempts  map[string]int

	mu  sync.Mutex
	out io.Writer
	// activity describes what the run is doing or waiting for, and since is when that began.
	activity string
	since    time.Time
	warned   []string
}

// consent identifies a step that the administrator has agreed to. It does not include the step's position in the plan,
// because the order may change, for example when another member becomes the leader.
type consent struct {
	kind         planner.Kind
	address      string
	outage, keep bool
}

func consentTo(s planner.Step) consent { return consent{s.Kind, s.Address, s.Outage, s.Keep} }

// reach performs the part of a run that contacts the hosts and the cluster.
func (r *run) reach(ctx context.Context) error {
	defer r.showProgress()()
	r.cluster = clusterOf(r.dir)
	r.attempts = map[string]int{}
	r.id = rand.Text()
	r.begin("reading the hosts")
	if r.recovers {
		return r.recoverQuorum(ctx)
	}
	if err := r.converge(ctx); err != nil || r.dryRun {
		return err
	}
	// An earlier --recover may have been abandoned, because the cluster has come back or was restored instead. Rename the
	// directory of its files, so that a later recovery does not use them.
	return r.endRecovery()
}

// converge repeatedly reads the facts and takes the planner's next steps, until there are no steps left and nothing to
// wait for.
func (r *run) converge(ctx context.Context) error {
	lastStep := time.Now()
	for first := true; ; first = false {
		f, err := r.observe(ctx)
		if err != nil {
			return err
		}
		if r.adoptHosts {
			if r.adoptHosts, err = r.adopt(f); err != nil {
				return err
			} else if r.adoptHosts {
				continue
			}
		}
		if first && !r.recovers {
			r.warnOfOtherCluster(f.Hosts)
		}
		if r.snapshot != "" && !r.usersChosen && replacesData(f.World) {
			r.usersChosen = true
			if err := r.chooseUsers(ctx, f); err != nil {
				return err
			}
			continue // read the facts again, because chooseUsers may have spent long on a download
		}
		if r.dryRun {
			return r.preview(f.World)
		}
		next := planner.Next(f.World)
		if r.cluster.fault != nil {
			next.Waiting = "" // without access to the cluster, apply could never see the wait end
		}
		switch {
		case slices.ContainsFunc(next.Steps, r.unconfirmed):
			err = r.ask(ctx, f.World)
			lastStep = time.Now()
		case len(next.Steps) > 0:
			if err = r.take(ctx, f, next); errors.Is(err, errAgain) {
				next.Waiting = err.Error()
				err = r.wait(ctx, f, next, lastStep)
			} else {
				lastStep = time.Now()
			}
		case next.Waiting != "":
			err = r.wait(ctx, f, next, lastStep)
		default:
			return r.finish(ctx, f, next)
		}
		if err != nil {
			return err
		}
	}
}

func (r *run) unconfirmed(s planner.Step) bool { return !slices.Contains(r.confirmed, consentTo(s)) }

// ask prints the plan, and asks the administrator to confirm it. The caller must read the facts again afterwards,
// because the administrator may take long to reply.
func (r *run) ask(ctx context.Context, w planner.World) error {
	groups, last := planner.Plan(w)
	title := "Plan:"
	if len(r.confirmed) > 0 {
		title = "The facts have changed. New plan:"
	}
	r.begin("")
	err := cli.Confirm(ctx, r.env, r.yes, func(out io.Writer) { r.printPlan(out, title, groups, last) })
	for _, s := range slices.Concat(groups...) {
		r.confirmed = append(r.confirmed, consentTo(s))
	}
	return err
}

func (r *run) preview(w planner.World) error {
	groups, last := planner.Plan(w)
	if len(groups) > 0 {
		r.printPlan(r.out, "Plan:", groups, planner.Decision{})
	} else if waiting := planner.Next(w).Waiting; waiting != "" {
		r.say("apply would wait for " + waiting + ".")
	} else if len(last.Problems) == 0 {
		r.say("Nothing to do.")
	}
	return r.failure(last)
}

// take carries out the steps of next in parallel. A failure on one host does not hold up the steps on the others.
func (r *run) take(ctx context.Context, f facts, next planner.Decision) error {
	for _, s := range next.Steps {
		if r.attempts[fmt.Sprint(s)] < attemptsMax {
			continue
		}
		err := fmt.Errorf("%s has had no lasting effect. Remove the cause, and run apply again", describe(s))
		if s.Kind == planner.Start {
			err = r.hosts[s.Address].withLog(ctx, fmt.Errorf("%s stops after each start. Remove the cause, and run apply "+
				`again. To replace it, run "troupectl cert revoke %[1]s"`, s.Name))
		}
		return err
	}
	if err := r.dir.SaveRecord(f.Remember(next)); err != nil {
		return err
	}
	lines := describeAll(next.Steps)
	if len(r.report.Done) == 0 || r.report.Done[len(r.report.Done)-1] != lines[len(lines)-1] {
		r.say(lines...)
		r.begin("working")
	}
	errs := make([]error, len(next.Steps))
	inParallel(next.Steps, func(i int, s planner.Step) {
		if errs[i] = r.execute(ctx, f, s); errs[i] != nil && s.Name != "" && !errors.Is(errs[i], errAgain) {
			errs[i] = fmt.Errorf("%s: %w", s.Name, errs[i])
		}
	})
	if len(r.report.Done) == 0 || r.report.Done[len(r.report.Done)-1] != lines[len(lines)-1] {
		r.report.Done = append(r.report.Done, lines...)
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	for _, s := range next.Steps {
		r.attempts[fmt.Sprint(s)]++
		if s.Kind == planner.Deliver {
			r.delivered = time.Now()
		}
		if s.Kind == planner.Release {
			r.flags.Restore = planner.Restore{} // the restore is done, and this run must not begin it again
		}
	}
	return nil
}

func (r *run) wait(ctx context.Context, f facts, next planner.Decision, since time.Time) error {
	if err := r.dir.SaveRecord(f.Remember(planner.Decision{Waiting: next.Waiting})); err != nil {
		return err
	}
	if time.Since(since) < r.timeout {
		r.begin("waiting for " + next.Waiting)
		return pause(ctx, pollInterval)
	}
	next.Problems = slices.Insert(next.Problems, 0, fmt.Sprintf(`waited %v for %s. "troupectl doctor" says why; `+
		"if it only needs longer, run apply again", r.timeout, next.Waiting))
	err := r.failure(next)
	if i := slices.IndexFunc(f.Hosts, func(h planner.Host) bool { return h.Unit != planner.Stopped && !h.Ready }); i >= 0 {
		if f.Hosts[i].Etcd {
			return r.hosts[f.Hosts[i].Address].withLogOf(ctx, etcdService, err)
		}
		return r.hosts[f.Hosts[i].Address].withLog(ctx, err)
	}
	return err
}
