package applycmd

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/sshhost"
)

var (
	//go:embed host.bash
	hostFunctions string
	//go:embed etcd.bash
	etcdFunctions string
	// functions is the script of all that apply does on a host. Its first argument names the function.
	functions = etcdFunctions + hostFunctions
)

// service has the functions that show a program's unit and log, and the page that says whether it is ready.
type service struct{ unit, log, readiness string }

// etcd has no /readyz before 3.5.11.
var troupeService, etcdService = service{"unit", "log", "/readyz"}, service{"etcd_unit", "etcd_log", "/health"}

// lockAttempts is how often a run tries hosts that another has locked, lockPause apart.
const (
	lockAttempts = 6
	lockPause    = 500 * time.Millisecond
)

// A volume that hangs must not block the run, so the host kills each command at a limit.
const (
	// readLimit is for the functions that only look at the host, or touch the backup's directory.
	readLimit = 30 * time.Second
	// changeLimit exceeds the three minutes in which systemd ends a service that does not stop.
	changeLimit = 5 * time.Minute
	// bulkLimit is for dpkg, and for the functions that read a whole database.
	bulkLimit = time.Hour
)

func limitOf(function string) time.Duration {
	switch {
	case slices.Contains([]string{"machine", "volumes", "listeners", "unit", "log", "installation"}, function),
		strings.HasPrefix(function, "backup_"), strings.HasPrefix(function, "etcd_") && function != "etcd_flags":
		return readLimit
	case slices.Contains([]string{"install_package", "stage", "database", "halt", "take"}, function):
		return bulkLimit
	}
	return changeLimit
}

// host is a session, or the reason why there is none. A host that has failed is not tried again in the same run.
type host struct {
	session *sshhost.Session
	fault   error
	// broken is the cause of the fault, if ssh works and the run has given up on the host.
	broken error
	// files has the content of troupe.yaml, the certificates and the revocation lists, as last read.
	files map[string][]byte
	// unit and dropIns, which has the text of each drop-in for a backup by its path, are as last read too.
	unit    unit
	dropIns map[string]string
	// etcd is the installation that init has read here, or nil.
	etcd *clusterdir.EtcdHost
	// settingsAccepted means that the program which the member will run has accepted the directory's settings.
	settingsAccepted bool
	// backupHangs spares the run another wait for the backup's directory.
	backupHangs bool
	// revision is that of the stopped member's database, once revisionRead.
	revision     int64
	revisionRead bool
}

// call runs a function of host.bash, and returns its output.
func (h *host) call(ctx context.Context, input []byte, function ...string) (string, error) {
	if h.fault != nil {
		return "", h.fault
	}
	out, err := h.session.Run(ctx, sshhost.Command{Script: functions, Args: function, Stdin: input,
		Limit: limitOf(function[0])})
	if errors.Is(err, sshhost.ErrLost) {
		h.fault = err
	}
	return string(out.Stdout), err
}

func (h *host) do(ctx context.Context, function ...string) error {
	_, err := h.call(ctx, nil, function...)
	return err
}

// giveUp makes the rest of the run treat a broken host like one that is down.
func (h *host) giveUp(cause error) {
	if h.fault == nil {
		h.broken = cause
		h.fault = fmt.Errorf(`%w. Check the host's disks, and run apply again. If the host is broken, replace its member, `+
			`beginning with "troupectl cert revoke NAME"`, cause)
	}
}

// hosts are by address.
type hosts map[string]*host

// connect opens the sessions that have not been tried.
//
// Two runs that begin together may each get some of the locks. The one that lacks the first host's gives way.
func (r *run) connect(ctx context.Context, addresses []string) {
	if r.hosts == nil {
		r.hosts = hosts{}
	}
	addresses = slices.DeleteFunc(slices.Clone(addresses), func(a string) bool { return r.hosts[a] != nil })
	for _, address := range addresses {
		r.hosts[address] = &host{fault: sshhost.ErrLocked}
	}
	locked := func(address string) bool { return errors.Is(r.hosts[address].fault, sshhost.ErrLocked) }
	dialer := sshhost.Dialer{Run: r.id, Waiting: func(address string) {
		r.say("Waiting for the last command of an earlier run on " + address)
	}}
	for attempt := 1; ; attempt++ {
		inParallel(addresses, func(_ int, address string) {
			if h := r.hosts[address]; locked(address) {
				h.session, h.fault = dialer.Open(ctx, address)
			}
		})
		first := slices.IndexFunc(addresses, func(a string) bool { return locked(a) || r.hosts[a].fault == nil })
		if !slices.ContainsFunc(addresses, locked) || locked(addresses[first]) || attempt == lockAttempts ||
			pause(ctx, lockPause) != nil {
			return
		}
	}
}

func (all *hosts) close() {
	var closing sync.WaitGroup
	for _, h := range *all {
		if h.session != nil {
			closing.Go(h.session.Close)
		}
	}
	closing.Wait()
}

// withLog adds the end of the member's log to an error.
func (h *host) withLog(ctx context.Context, err error) error {
	return h.withLogOf(ctx, troupeService, err)
}

func (h *host) withLogOf(ctx context.Context, s service, err error) error {
	if log, failed := h.call(ctx, nil, s.log); failed == nil && log != "" {
		return fmt.Errorf("%w\nIts log on %s ends with:\n%s", err, h.session.Host(), log)
	}
	return err
}

func inParallel[T any](items []T, do func(int, T)) {
	var running sync.WaitGroup
	for i, item := range items {
		running.Go(func() { do(i, item) })
	}
	running.Wait()
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
