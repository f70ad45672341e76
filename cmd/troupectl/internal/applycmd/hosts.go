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
	// functions is the Bash script with everything that apply does on a host. The script's first argument names the shell
	// function to run.
	functions = etcdFunctions + hostFunctions
)

// service describes how to inspect troupe or etcd on a host. unit and log name the shell functions that print the
// systemd unit's state and the log. readiness is the HTTP path that succeeds once the member is ready.
type service struct{ unit, log, readiness string }

// etcdService uses /health, because etcd has no /readyz before 3.5.11.
var troupeService, etcdService = service{"unit", "log", "/readyz"}, service{"etcd_unit", "etcd_log", "/health"}

// connect makes up to lockAttempts attempts, lockPause apart, to open a host that another run of apply has locked.
const (
	lockAttempts = 6
	lockPause    = 500 * time.Millisecond
)

// The time limits after which a host kills a shell function. Without them, a hung volume would block apply forever.
const (
	// readLimit is for the shell functions that only read the host's state, or that access the backup directory.
	readLimit = 30 * time.Second
	// changeLimit is the default. It exceeds the three minutes after which systemd kills a service that does not stop.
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

// host holds the ssh session to one machine, or in fault the reason why there is no usable session. A host that has
// failed is not tried again in the same run of apply.
type host struct {
	session *sshhost.Session
	fault   error
	// broken is the error that was passed to giveUp. It is set only if ssh works, but the run has stopped using the host.
	broken error
	// files has the content of troupe.yaml, the certificates and the revocation lists, as last read.
	files map[string][]byte
	// unit is the systemd unit's state as last read. dropIns maps the path of each systemd drop-in for a backup directory
	// to the drop-in's text, also as last read.
	unit    unit
	dropIns map[string]string
	// etcd is the etcd installation that `troupectl init --from-etcd` found on this host, or nil.
	etcd *clusterdir.EtcdHost
	// settingsAccepted is set once `troupe check` on this host has accepted the settings from the cluster directory.
	settingsAccepted bool
	// backupHangs is set once a read of the backup directory has timed out, so that readBackupDir does not wait again.
	backupHangs bool
	// revision is the revision of the stopped member's database. It is valid only if revisionRead is set.
	revision     int64
	revisionRead bool
}

// call runs a shell function of host.bash or etcd.bash on the host, and returns the function's standard output.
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

// giveUp marks a host as broken although ssh still works. The rest of the run treats the host as if it were down.
func (h *host) giveUp(cause error) {
	if h.fault == nil {
		h.broken = cause
		h.fault = fmt.Errorf(`%w. Check the host's disks, and run apply again. If the host is broken, replace its member, `+
			`beginning with "troupectl cert revoke NAME"`, cause)
	}
}

// hosts maps each machine's address to its host.
type hosts map[string]*host

// connect opens an ssh session to each address that this run has not tried yet. A session holds its host's lock.
//
// Two runs of apply that start together may each get some of the locks: run A locks m1, and run B locks m2 and m3. So
// that one of them can proceed, the first reachable host decides. B lacks the lock of m1, and stops trying at once. A
// holds that lock, and retries m2 and m3.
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
